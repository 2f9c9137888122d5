import { lossyTextOf } from '../../../src/base/byte-codec.js';
import { isRefused } from '../../../src/base/outcome.js';
import { isReservedKey } from '../../../src/base/reserved-keys.js';
import type { Row } from '../../../src/hub/engine.js';
import { isBehind, readStatus, type SiteStatus } from '../../../src/hub/status.js';
import { VersionVector } from '../../../src/kv/core/model/version-vector.js';
import { type Item, timesIn } from './items.js';
import type { ModelEngine } from './model-engine.js';
import { DELAY_MS_MAX, PACE, type Till } from './till.js';

/** A report may be this late: the time of a page that a paused worker has held. */
const SLACK_MS = 1_000 + 2 * DELAY_MS_MAX;

interface Written {
  readonly item: Item;
  /** The till that acknowledged it, and when; null before that, and once that till has lost its data. */
  ack: { readonly till: Till; readonly at: number } | null;
  /** When the hub first had it; null while it does not. */
  atHubSince: number | null;
}

const textOf = (row: Row | undefined): string | null => (row?.value == null ? null : lossyTextOf(row.value));

/** Compares the hub's rows and its status with the writes that were made. */
export class Judge {
  readonly #engine: ModelEngine;
  readonly #now: () => number;
  readonly #fail: (failure: string) => void;
  readonly #byKey = new Map<string, Written[]>();
  /** Reports from before this time may describe an engine or a disk that has gone back since. */
  #rewoundAt = 0;
  #wasEngineRestored = false;

  constructor(engine: ModelEngine, now: () => number, fail: (failure: string) => void) {
    [this.#engine, this.#now, this.#fail] = [engine, now, fail];
    engine.onRow = (row, old) => this.#stored(row, old);
  }

  /** Records a write that is about to be made. Returns the function to call when it is acknowledged. */
  writing(item: Item): (till: Till) => void {
    const written: Written = { item, ack: null, atHubSince: null };
    this.#byKey.set(item.key, [...(this.#byKey.get(item.key) ?? []), written]);
    return (till) => {
      written.ack = { till, at: this.#now() };
    };
  }

  lostDisk(till: Till): void {
    for (const written of this.#all) if (written.ack?.till === till) written.ack = null;
    this.#rewoundAt = this.#now();
  }

  restoredEngine(): void {
    for (const written of this.#all) if (this.#timesAtHub(written.item) === 0) written.atHubSince = null;
    this.#rewoundAt = this.#now();
    this.#wasEngineRestored = true;
  }

  /** "Caught up" must mean that nothing was missing in either direction at that time. */
  async checkStatus(tills: readonly Till[]): Promise<void> {
    const { replicas } = await this.#status();
    for (const { replica, caughtUp } of replicas) {
      const [till, at] = [tills.find(({ machine }) => machine.id === replica), (caughtUp?.getTime() ?? 0) - SLACK_MS];
      if (till === undefined || at <= this.#rewoundAt) continue;
      const content = contentOf(till);
      for (const { item, ack, atHubSince } of this.#all) {
        if (ack?.till === till && ack.at < at && !this.#hasArrived(item))
          this.#fail(`the status says that ${replica} is caught up, but the hub lacks its ${nameOf(item)}`);
        const isDue = content !== null && item.kind !== 'short' && atHubSince !== null && atHubSince < at;
        if (isDue && timesIn(item, content.get(item.key) ?? null) === 0)
          this.#fail(`the status says that ${replica} is caught up, but it lacks ${nameOf(item)}`);
      }
    }
  }

  /** Returns what is wrong once the faults have ended; null if nothing is. `isSplit`: the tills have no links. */
  async checkEnd(tills: readonly Till[], isSplit: boolean): Promise<string | null> {
    const status = await this.#status();
    for (const till of tills.filter(({ hasHub }) => hasHub || !isSplit)) {
      const content = contentOf(till);
      if (content === null) return `${till.machine.id} is not running`;
      for (const { item, ack } of this.#all) {
        const isHeld = ack?.till === till || timesIn(item, content.get(item.key) ?? null) > 0;
        // Only a replica with a hub keeps an expired value for it. If all do, none may be reported as missed.
        const isKept = item.kind !== 'short' || tills.every(({ hasHub }) => hasHub);
        const isMissed = this.#engine.data.rows.get(item.key)?.isMissed === true && !this.#wasEngineRestored;
        if (isHeld && isKept && (!this.#hasArrived(item) || isMissed))
          return `the hub lacks ${nameOf(item)}, which ${till.machine.id} has`;
      }
      const wrong = unreadable(till, content) ?? (isSplit ? null : this.#differenceFrom(content));
      if (wrong !== null) return `${till.machine.id} ${wrong}`;
      const isExcused = status.problem?.includes('that the hub has lost') === true || !till.hasHub;
      for (const [key, value] of isExcused ? [] : this.#prices) {
        if ((content.get(key) ?? null) !== (value && lossyTextOf(value))) return `${till.machine.id} has an old ${key}`;
      }
    }
    // The operator must repeat the lost entries, and dismiss the missed rows.
    const isExplained = status.rejected > 0 || status.problem?.includes('that the hub has lost') === true;
    if (isSplit || isExplained || !isBehind(status, this.#now() - 2 * PACE.reportMs)) return null;
    return `the status says that the site is behind: ${JSON.stringify(status)}`;
  }

  get #all(): readonly Written[] {
    return [...this.#byKey.values()].flat();
  }

  /** The put of the last of the site's feeds that has one. A key is deleted only if none has. */
  get #prices(): ReadonlyMap<string, Uint8Array | null> {
    const { site, feeds } = this.#engine.data;
    const prices = new Map<string, Uint8Array | null>();
    for (const { key, value } of site.feeds.flatMap((feed) => [...(feeds.get(feed)?.entries.values() ?? [])]))
      prices.set(key, value ?? prices.get(key) ?? null);
    return prices;
  }

  async #status(): Promise<SiteStatus> {
    return (await readStatus(this.#engine))[0] as SiteStatus;
  }

  #isSent(key: string): boolean {
    return this.#engine.data.site.prefixes?.some((prefix) => key.startsWith(prefix)) !== false;
  }

  #timesAtHub(item: Item): number {
    return timesIn(item, textOf(this.#engine.data.rows.get(item.key)));
  }

  /** A value that expired after the hub had received it, and before the engine was restored, is gone. */
  #hasArrived(item: Item): boolean {
    if (!this.#isSent(item.key) || this.#timesAtHub(item) > 0) return true;
    return (
      item.kind === 'short' && (this.#wasEngineRestored || this.#engine.data.rows.get(item.key)?.isMissed === true)
    );
  }

  #stored(row: Row, old: Row | undefined): void {
    if (!isReservedKey(row.key) && !this.#isSent(row.key)) this.#fail(`${row.key} is outside the site's prefixes`);
    for (const written of this.#byKey.get(row.key) ?? []) {
      const [before, times] = [old, row].map((one) => timesIn(written.item, textOf(one))) as [number, number];
      if (times > 1) this.#fail(`${nameOf(written.item)} counts ${times} times at the hub`);
      if (times < before) this.#fail(`the hub has lost ${nameOf(written.item)}`);
      if (times > 0) written.atHubSince ??= this.#now();
    }
  }

  #differenceFrom(content: ReadonlyMap<string, string>): string | null {
    const { rows } = this.#engine.data;
    for (const key of new Set([...content.keys(), ...rows.keys()])) {
      if (isReservedKey(key) || key.startsWith('short/') || !this.#isSent(key)) continue;
      const [own, hubs] = [content.get(key) ?? null, textOf(rows.get(key))];
      if (own !== hubs) return `has ${key} = ${own}, and the hub ${hubs}`;
    }
    return null;
  }
}

/** Recovered writes are never claimed. Yet a client must be able to read them together, and its session to go on. */
function unreadable({ machine }: Till, content: ReadonlyMap<string, string>): string | null {
  const reader = machine.replica?.reader;
  const reply = reader?.readMany({ keys: [...content.keys()], needs: null }, machine.wallMs);
  if (reply?.kind !== 'values') return `refuses to read its keys: ${JSON.stringify(reply)}`;
  for (const found of reply.values) {
    const needs = found && (found.basis ?? new VersionVector([[found.stamp.origin, found.stamp.acceptTime]]));
    if (reader?.missing(needs) != null) return `fails a session that has read ${needs}`;
  }
  return null;
}

function nameOf({ kind, number, key }: Item): string {
  return `${kind} ${number} in ${key}`;
}

/** The values that the claimed writes of a till produce; null if it does not run. */
function contentOf({ machine }: Till): ReadonlyMap<string, string> | null {
  const claimed = machine.replica?.reader.claimed;
  const content = new Map<string, string>();
  claimed?.walk('', null, (key, entry) => {
    const found = claimed.read(key, entry, machine.wallMs);
    if (found !== null && !isRefused(found)) content.set(key, lossyTextOf(found.value));
    return true;
  });
  return claimed === undefined ? null : content;
}

import { referenceIn } from '../../../attachments/reference.js';
import { isBytes } from '../../../base/byte-codec.js';
import type { BaristaError } from '../../../base/errors.js';
import { type Task, until } from '../../../base/task.js';
import type { DeviceCore } from '../../core/device-core.js';
import type { Shown } from '../../core/view.js';
import type { Data, WireOperation } from '../../protocol/messages.js';
import { fromData } from '../../protocol/values.js';
import type { Keys, KeysEvent, KeysLink, Reference } from './keys.js';

/** The writes on a key from its first reference on: the numbers that wrote each hash, and those that replace any value. */
interface Writes {
  readonly byHash: Map<string, number[]>;
  readonly blind: number[];
}

/** Returns the hash of the content that a value refers to. */
type HashIn = (value: Data | Uint8Array) => string | undefined;

/** Adapts a device's core to `Keys`. No other file of the attachments' core knows it. */
export class CoreKeys implements Keys {
  readonly #core: DeviceCore;
  readonly #servers: readonly string[];
  readonly #listeners: ((event: KeysEvent) => void)[] = [];
  readonly #writes = new Map<string, Writes>();
  /** The outbox that `#writes` describes, and up to which number. */
  #outbox: DeviceCore['outbox'];
  #indexed = 0;
  /** The keys whose problems have changed since the last event. */
  #ofProblems: string[] = [];
  readonly #hashIn: HashIn;
  #isStuck = false;
  /** The server has the writes up to this number, and a long download delays the state that shows it. */
  #answered = 0;

  constructor(core: DeviceCore, servers: readonly string[], hashIn: HashIn = referencedHash) {
    this.#hashIn = hashIn;
    this.#core = core;
    this.#servers = servers;
    this.#outbox = core.outbox;
    this.#indexWrites();
    core.problems.listeners.add(({ parts }) => this.#ofProblems.push(...parts.map(([key]) => key)));
    core.subscribe((event) => {
      const { error, caughtUp, download } = core.linkState;
      this.#isStuck = !caughtUp && (this.#isStuck || error?.code === 'ERR_STORAGE');
      if (event.kind === 'data') {
        const written = this.#indexWrites();
        const keys = this.#ofProblems.splice(0);
        for (const [key, hash] of written) this.#emit({ kind: 'written', key, hash });
        this.#emit({ kind: 'changed', keys: event.keys && [...event.keys, ...keys, ...written.map(([key]) => key)] });
      }
      this.#noteAnswered(download ? core.answered : 0);
      this.#emit({ kind: event.kind === 'closed' ? 'closed' : 'link' });
    });
  }

  get link(): KeysLink {
    const { link, server, caughtUp, error } = this.#core.linkState;
    // A full storage ends each connection at its first state, and only uploads can make room for that state.
    const isFull = error?.code === 'ERR_STORAGE' && (link === 'offline' || link === 'connecting');
    let servers: readonly string[] = [];
    if (link === 'online' && server !== null) servers = [server];
    else if (isFull) servers = this.#servers;
    return { servers, isCaughtUp: caughtUp, isStuck: this.#isStuck };
  }

  get readable(): readonly string[] {
    const { follow, denied } = this.#core.meta;
    return follow.filter((prefix) => !denied.includes(prefix));
  }

  reference(key: string, hash: string): Reference {
    const { outbox } = this.#core;
    const kinds = this.#core.problems
      .on(key)
      .filter(({ parts }) => parts.some((part) => part[0] === key && this.#hashOf(part[1]) === hash))
      .map(({ kind }) => kind);
    const writes = this.#writes.get(key);
    const isKept = (number: number): boolean => outbox.find(number) !== undefined && !outbox.isRefused(number);
    const last = writes?.byHash.get(hash)?.findLast(isKept) ?? Number.POSITIVE_INFINITY;
    const firstPending = this.#core.pendingOn(key)?.[0]?.number ?? Number.POSITIVE_INFINITY;
    const isWritten = Number.isFinite(last);
    return {
      isPending: isWritten && last >= firstPending && last > this.#answered,
      problem: kinds.find((kind) => kind !== 'lost') ?? kinds[0] ?? null,
      isChanging: Number.isFinite(firstPending),
      isWritten,
      isReplaced: (writes?.blind.findLast((number) => number < firstPending && isKept(number)) ?? 0) > last,
    };
  }

  *shown(key: string): Task<string | null | undefined> {
    try {
      const [shown] = yield* until<readonly Shown[]>((done) => this.#core.read((view) => view.getMany([key]), done));
      return (shown && this.#hashIn(shown.value)) ?? null;
    } catch (thrown) {
      if (/^ERR_(NOT_LOADED|DENIED)$/.test((thrown as BaristaError).code)) return undefined;
      throw thrown;
    }
  }

  refresh(): Task<void> {
    return until((done) => this.#core.refresh(done));
  }

  subscribe(listener: (event: KeysEvent) => void): void {
    this.#listeners.push(listener);
  }

  #noteAnswered(number: number): void {
    const { outbox, meta } = this.#core;
    const from = Math.max(this.#answered, meta.mark);
    this.#answered = number;
    if (number <= from) return;
    const keys = outbox.after(from, number - from).flatMap(({ parts }) => parts.map(([key]) => key));
    this.#emit({ kind: 'changed', keys });
  }

  /** Returns the references of the new writes. */
  #indexWrites(): readonly (readonly [key: string, hash: string])[] {
    const { outbox } = this.#core;
    if (outbox !== this.#outbox) {
      this.#outbox = outbox;
      this.#indexed = 0;
      this.#writes.clear();
    }
    const written: [string, string][] = [];
    for (const { number, parts } of outbox.after(this.#indexed)) {
      this.#indexed = number;
      for (const [key, operation] of parts) {
        const hash = this.#hashOf(operation);
        let writes = this.#writes.get(key);
        if (hash !== undefined) {
          writes ??= { byHash: new Map(), blind: [] };
          this.#writes.set(key, writes);
          writes.byHash.set(hash, [...(writes.byHash.get(hash) ?? []), number]);
          written.push([key, hash]);
        }
        if (operation.kind === 'put' || operation.kind === 'delete') writes?.blind.push(number);
      }
    }
    return written;
  }

  #hashOf(operation: WireOperation): string | undefined {
    return 'value' in operation ? this.#hashIn(operation.value) : undefined;
  }

  #emit(event: KeysEvent): void {
    for (const listener of this.#listeners) listener(event);
  }
}

function referencedHash(value: Data | Uint8Array): string | undefined {
  // Most values are no references, and need not be decoded.
  if (typeof value === 'string' && !value.startsWith('{"$attachment"')) return undefined;
  return referenceIn(isBytes(value) ? value : fromData(value))?.hash;
}

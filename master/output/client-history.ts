import { textOf } from '../../src/base/byte-codec.js';
import type { Outcome } from '../../src/base/outcome.js';
import { mayBeAccepted } from '../../src/base/retry/failures.js';
import { CATCHING_UP, type Status } from '../../src/kv/core/messages/admin.js';
import { isBatch, partsOf, type Submission } from '../../src/kv/core/messages/calls.js';
import type { BatchPart, ReadReply, WriteReply } from '../../src/kv/core/messages/messages.js';
import type { VersionVector } from '../../src/kv/core/model/version-vector.js';
import { acceptTimeSpan } from '../../src/kv/core/time/clock.js';
import type { KvOperation } from '../../src/kv/machine/kv.js';
import { checkHistory, type Verdict } from '../../src/lab/check/check.js';
import type { Header, HistoryEvent, ReadEvent, WriteEvent } from '../../src/lab/check/history.js';
import { mergesOf } from '../../src/lab/sim/merging.js';
import { carriedBy, shownOf, stampOf, vectorOf } from '../../src/lab/sim/observe.js';
import type { Cluster, ClusterOptions } from '../cluster/cluster.js';
import type { GetResult, WriteResult } from '../cluster/results.js';
import { findCommand } from '../commands/commands.js';
import { GROUP_COMMANDS } from '../commands/group-commands.js';
import type { Instrument } from '../instrument.js';
import { overlay } from '../overlay.js';
import { type Inspect, type Listener, tapWorld } from '../picture/tap.js';
import type { NewRunner } from '../runner.js';
import { checkedProcedures } from '../worlds/checked-procedures.js';

/** A history is held in memory, so it ends at either limit. */
const EVENTS_MAX = 500_000;
const CHARS_MAX = 256 * 1024 * 1024;

/** The reasons why a command is not judged. */
const WHY = {
  device: 'a device has no session guarantees',
  deviceKey: 'the value may come from a device',
  binary: 'the key has had a value that is not text',
  group: 'a group has no session guarantees',
  store: 'printStore belongs to no session',
  simulation: 'a simulation has its own verdict',
  failed: 'the request failed',
  syncing: "the replica's vector was changing, so only the result was checked",
  full: 'the history is full, and omits all later lines too',
} as const;

/** One request of a command to one replica. A client tries its replicas in turn. */
interface Attempt<Reply> {
  readonly replica: string;
  readonly request: unknown;
  readonly outcome: Outcome<Reply>;
}

/**
 * Records the reads and writes of a script's clients, for `lab/check`. Each is followed by a look at its replica's
 * vector, so none is pipelined. The times of the history only count its events, so both worlds record the same.
 */
export class ClientHistory {
  readonly header: Header;
  readonly events: HistoryEvent[] = [];
  readonly #options: ClusterOptions;
  readonly #replicas = new Map<string, { readonly inspect: Inspect; isPaused: boolean }>();
  readonly #sessions = new Set<string>();
  /** The keys whose reads the history cannot explain, with the reason. */
  readonly #opaque = new Map<string, string>();
  /** The keys whose merges read other keys. */
  readonly #derived = new Set<string>();
  readonly #absent = new Set<string>();
  #attempts: Record<'read' | 'write', Attempt<unknown>[]> = { read: [], write: [] };
  #line = 0;
  #chars = 0;
  #isFull = false;

  constructor(options: ClusterOptions) {
    const { clock, tieBreak, retryWindowMs } = options;
    const retryWindow = acceptTimeSpan(clock, retryWindowMs);
    this.#options = options;
    this.header = {
      type: 'history',
      version: 1,
      script: true,
      tieBreak,
      retryWindow,
      ...(clock === 'hybrid' && { dated: true }),
    };
  }

  get hasClients(): boolean {
    return this.#sessions.size > 0;
  }

  /** Returns an instrument that does what `inner` does, and records this history. */
  around(inner: Instrument): Instrument {
    const newRunner: NewRunner = (cluster, ...parts) => {
      const runner = inner.newRunner(this.#recorded(cluster), ...parts);
      const run = (line: number, text: string): boolean | Promise<boolean> => {
        this.#begin(line, text);
        return runner.run(line, text);
      };
      return overlay(runner, { run });
    };
    return { tap: (world) => inner.tap(tapWorld(world, this.#listener)), newRunner };
  }

  /** Checks what was recorded, as `barista check` does. */
  async judge(): Promise<Required<Verdict>> {
    const { procedures } = await checkedProcedures(this.#options.procedureFiles ?? []);
    return checkHistory(this, mergesOf(procedures)) as Required<Verdict>;
  }

  readonly #listener: Listener = {
    started: (replica, inspect) => void this.#replicas.set(replica, { inspect, isPaused: false }),
    exited: () => undefined,
    dialled: () => () => undefined,
    called: (replica, _by, name, request) =>
      name === 'read' || name === 'write'
        ? (outcome) => this.#attempts[name].push({ replica, request, outcome })
        : null,
  };

  #recorded(cluster: Cluster): Cluster {
    const setPaused = (id: string, isPaused: boolean): void => {
      const replica = this.#replicas.get(id);
      if (replica !== undefined) replica.isPaused = isPaused;
    };
    return overlay(cluster, {
      pipelineWrite: () => false,
      pipelineGet: () => false,
      write: (client, key, operation) =>
        this.#write(cluster, client, [{ key, operation }], () => cluster.write(client, key, operation)),
      batch: (client, parts, checks) => this.#write(cluster, client, parts, () => cluster.batch(client, parts, checks)),
      get: (client, key) => this.#get(cluster, client, key),
      breakConnection: (a, b) => this.#changeLinks(cluster, [a, b], () => cluster.breakConnection(a, b)),
      createConnection: (a, b) => this.#changeLinks(cluster, [a, b], () => cluster.createConnection(a, b)),
      relink: (layout) => this.#changeLinks(cluster, cluster.ids().servers, () => cluster.relink(layout)),
      pause: (id) => cluster.pause(id).then(() => setPaused(id, true)),
      resume: (id) => cluster.resume(id).finally(() => setPaused(id, false)),
    } satisfies Partial<Cluster>);
  }

  /** Records the links among `ids` that a command cuts or heals, in each direction. */
  async #changeLinks<T>(cluster: Cluster, ids: readonly string[], change: () => Promise<T>): Promise<T> {
    const before = ids.flatMap((from) => ids.map((to) => [from, to, cluster.isLinked(from, to)] as const));
    try {
      return await change();
    } finally {
      const at = this.events.length;
      for (const [from, to, was] of before) {
        if (cluster.isLinked(from, to) !== was) this.#add({ type: 'fault', at, from, to, event: was ? 'cut' : 'heal' });
      }
    }
  }

  #begin(line: number, text: string): void {
    this.#line = line;
    this.#attempts = { read: [], write: [] };
    if (this.events.length >= EVENTS_MAX || this.#chars >= CHARS_MAX) {
      this.#skip(WHY.full);
      this.#isFull = true;
    }

    const command = findCommand(/^\s*(\w+)/.exec(text)?.[1] ?? '');
    if (command?.name === 'printStore') this.#skip(WHY.store);
    else if (command?.name === 'check') this.#skip(WHY.simulation);
    else if (command?.parameters[0]?.ids === 'clients' && GROUP_COMMANDS.includes(command)) this.#skip(WHY.group);
  }

  async #write(
    cluster: Cluster,
    client: string,
    parts: readonly BatchPart<KvOperation>[],
    run: () => Promise<WriteResult>,
  ): Promise<WriteResult> {
    if (this.#isFull) return run();
    for (const { key, operation } of parts) if ('reads' in operation) this.#derived.add(key);
    if (cluster.devices.has(client)) {
      for (const { key } of parts) this.#opaque.set(key, WHY.deviceKey);
      this.#skip(WHY.device);
      return run();
    }
    return run().finally(() => this.#addWrite(cluster, client));
  }

  async #addWrite(cluster: Cluster, client: string): Promise<void> {
    const attempts = this.#attempts.write as readonly Attempt<WriteReply>[];
    const last = attempts.at(-1);
    if (last === undefined) return this.#skip(WHY.failed);

    const result = resultOfWrite(attempts);
    const seen = result.outcome === 'accepted' ? await this.#vectorAt(last.replica) : null;
    const request = last.request as Submission<KvOperation>;
    const common = {
      ...this.#request(cluster, client, last),
      clientTime: request.clientTime,
      ...result,
      ...(seen !== null && { seen: vectorOf(seen) }),
      ...(isBatch(request) && { part: true as const }),
    };
    for (const { key, operation } of partsOf(request)) {
      this.#add({ type: 'write', key, ...carriedBy(operation, this.#options.clock), ...common });
    }
    if (seen === null && result.outcome !== 'missing')
      this.#skip(result.outcome === 'accepted' ? WHY.syncing : WHY.failed);
  }

  async #get(cluster: Cluster, client: string, key: string): Promise<GetResult> {
    if (this.#isFull) return cluster.get(client, key);
    // A replica may sync in the background around the read. Its vector is then known only if it has not changed.
    const watched = this.#options.antiEntropyMs === null ? [] : cluster.ids().servers;
    const before = new Map(await Promise.all(watched.map(async (id) => [id, await this.#vectorAt(id)] as const)));
    return cluster.get(client, key).finally(() => this.#addRead(cluster, client, key, before));
  }

  async #addRead(
    cluster: Cluster,
    client: string,
    key: string,
    before: ReadonlyMap<string, VersionVector | null>,
  ): Promise<void> {
    if (cluster.devices.has(client)) return this.#skip(WHY.device);
    const last = (this.#attempts.read as readonly Attempt<ReadReply<Uint8Array>>[]).findLast(
      ({ outcome }) => outcome.ok,
    );
    if (last?.outcome.ok !== true) return this.#skip(WHY.failed);
    const reply = last.outcome.value;
    if (reply.kind === 'missing')
      return this.#add({ type: 'read', key, ...this.#request(cluster, client, last), outcome: 'missing' });

    if (reply.kind === 'found' && textOf(reply.value) === null) this.#opaque.set(key, WHY.binary);
    const [why] = this.#derived.has(key) ? this.#opaque.values() : [this.#opaque.get(key)];
    if (why !== undefined) return this.#skip(why);

    const seen = await this.#vectorAt(last.replica);
    const isKnown = seen !== null && (before.size === 0 || before.get(last.replica)?.equals(seen) === true);
    const expires = reply.kind === 'found' ? reply.expires : reply.expired;
    this.#add({
      type: 'read',
      key,
      ...this.#request(cluster, client, last),
      outcome: reply.kind,
      ...(reply.kind === 'found' && { value: shownOf(reply.value), stamp: stampOf(reply.stamp) }),
      ...(expires !== undefined && { expires }),
      ...(reply.basis !== undefined && { basis: vectorOf(reply.basis) }),
      ...(isKnown && { seen: vectorOf(seen) }),
    });
    if (!isKnown) this.#skip(WHY.syncing);
  }

  /** Returns the fields that all requests have. A client's first request also opens its session. */
  #request(
    cluster: Cluster,
    client: string,
    { replica, outcome }: Attempt<unknown>,
  ): Pick<ReadEvent, 'client' | 'line' | 'begin' | 'end' | 'replica'> {
    if (!this.#sessions.has(client))
      this.#add({ type: 'session', client, guarantees: cluster.session(client).guarantees });
    this.#sessions.add(client);
    const at = this.events.length;
    return { client, line: this.#line, begin: at, end: at, replica: outcome.ok ? replica : null };
  }

  /** Null if the replica does not answer, or if its claims have gaps. */
  async #vectorAt(id: string): Promise<VersionVector | null> {
    const replica = this.#replicas.get(id);
    const status = replica?.isPaused === false ? await replica.inspect<Status>('status') : null;
    if (status === null) return null;

    // The history does not show whom a compaction waited for, so the write of any replica may have come too late for it.
    for (const other of status.base > 0 ? this.#replicas.keys() : []) {
      if (this.#absent.has(other)) continue;
      this.#absent.add(other);
      this.#add({ type: 'life', at: this.events.length, replica: other, incarnation: 1, event: 'absent' });
    }
    return status.notices?.some((notice) => notice.startsWith(CATCHING_UP)) ? null : status.seen.clone();
  }

  #skip(why: string): void {
    this.#add({ type: 'unjudged', line: this.#line, why });
  }

  #add(event: HistoryEvent): void {
    if (this.#isFull) return;
    this.#chars += JSON.stringify(event).length;
    this.events.push(event);
  }
}

/** A paused replica accepts an unanswered write when it resumes, whatever the client was told elsewhere. */
function resultOfWrite(attempts: readonly Attempt<WriteReply>[]): Pick<WriteEvent, 'outcome' | 'stamp' | 'repeated'> {
  const isInDoubt = attempts.some(({ outcome }) => !outcome.ok && mayBeAccepted(outcome.error.code));
  const repeated = isInDoubt && attempts.length > 1 ? { repeated: true as const } : {};
  const reply = attempts.flatMap(({ outcome }) => (outcome.ok ? outcome.value : [])).at(-1);
  if (reply?.kind === 'accepted') return { outcome: 'accepted', stamp: stampOf(reply.stamp), ...repeated };
  return { outcome: isInDoubt ? 'unknown' : (reply?.kind ?? 'failed'), ...repeated };
}

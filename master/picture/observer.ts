import type { Outcome } from '../../src/base/outcome.js';
import type { DeviceMessage, ServerMessage } from '../../src/device/protocol/messages.js';
import type { GroupStatus } from '../../src/group/host/calls.js';
import type { StabilizeReply, StabilizeRequest } from '../../src/kv/core/messages/admin.js';
import type { Conflict } from '../../src/kv/core/messages/conflict.js';
import type { ReadReply, ReadRequest, WriteReply } from '../../src/kv/core/messages/messages.js';
import { VersionVector } from '../../src/kv/core/model/version-vector.js';
import { nameWrite } from '../../src/kv/core/model/write.js';
import type { KvOperation } from '../../src/kv/machine/kv.js';
import { Background, type Links } from './background.js';
import { DETAILS_MAX, ENTRIES_MAX, EVENTS_MAX, REREADS_MAX } from './limits.js';
import { leaderOf, Probe } from './probe.js';
import type { DeviceSync, ReplicaTotals, Reply, RunEvent, Step, Totals } from './recording.js';
import { changesStage, type Stage } from './stage.js';
import type { Inspect, Listener, Sender } from './tap.js';
import { clipped } from './text.js';
import { WriteIndex } from './write-index.js';

/** The line that is running. `step` is null if it is only counted. */
export interface Running {
  readonly line: number;
  readonly text: string;
  readonly step: Step | null;
  /** True once it has sent a write. A read that follows only explains that write's effect. */
  hasWritten: boolean;
}

type Observe = (outcome: Outcome<unknown>) => void;

/** Turns the calls of a run, and the states that replicas report, into events and totals. */
export class Observer implements Listener {
  readonly totals: Totals = { commands: new Map(), replicas: new Map(), incidents: new Map(), lastLine: 0 };
  running: Running = { line: 0, text: '', step: null, hasWritten: false };
  /** False once no later line can be drawn. */
  remembersWrites = true;
  readonly #stage: Stage;
  readonly #readsContents: boolean;
  readonly #showsStability: boolean;
  readonly #probes = new Map<string, Probe>();
  readonly #writes = new WriteIndex();
  /** The losing writes that were reported. */
  readonly #losers = new Set<string>();
  /** The last state that each member of the group reported. */
  readonly #members = new Map<string, GroupStatus>();
  /** The replicas that were started, and not read since. */
  readonly #unread = new Set<string>();
  /** The vectors and links after the last step that was read. */
  readonly #vectors = new Map<string, VersionVector>();
  #links: Links = new Map();
  #isTransferring = false;

  constructor(stage: Stage, readsContents: boolean, showsStability: boolean) {
    this.#showsStability = showsStability;
    this.#stage = stage;
    this.#readsContents = readsContents;
  }

  get replicas(): readonly string[] {
    return [...this.#probes.keys()];
  }

  /** The replicas that consider themselves the leader. */
  get leaders(): readonly string[] {
    return [...this.#members].filter(([id, state]) => leaderOf(state) === id).map(([id]) => id);
  }

  started(replica: string, inspect: Inspect): void {
    this.#probes.set(replica, new Probe(inspect, this.#showsStability));
    this.#members.delete(replica);
    this.#unread.add(replica);
    this.#totalsOf(replica).vector = new VersionVector();
  }

  exited(replica: string): void {
    this.#stage.stop(replica);
    this.#reserve(this.running.step)({ kind: 'exited', replica });
  }

  called(replica: string, by: Sender, name: string, request: unknown): Observe | null {
    const { running } = this;
    switch (name) {
      case 'write':
        running.hasWritten = true;
        return this.#request(replica, name, request, running);
      case 'agree':
        return this.#request(replica, name, request, running, by === 'master');
      case 'read':
        return running.hasWritten ? null : this.#request(replica, name, request, running);
      case 'readNode':
        return by === 'master' ? null : this.#request(replica, name, request, running);
      case 'stabilize':
        return this.#pull(replica, request as StabilizeRequest, running.step);
      case 'groupState':
        return (outcome) => (outcome.ok ? this.#memberState(replica, outcome.value as GroupStatus) : undefined);
      case 'handOver':
        this.#isTransferring = true;
        return null;
      default:
        return null;
    }
  }

  dialled(replica: string, device: string): (text: string) => void {
    const event: DeviceSync = { kind: 'device', device, replica, writes: 0, keys: 0, losses: 0, isBehind: false };
    const written = new Set<string>();
    const received = new Set<string>();
    this.#reserve(this.running.step)(event);
    return (text) => {
      const message = JSON.parse(text) as DeviceMessage | ServerMessage;
      if (message.type === 'welcome') event.isBehind = message.coverage === 'behind';
      if (message.type === 'push') {
        event.writes += message.writes.length;
        this.#totalsOf(replica).writes += message.writes.length;
        for (const { parts } of message.writes) for (const [key] of parts) written.add(key);
      }
      if (message.type === 'state') {
        for (const [key] of message.changes) received.add(key);
        event.losses += message.lost?.length ?? 0;
      }
      // The replica sends back the keys that the device has written.
      event.keys = [...received].filter((key) => !written.has(key)).length;
    };
  }

  /** Counts an incident, and remembers its line if it is among the first. */
  incident(kind: string, line: number): void {
    const known = this.totals.incidents.get(kind) ?? { count: 0, lines: [] };
    this.totals.incidents.set(kind, known);
    known.count += 1;
    if (known.lines.length < DETAILS_MAX) known.lines.push(line);
  }

  /** Reads the replicas after a step, and adds what changed. The events of a baseline are never drawn. */
  async read(replicas: readonly string[], step: Step, isBaseline: boolean): Promise<void> {
    const due = replicas.filter((id) => this.#stage.isRunning(id));
    const findings = await Promise.all(due.map((id) => this.#read(id, step, isBaseline)));
    // Replicas are not read at one instant, so one may show a write that its neighbour had not shown yet.
    for (let last = findings, left = REREADS_MAX; left > 0 && last.some(hasAdvanced); left--) {
      last = await Promise.all(due.map((id) => this.#read(id, step, isBaseline)));
      for (const [i, { after, conflicts }] of last.entries()) {
        const first = findings[i] as Finding;
        findings[i] = { before: first.before, after, conflicts: [...first.conflicts, ...conflicts] };
      }
    }

    this.#addBackground(new Map(due.map((id, i) => [id, findings[i] as Finding])), step);
    // Events are added in the order of the replicas, so that the picture does not depend on who answers first.
    for (const [i, { conflicts }] of findings.entries()) {
      // A replica reports an old loss again when its winner is pruned, so the baseline's are remembered too.
      this.#addConflicts(due[i] as string, conflicts, step);
    }
    this.noteFollowers(step);
    this.#isTransferring = false;
  }

  #addBackground(findings: ReadonlyMap<string, Finding>, step: Step): void {
    const requested = new Map(Array.from(findings, ([id, { before, after }]) => [id, before ?? after]));
    const final = new Map(Array.from(findings, ([id, { after }]) => [id, after.clone()]));
    for (const [id, { before, after }] of findings) if (before === null) this.#vectors.set(id, after);
    const background = new Background(this.#vectors, final);
    for (const [id, vector] of final) this.#vectors.set(id, vector);

    const old = this.#links;
    if (old.size === 0 || changesStage(step.command))
      this.#links = new Map(this.replicas.map((id) => [id, this.#stage.serversOf(id)]));
    const hasCut =
      old !== this.#links &&
      [...old].some(([id, peers]) => peers.some((it) => final.has(id) && !this.#links.get(id)?.includes(it)));
    if (hasCut) step.earlier.push(...background.over(old));

    const events = step.events.splice(0).filter((event) => event !== null);
    for (const event of background.among(events, requested, this.#links)) this.#reserve(step)(event);
  }

  /** Completes the elections of a step with the members that follow their winners now. */
  noteFollowers(step: Step): void {
    for (const event of step.events) {
      if (event?.kind !== 'elected') continue;
      const follows = ([id, state]: [string, GroupStatus]): boolean =>
        id !== event.replica && leaderOf(state) === event.replica && this.#stage.isRunning(id);
      event.followers = [...this.#members].filter(follows).map(([id]) => id);
    }
  }

  /** Updates the vectors of the totals. */
  async readVectors(): Promise<void> {
    const due = [...this.#probes].filter(([id]) => this.#stage.isRunning(id));
    await Promise.all(
      due.map(async ([id, probe]) => {
        const totals = this.#totalsOf(id);
        totals.vector = (await probe.status())?.seen ?? totals.vector;
      }),
    );
  }

  async #read(replica: string, step: Step, isBaseline: boolean): Promise<Finding> {
    const totals = this.#totalsOf(replica);
    const probe = this.#probes.get(replica);
    const status = (await probe?.status()) ?? null;
    if (probe === undefined || status === null) {
      step.contents.set(replica, null);
      return { before: null, after: totals.vector, conflicts: [] };
    }
    const isNew = this.#unread.delete(replica);
    const before = isNew || isBaseline ? null : totals.vector;
    totals.vector = status.seen.clone();
    const hasGroup = this.#members.size > 0;
    const [conflicts, group] = await Promise.all([
      isBaseline ? probe.oldConflicts() : probe.newConflicts(),
      hasGroup ? probe.groupStatus() : null,
    ]);
    if (group !== null) this.#memberState(replica, group);
    if (this.#readsContents) {
      const after = status.writes > 2 * ENTRIES_MAX ? this.#writes.beforeLatest(status.seen) : null;
      step.contents.set(replica, await probe.contents(status, after, this.#members.get(replica) ?? null));
    }
    return { before, after: status.seen, conflicts };
  }

  #addConflicts(replica: string, conflicts: readonly Conflict<KvOperation>[], step: Step): void {
    let shown = step.events.filter((event) => event?.kind === 'conflict').length;
    for (const { key, rule, lost, winner } of conflicts) {
      const name = nameWrite({ key, ...lost.stamp });
      if (this.#losers.has(name)) continue;
      this.#losers.add(name);
      if (shown++ >= DETAILS_MAX) {
        step.omitted.conflicts += 1;
        continue;
      }
      const writes = { lost: this.#writes.named(lost.stamp), winner: winner && this.#writes.named(winner.stamp) };
      step.events.push({ kind: 'conflict', replica, key: clipped(key), rule, ...writes });
    }
  }

  #request(replica: string, name: string, request: unknown, { line, text, step }: Running, isResent = false): Observe {
    const add = this.#reserve(step);
    const isWrite = name === 'write' || name === 'agree';
    return (outcome) => {
      const reply = this.#replyOf(name, outcome);
      const totals = this.#totalsOf(replica);
      if (reply.kind === 'missing') totals.refusals += 1;
      else if (reply.kind !== 'failed') totals[isWrite ? 'writes' : 'reads'] += 1;
      if (reply.kind === 'missing') this.incident('ERR_DEP from a replica', line);
      if (reply.kind === 'failed') this.incident(`${reply.code} from a replica`, line);
      if (reply.kind === 'accepted') {
        totals.vector.raise(reply.stamp.origin, reply.stamp.acceptTime);
        if (this.remembersWrites) this.#writes.add(reply.stamp, line, text);
      }
      if (step !== null) add({ kind: 'request', replica, isWrite, isResent, reply, needs: needsOf(request, outcome) });
    };
  }

  #replyOf(name: string, outcome: Outcome<unknown>): Reply {
    if (!outcome.ok) return { kind: 'failed', code: outcome.error.code };
    if (name === 'agree' || name === 'readNode') {
      const { index } = outcome.value as { readonly index: number };
      return { kind: name === 'agree' ? 'committed' : 'group-read', index };
    }
    const reply = outcome.value as WriteReply | ReadReply<Uint8Array>;
    if (reply.kind === 'absent') return { kind: 'absent' };
    if (reply.kind !== 'missing') return { kind: reply.kind, stamp: reply.stamp };
    const writes = reply.missing.sorted().map(([origin, acceptTime]) => this.#writes.named({ origin, acceptTime }));
    return { kind: 'missing', writes };
  }

  #pull(replica: string, request: StabilizeRequest, step: Step | null): Observe {
    const totals = this.#totalsOf(replica);
    const before = totals.vector.clone();
    const add = this.#reserve(step);
    return (outcome) => {
      totals.pulls += request.peers?.length ?? 0;
      if (!outcome.ok) {
        const peers = (request.peers ?? []).map((id) => ({ id, error: outcome.error.code, hasNews: false }));
        return add({ kind: 'exchange', replica, peers, before, after: before });
      }
      const { seen: after, outcomes } = outcome.value as StabilizeReply;
      totals.vector = after.clone();
      const peers = outcomes.map(({ peer, error }) => ({
        id: peer,
        error: error?.code ?? null,
        hasNews: !before.dominates(this.#totalsOf(peer).vector),
      }));
      if (peers.length > 0) add({ kind: 'exchange', replica, peers, before, after });
    };
  }

  #memberState(replica: string, state: GroupStatus): void {
    if (state.id === null) return;
    const before = this.#members.get(replica);
    this.#members.set(replica, state);
    const wasLeader = before !== undefined && leaderOf(before) === replica;
    const { step, line } = this.running;
    // A new leader appends an entry immediately, so the end of its log has its term.
    const term = state.lastEpoch ?? 0;
    if (leaderOf(state) !== replica) {
      if (wasLeader) this.#reserve(step)({ kind: 'deposed', replica });
    } else if (!wasLeader || before.lastEpoch !== term) {
      this.incident('election', line);
      this.#reserve(step)({ kind: 'elected', replica, term, followers: [], isTransfer: this.#isTransferring });
    }
  }

  /** Reserves a place for an event, so that concurrent calls appear in the order in which they began. */
  #reserve(step: Step | null): (event: RunEvent) => void {
    if (step === null) return ignore;
    if (step.events.length >= EVENTS_MAX) {
      step.omitted.events += 1;
      return ignore;
    }
    const at = step.events.push(null) - 1;
    return (event) => {
      step.events[at] = event;
    };
  }

  #totalsOf(replica: string): ReplicaTotals {
    let totals = this.totals.replicas.get(replica);
    if (totals === undefined) {
      totals = { writes: 0, reads: 0, refusals: 0, pulls: 0, vector: new VersionVector() };
      this.totals.replicas.set(replica, totals);
    }
    return totals;
  }
}

interface Finding {
  /** The vector that was known before; null if there is nothing to compare. */
  readonly before: VersionVector | null;
  readonly after: VersionVector;
  readonly conflicts: readonly Conflict<KvOperation>[];
}

function hasAdvanced({ before, after }: Finding): boolean {
  return before !== null && !before.dominates(after);
}

/** Returns the writes that a replica has proved to hold by serving a request. */
function needsOf(request: unknown, outcome: Outcome<unknown>): VersionVector {
  const reply = outcome.ok ? (outcome.value as WriteReply | ReadReply<Uint8Array>) : null;
  if (reply === null || reply.kind === 'missing') return new VersionVector();
  const needs = (request as Partial<ReadRequest>).needs?.clone() ?? new VersionVector();
  if (reply.kind === 'found') needs.raise(reply.stamp.origin, reply.stamp.acceptTime);
  return reply.kind === 'accepted' ? needs : needs.join(reply.basis ?? null);
}

function ignore(): void {}

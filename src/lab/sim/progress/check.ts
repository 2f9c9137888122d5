import { type Origin, replicaIdOf } from '../../../base/ids.js';
import { DEFAULT_HORIZON_MS } from '../../../base/limits.js';
import type { Status } from '../../../kv/core/messages/admin.js';
import type { AcceptStamp } from '../../../kv/core/model/write.js';
import type { KvOperation } from '../../../kv/machine/kv.js';
import type { Plan } from '../plan.js';
import type { ReplicaNetwork } from '../replica-calls.js';
import { restrictedIn } from '../restrictions.js';
import type { Exchange, SimMachine } from '../sim-machine.js';
import { Arrivals } from './arrivals.js';
import { NoticeCheck } from './notices.js';
import { ReferenceLink, type StorySizes } from './reference-link.js';
import { Residents } from './residents.js';
import { describeWrite, hasAppeared, isReadable, Showing, type StoryWrite } from './showing.js';
import { type Fail, type Inbound, LOOK_MS, type Site } from './site.js';

/** The intervals between the requests of a replica's residents: while it shows or receives new data, and otherwise. */
const ACTIVE_LOOK_MS = 10_000;
const IDLE_LOOK_MS = 60_000;
/** The approximate size of a write on the wire, without its key and value. */
const WRITE_BYTES = 80;
/** Data that is hidden needs a notice once nothing more has arrived for this long, in milliseconds. */
const NOTICE_MS = 90_000;
/** Writes that have arrived must be readable after this many horizons, and this many periods of compaction. */
const HORIZONS = 1.25;
const COMPACTIONS = 2;
/** A replica receives one snapshot at a time. Its other links may wait for this long after a page, in milliseconds. */
const OTHER_SNAPSHOT_MS = 60_000;
/** A new replica serves once nothing has arrived for this long, and for two compaction periods. */
const FIRST_SYNC_MS = 5 * 60_000;
/** The interval at which the notices of a replica are checked, in milliseconds. */
const NOTICES_LOOK_MS = 20_000;

interface ProgressParts {
  readonly plan: Plan;
  readonly network: ReplicaNetwork;
  readonly machines: ReadonlyMap<string, SimMachine>;
  readonly peersOf: (id: string) => readonly SimMachine[];
}

/**
 * Checks that work gets done while faults last. It takes its bounds from the story (`ReferenceLink`), and sees only
 * what the replicas answer and which batches they take.
 */
export class ProgressCheck {
  readonly #parts: ProgressParts;
  readonly #story = new Map<Origin, StoryWrite[]>();
  readonly #byStamp = new Map<string, StoryWrite>();
  /** For each key, the size of its largest value that was overwritten; 0 if it was written once. */
  readonly #overwritten = new Map<string, number>();
  #overwrittenBytes = 0;
  /** The keys that the plan changes other than by lasting puts. */
  readonly #changedKeys = new Set<string>();
  readonly #horizonMs: number;
  readonly #restricted: ReadonlySet<string>;
  /** True if the plan retires a replica, which ends the first syncs from it. */
  readonly #retires: boolean;
  readonly #notices: NoticeCheck;
  readonly #sites = new Map<string, Site>();
  /** The failures that were reported, by kind and place. Each would repeat at every look. */
  readonly #reported = new Set<string>();

  constructor(parts: ProgressParts) {
    this.#parts = parts;
    const actions = parts.plan.actions.map(({ action }) => action);
    for (const action of actions) {
      if (['put', 'batch', 'get', 'getMany'].includes(action.kind)) continue;
      for (const key of 'keys' in action && Array.isArray(action.keys) ? action.keys : []) this.#changedKeys.add(key);
      if ('key' in action) this.#changedKeys.add(action.key);
    }
    const horizons = actions.flatMap((action) => (action.kind === 'horizon' ? (action.ms ?? Infinity) : []));
    this.#horizonMs = horizons.length === 0 ? DEFAULT_HORIZON_MS : Math.max(...horizons);
    this.#restricted = restrictedIn(parts.plan);
    this.#retires = actions.some(({ kind }) => kind === 'retire');
    this.#notices = new NoticeCheck({
      story: this.#story,
      sites: this.#sites,
      compactMs: parts.plan.compactMs,
      reach: (what) => parts.network.recorder.reach(what),
      fail: this.#fail,
    });
    parts.network.scheduler.after(0, () => this.#look());
  }

  /** Adds an acknowledged write, or batch, to the story. */
  accepted(stamp: AcceptStamp, keys: readonly string[], operation: KvOperation): void {
    const valueBytes =
      'value' in operation ? operation.value.length : 'bytes' in operation ? operation.bytes.length : 0;
    let bytes = 0;
    for (const key of keys) {
      const size = key.length + valueBytes + WRITE_BYTES;
      const before = this.#overwritten.get(key);
      this.#overwritten.set(key, before === undefined ? 0 : Math.max(before, size));
      if (before !== undefined) this.#overwrittenBytes += Math.max(size - before, 0);
      bytes += size;
    }

    const [key = ''] = keys;
    const isDelete = operation.kind === 'delete';
    const write = { stamp, key, isPut: !this.#changedKeys.has(key), isDelete, bytes, at: this.#now };
    const writes = this.#story.get(stamp.origin) ?? [];
    // Two clients may get their acknowledgements in another order than their stamps.
    writes.splice(
      writes.findLastIndex((it) => it.stamp.acceptTime < stamp.acceptTime || it.at < write.at) + 1,
      0,
      write,
    );
    this.#story.set(stamp.origin, writes);
    this.#byStamp.set(nameOf(stamp), write);
  }

  /** Notes a batch that a replica has taken. */
  took(machine: SimMachine, peer: string, exchange: Exchange): void {
    const site = this.#sites.get(machine.id);
    if (site?.disk === machine.data.disk && this.#now <= this.#parts.plan.durationMs)
      site.taken.push({ peer, ...exchange, run: machine.runs });
  }

  /** Checks, after the replicas have converged, that none waits for the writes of a gap. */
  end(): void {
    for (const machine of this.#parts.machines.values()) {
      withStatus(machine, ({ notices = [], noticeCodes = [] }) => {
        const notice = notices[noticeCodes.indexOf('gaps')];
        if (notice !== undefined) this.#fail('gap stays open among connected replicas', machine.id, notice);
      });
    }
    this.#parts.network.scheduler.runUntil(this.#now + LOOK_MS);
  }

  get #now(): number {
    return this.#parts.network.scheduler.now;
  }

  get #isDemanding(): boolean {
    return this.#now >= (this.#parts.plan.progressFromMs ?? 0);
  }

  #look(): void {
    const { plan, machines, network, peersOf } = this.#parts;
    if (this.#now + LOOK_MS <= plan.durationMs) network.scheduler.after(LOOK_MS, () => this.#look());
    for (const machine of machines.values()) {
      if (this.#sites.get(machine.id)?.disk !== machine.data.disk) this.#sites.set(machine.id, this.#newSite(machine));
    }

    for (const site of this.#sites.values()) {
      const { machine, showing } = site;
      // What a replica shows before its flush may be undone.
      const shownBytes = showing.bytes;
      const fresh = machine.isSettled ? showing.look(this.#story) : [];
      if ([...site.from.values()].some(({ arrivals }) => arrivals.isInSnapshot))
        site.wholeBytes = Math.max(site.wholeBytes, showing.bytes - shownBytes);
      if (machine.isSettled) this.#checkService(site, fresh.length > 0 || site.taken.length > 0);
    }

    for (const site of this.#sites.values()) {
      const { machine } = site;
      for (const peer of peersOf(machine.id)) this.#follow(site, this.#inbound(site, peer.id));
      if (machine.isSettled) this.#takeArrivals(site);
      if (site.run !== machine.runs) site.startedAt = this.#now;
      site.run = machine.isRunning ? machine.runs : null;
      if (machine.isSettled) for (const inbound of site.from.values()) this.#checkInbound(site, inbound);
    }
    for (const site of this.#sites.values()) this.#checkNotices(site);
  }

  #checkNotices(site: Site): void {
    const { machine } = site;
    if (!this.#isDemanding || !machine.isSettled || this.#now < site.noticesCheckedAt + NOTICES_LOOK_MS) return;
    site.noticesCheckedAt = this.#now;
    const askedAt = this.#now;
    withStatus(machine, (status) => {
      // A reply that waited for a flush describes an earlier state than the other machines have.
      if (this.#now !== askedAt) return;
      this.#parts.network.recorder.looked('progress-notices');
      this.#notices.check(site, status, askedAt);
    });
  }

  #newSite(machine: SimMachine): Site {
    const others = [...this.#sites.values()].filter((site) => site.machine !== machine);
    const neighbours = others.filter((site) => this.#parts.peersOf(machine.id).includes(site.machine));
    const awaited = [...new Set(others.flatMap(({ showing }) => showing.writes))];
    return {
      machine,
      disk: machine.data.disk,
      showing: new Showing(machine),
      residents: new Residents(machine),
      awaited,
      required: awaited.filter((write) => neighbours.every(({ showing }) => showing.has(write))),
      begunAt: null,
      hasServed: false,
      run: null,
      createdAt: this.#now,
      startedAt: 0,
      servedAt: 0,
      noticesCheckedAt: 0,
      wholeBytes: 0,
      isLate: this.#sites.has(machine.id),
      taken: [],
      from: new Map(),
    };
  }

  #inbound(site: Site, peer: string): Inbound {
    const { plan, network } = this.#parts;
    const sender = this.#sites.get(peer) as Site;
    const known = site.from.get(peer);
    if (known?.sender === sender) return known;
    const inbound = {
      sender,
      reference: new ReferenceLink(plan.antiEntropyMs),
      // What has arrived from a sender that was replaced must still appear.
      arrivals: known?.arrivals ?? new Arrivals((what) => network.recorder.reach(what)),
      offered: 0,
      spell: null,
      upMs: 0,
      downMs: 0,
      silentUpMs: known?.silentUpMs ?? 0,
      blockedMs: 0,
      noticeCheckedAt: 0,
    };
    site.from.set(peer, inbound);
    return inbound;
  }

  /** Moves the reference link on by the time since the last look. */
  #follow(site: Site, inbound: Inbound): void {
    const { network } = this.#parts;
    const { sender, reference, arrivals } = inbound;
    const ends = [sender.machine, site.machine] as const;
    const [there, back] = [network.wire(ends[0].host, ends[1].host), network.wire(ends[1].host, ends[0].host)];
    const isHeard = !there.isCut && ends.every((end) => end.isRunning && !end.host.process.isPaused);
    const isUp = isHeard && !back.isCut;
    const spell = isUp ? `${ends[0].runs} ${ends[1].runs} ${there.cuts + back.cuts}` : null;
    const wasUp = spell !== null && spell === inbound.spell;
    inbound.spell = spell;
    inbound.upMs = wasUp ? inbound.upMs + LOOK_MS : 0;
    inbound.downMs = isHeard ? 0 : inbound.downMs + LOOK_MS;
    if (isHeard) inbound.silentUpMs += LOOK_MS;
    const isBlocked = wasUp && there.isNarrowed && reference.hasUndelivered && arrivals.quietMs >= inbound.blockedMs;
    inbound.blockedMs = isBlocked ? inbound.blockedMs + LOOK_MS : 0;

    const isWaiting = [...site.from.values()].some(
      (other) => other !== inbound && other.arrivals.isInSnapshot && other.arrivals.quietMs < OTHER_SNAPSHOT_MS,
    );
    // A snapshot that waits for its turn is not stuck, and needs a moment to resume.
    if (isWaiting && arrivals.isInSnapshot) inbound.noticeCheckedAt = this.#now;
    if (!wasUp || there.isNarrowed || back.isNarrowed || !this.#isDemanding) reference.down(LOOK_MS);
    else if (!isWaiting || arrivals.isInSnapshot) {
      const delayMs = (there.pace?.delayMs ?? 0) + (back.pace?.delayMs ?? 0);
      reference.up(LOOK_MS, { ...there.pace, delayMs });
    }
    if (site.run !== site.machine.runs) arrivals.quietInRunMs = 0;
    else if (site.machine.isRunning) {
      arrivals.quietMs += LOOK_MS;
      arrivals.quietInRunMs += LOOK_MS;
    }

    const { writes } = sender.showing;
    const { id } = sender.machine;
    const mayPass = ({ stamp }: StoryWrite): boolean => !this.#restricted.has(id) || replicaIdOf(stamp.origin) === id;
    for (const write of writes.slice(inbound.offered))
      if (!site.showing.has(write) && mayPass(write)) reference.add(write);
    inbound.offered = writes.length;
  }

  #takeArrivals(site: Site): void {
    for (const { peer, ...arrival } of site.taken.splice(0)) {
      const inbound = site.from.get(peer);
      if (inbound === undefined) continue;
      const isDurable = arrival.run === site.machine.runs;
      for (const other of site.from.values()) inbound.arrivals.continueFrom(other.arrivals, arrival);
      inbound.arrivals.took(arrival, (stamp) => (isDurable ? this.#byStamp.get(nameOf(stamp)) : undefined));
      if (arrival.batch.store !== null) inbound.reference.allowSnapshot(this.#sizesAt(inbound.sender));
      if ((arrival.batch.store?.entries ?? arrival.batch.writes).length === 0) continue;
      inbound.silentUpMs = 0;
      // The writes of a blocked sender move if this peer passes them on.
      for (const other of site.from.values()) {
        const isPassedOn = arrival.batch.writes.some(({ origin }) => origin === other.sender.machine.origin);
        if (isPassedOn || arrival.batch.store !== null) other.blockedMs = Math.min(other.blockedMs, LOOK_MS);
      }
      if (site.begunAt !== null || !isDurable) continue;
      site.begunAt = this.#now;
      if (site.awaited.length > 0) site.awaited = [...new Set([...site.awaited, ...inbound.sender.showing.writes])];
    }
  }

  #sizesAt({ showing, wholeBytes }: Site): StorySizes {
    return { bytes: showing.bytes, overwrittenBytes: this.#overwrittenBytes, wholeBytes };
  }

  /** A replica that has been whole serves its residents. */
  #checkService(site: Site, isActive: boolean): void {
    const { machine, showing } = site;
    const intervalMs = site.run !== machine.runs ? 0 : isActive ? ACTIVE_LOOK_MS : IDLE_LOOK_MS;
    site.awaited = site.awaited.filter((write) => !showing.has(write));
    if (!this.#isDemanding || this.#now < site.servedAt + intervalMs) return;
    site.servedAt = this.#now;
    if (site.awaited.length > 0) return site.begunAt === null ? undefined : this.#checkFirstSync(site, site.begunAt);
    this.#parts.network.recorder.looked('progress-service');
    const refusal = refusalAt(site) ?? (site.residents.checksAbsentKey() ? null : 'a check of an absent key');
    if (refusal !== null) this.#fail('whole replica refuses its own users', machine.id, `it does not serve ${refusal}`);
  }

  /** A new replica does not pass for empty while its first sync moves, and serves for good once that has stopped. */
  #checkFirstSync(site: Site, begunAt: number): void {
    const { machine, residents, from } = site;
    const { plan, network } = this.#parts;
    const answer = residents.scan();
    const refusal = refusalAt(site);
    network.recorder.reach(answer === 'refused' ? 'first-syncs-refusing' : 'first-syncs-serving');
    const quietInRunMs = Math.min(...Array.from(from.values(), ({ arrivals }) => arrivals.quietInRunMs));
    if (refusal !== null && (site.hasServed || quietInRunMs > FIRST_SYNC_MS + 2 * plan.compactMs))
      this.#fail('stopped first sync refuses its users', machine.id, `it does not serve ${refusal}`);
    // Until a transfer has shown that it lacks data, a replica may serve, and may still begin to wait.
    site.hasServed ||= refusal === null && [...from.values()].some(({ arrivals }) => arrivals.isUnfinished);
    // A replica that has run for that long before its first sync may have data of its own to serve.
    if (this.#retires || begunAt - site.createdAt >= FIRST_SYNC_MS - LOOK_MS) return;

    if (answer === 'empty' && this.#now - site.createdAt < FIRST_SYNC_MS)
      this.#fail('first sync passes for empty store', machine.id, 'a scan finds no key');
    site.required = site.required.filter((write) => !site.showing.has(write));
    const [missing] = site.required;
    if (missing === undefined) return;
    if (refusal === null) network.recorder.reach('first-syncs-interrupted');
    if (residents.checksAbsentKey())
      this.#fail('first sync accepts an absent key', machine.id, `it lacks ${describeWrite(missing)}`);
  }

  #checkInbound(site: Site, inbound: Inbound): void {
    const { machine, showing } = site;
    const { sender, reference, arrivals } = inbound;
    const where = `${machine.id} from ${sender.machine.id}`;
    const isOnlySource = [...site.from.values()].every((it) => it === inbound || it.arrivals.quietMs > IDLE_LOOK_MS);
    const shown = arrivals.takeShown(
      (write) => showing.has(write) || showing.hasDeleted(write) || hasAppeared(machine, write),
    );
    if (isOnlySource) arrivals.countEarly(shown.filter(showing.has).length);
    if (inbound.spell === null) arrivals.cut();
    const late = reference.overdue(showing.has, this.#sizesAt(sender), site.isLate);
    if (!this.#isDemanding) return;

    this.#parts.network.recorder.looked('progress-bounds');
    if (late !== null && isReadable(machine, late) && machine.replica?.status.gaps.length !== 0)
      this.#fail('gap does not close in time', where, `a session that has read ${describeWrite(late)} is refused`);
    else if (late !== null) {
      const what = arrivals.isInSnapshot ? 'snapshot' : 'write';
      this.#fail(`${what} is not readable in time`, where, `the link could have carried ${describeWrite(late)}`);
    }

    const [hidden] = arrivals.hidden;
    if (hidden === undefined) return;
    // A story stretches the period of compaction, in which a replica gives up on a sender. A run may be shorter than that.
    const { compactMs } = this.#parts.plan;
    const hasCompacted = this.#now - site.startedAt > compactMs + LOOK_MS;
    if (hasCompacted && arrivals.quietMs > HORIZONS * this.#horizonMs + COMPACTIONS * compactMs)
      this.#fail('write stays hidden beyond the horizon', where, describeWrite(hidden));
    this.#checkNotice(site, inbound, hidden);
  }

  /** Checks that a stuck transfer has a notice, which names the sender or the origin of the first hidden write. */
  #checkNotice({ machine, from }: Site, inbound: Inbound, hidden: StoryWrite): void {
    if (inbound.arrivals.quietInRunMs < NOTICE_MS || this.#now < inbound.noticeCheckedAt + IDLE_LOOK_MS) return;
    // The transfer of another peer may be bringing the rest.
    if ([...from.values()].some(({ arrivals }) => arrivals.isUnfinished && arrivals.quietMs < NOTICE_MS)) return;
    inbound.noticeCheckedAt = this.#now;
    const sender = inbound.sender.machine.id;
    const names = [sender, replicaIdOf(hidden.stamp.origin)];
    withStatus(machine, ({ notices = [] }) => {
      this.#parts.network.recorder.reach('stuck-transfers');
      if (notices.some((notice) => names.some((name) => notice.includes(name)))) return;
      const detail = `${describeWrite(hidden)} has arrived, and is hidden; the notices are ${JSON.stringify(notices)}`;
      this.#fail('a stuck transfer has no notice', `${machine.id} from ${sender}`, detail);
    });
  }

  readonly #fail: Fail = (kind, where, detail) => {
    if (this.#reported.has(`${kind} ${where}`)) return;
    this.#reported.add(`${kind} ${where}`);
    this.#parts.network.recorder.failed(`${kind}: ${where}: ${detail}`);
  };
}

/** What a site refuses its residents; null if it serves all of them. */
function refusalAt({ residents, showing: { writes } }: Site): string | null {
  return residents.refusal([...new Set([writes.at(-1)?.key ?? 'a', writes[0]?.key ?? 'b'])]);
}

function withStatus(machine: SimMachine, take: (status: Status) => void): void {
  machine.ask((driver) =>
    driver.status((outcome) => {
      if (outcome.ok) take(outcome.value);
    }),
  );
}

function nameOf({ origin, acceptTime }: AcceptStamp): string {
  return `${acceptTime}@${origin}`;
}

import type { Random } from '../../../../src/base/random.js';
import type { ElectionPolicy } from '../../../../src/group/raft/election-policy.js';
import type { Entry, MemberNumber, Members, SnapshotHead } from '../../../../src/group/raft/entry.js';
import { MEMBER_LIMITS, type MemberLimits } from '../../../../src/group/raft/limits.js';
import { Member } from '../../../../src/group/raft/member.js';
import type { Envelope, Message } from '../../../../src/group/raft/message.js';
import { encodeMessages } from '../../../../src/group/raft/message-codec.js';
import type { MemberState } from '../../../../src/group/raft/records.js';

/*
 * Model-checks a group of three members, up to a number of events: reordered and lost messages, timeouts, proposals,
 * and crashes, also in the middle of a step. A member's state is determined by its inputs, so a state of the world is
 * one input history for each member. Events at different members commute.
 *
 * A message that was sent may arrive once at any later time, or never. So no message is ever removed from the network.
 */

/** An event at a member. */
type Input =
  | { readonly kind: 'time-out' | 'propose' | 'crash' }
  /** With `isCut` the member loses power before it has written anything, and restarts. */
  | { readonly kind: 'message'; readonly mail: Mail; readonly isCut: boolean };

interface Mail {
  readonly number: number;
  readonly from: MemberNumber;
  readonly to: MemberNumber;
  readonly message: Message;
}

/** A member's durable state. */
interface Records {
  readonly state: MemberState;
  readonly entries: readonly Entry[];
}

/** The history of one member. */
interface MemberHistory {
  readonly number: number;
  readonly self: MemberNumber;
  /** The records from which it last started, and the inputs since. */
  readonly start: Records;
  readonly inputs: readonly Input[];
  readonly records: Records;
  readonly sent: readonly Mail[];
  readonly received: ReadonlySet<Mail>;
  /** The entries that it has applied, by index, including those before a crash. */
  readonly agreed: readonly CommittedEntry[];
  /** True once a later leader has overwritten an entry of its log. */
  readonly hasLostEntry: boolean;
  /** The epoch that it leads; null if it follows. */
  readonly leads: number | null;
  readonly used: Used;
}

/** An entry, and the epoch in which a member learned that it is committed. */
interface CommittedEntry {
  readonly entry: string;
  readonly epoch: number;
}

type Used = Readonly<Record<'time-out' | 'propose' | 'crash', number>>;

export interface SmallWorldStart extends MemberState {
  /** The epochs of the entries in its log. */
  readonly log: readonly number[];
}

export interface SmallWorldOptions {
  readonly order: ElectionPolicy;
  /** The limit on each kind of event in a run. */
  readonly most: Used;
  /** The initial state of each member; absent: empty. */
  readonly starts?: readonly SmallWorldStart[];
  readonly eventsMax: number;
  readonly statesMax: number;
  /** Ends the search early by returning true. */
  readonly isTimeUp?: () => boolean;
}

/** An event of a run, and the members after it: the leader, and the epochs of the entries in each log. */
export interface SmallWorldStep {
  readonly event: string;
  readonly members: readonly string[];
}

export interface SmallWorldResult {
  readonly states: number;
  readonly transitions: number;
  /** The length up to which all runs were explored. */
  readonly depth: number;
  /** True if no state was left within `eventsMax`. */
  readonly complete: boolean;
  /** The numbers of states with a leader, and with a committed command. */
  readonly led: number;
  readonly agreed: number;
  /** How many states have a member that has lost an entry to a later leader, and a shortest run to one; null if none has. */
  readonly replaced: number;
  readonly replacing: readonly SmallWorldStep[] | null;
  /** The first violation, with the events that lead to it. */
  readonly violation: { readonly what: string; readonly path: readonly string[] } | null;
}

const NUMBERS = [1, 2, 3] as const;
const MEMBERS: Members = new Map(NUMBERS.map((number) => [number, { part: 'voter', name: `${number}` }]));
const START: SnapshotHead = { index: 0, epoch: 0, members: MEMBERS };
const NOTHING: SmallWorldStart = { log: [], epoch: 0, votedFor: null };
const NO_CHANCE: Random = { below: () => 0 };
/** A message carries one entry. */
const LIMITS: MemberLimits = { ...MEMBER_LIMITS, messageBytes: 0 };
/** A timeout advances the clock so far that every eligible member campaigns. */
const LONG_MS = 100 * MEMBER_LIMITS.electionMs;

type World = readonly [MemberHistory, MemberHistory, MemberHistory];

interface Found {
  readonly world: World;
  readonly parent: Found | null;
  readonly event: string;
}

/** Explores all runs of a small group, breadth first. */
export function exploreGroup(options: SmallWorldOptions): SmallWorldResult {
  const histories = new MemberHistories(options);
  const first: Found = { world: histories.first(), parent: null, event: '' };
  const seen = new Set([keyOf(first.world)]);
  let [transitions, led, agreed, replaced] = [0, 0, 0, 0];
  let replacing: readonly SmallWorldStep[] | null = null;
  let level = [first];
  for (let depth = 0; ; depth++) {
    const next: Found[] = [];
    for (const found of level) {
      const what = wrongIn(found.world);
      const counts = { states: seen.size, transitions, depth: depth - 1, led, agreed, replaced, replacing };
      if (what !== null) return { ...counts, complete: false, violation: { what, path: pathTo(found) } };
      if (options.isTimeUp?.() === true) return { ...counts, complete: false, violation: null };
      if (found.world.some(({ leads }) => leads !== null)) led += 1;
      if (found.world.some((history) => history.agreed.some(({ entry }) => entry.endsWith('!')))) agreed += 1;
      if (found.world.some(({ hasLostEntry }) => hasLostEntry)) {
        replaced += 1;
        replacing ??= stepsTo(found);
      }
      if (depth === options.eventsMax) continue;
      for (const [event, world] of histories.after(found.world)) {
        transitions += 1;
        const key = keyOf(world);
        if (seen.has(key)) continue;
        if (seen.size >= options.statesMax) return { ...counts, complete: false, violation: null };
        seen.add(key);
        next.push({ world, parent: found, event });
      }
    }
    if (next.length === 0) {
      const counts = { states: seen.size, transitions, depth, led, agreed, replaced, replacing };
      return { ...counts, complete: true, violation: null };
    }
    level = next;
  }
}

function keyOf(world: World): string {
  return world.map(({ number }) => number).join(' ');
}

function pathTo(found: Found): readonly string[] {
  return stepsTo(found).map(({ event }) => event);
}

function stepsTo(found: Found): readonly SmallWorldStep[] {
  const steps: SmallWorldStep[] = [];
  for (let at: Found | null = found; at?.parent != null; at = at.parent) {
    steps.unshift({ event: at.event, members: at.world.map(describeMember) });
  }
  return steps;
}

function describeMember({ self, leads, records }: MemberHistory): string {
  return `${self}${leads === null ? '' : ' leads'} [${records.entries.map(({ epoch }) => epoch).join(' ')}]`;
}

/** Checks Raft's Election Safety, State Machine Safety and Leader Completeness. Returns the violation, or null. */
function wrongIn(world: World): string | null {
  for (const a of world) {
    for (const b of world) {
      if (a.self < b.self && a.leads !== null && a.leads === b.leads)
        return `${a.self} and ${b.self} lead epoch ${a.leads}`;
      for (const [i, { entry, epoch }] of a.agreed.entries()) {
        const other = b.agreed[i]?.entry ?? entry;
        if (other !== entry) return `${a.self} applies ${entry} as entry ${i + 1}, and ${b.self} applies ${other}`;
        const held = b.records.entries[i];
        if (b.leads === null || b.leads <= epoch || (held !== undefined && nameOf(held) === entry)) continue;
        return `${b.self} leads epoch ${b.leads} without entry ${i + 1}, ${entry}, which was committed in epoch ${epoch}`;
      }
    }
  }
  return null;
}

/** Names an entry by its epoch and its command. */
function nameOf({ epoch, command }: Entry): string {
  return `${epoch} ${command === null ? '' : `${command.join()}!`}`;
}

/** Steps members, and memoizes the result of each input after each history. */
class MemberHistories {
  readonly #options: SmallWorldOptions;
  readonly #next = new Map<string, MemberHistory | null>();
  readonly #mail = new Map<string, Mail>();
  #count = 0;

  constructor(options: SmallWorldOptions) {
    this.#options = options;
  }

  first(): World {
    const history = (self: MemberNumber): MemberHistory => {
      const { log, ...state } = this.#options.starts?.[self - 1] ?? NOTHING;
      const entries = log.map((epoch, i) => ({ index: i + 1, epoch, command: new Uint8Array([epoch]), members: null }));
      const records = { state, entries };
      const used = { 'time-out': 0, propose: 0, crash: 0 };
      const common = { number: this.#count++, self, start: records, records, inputs: [], sent: [], agreed: [] };
      return { ...common, received: new Set(), hasLostEntry: false, leads: null, used };
    };
    return [history(1), history(2), history(3)];
  }

  /** All worlds that one more event leads to, each with the event. */
  *after(world: World): Iterable<readonly [string, World]> {
    const { most } = this.#options;
    const total = (kind: keyof Used): number => world.reduce((sum, { used }) => sum + used[kind], 0);
    const isLeft = { 'time-out': total('time-out') < most['time-out'], propose: total('propose') < most.propose };
    const mayCrash = total('crash') < most.crash;
    for (const history of world) {
      const inputs: Input[] = [];
      if (isLeft['time-out']) inputs.push({ kind: 'time-out' });
      if (isLeft.propose && history.leads !== null) inputs.push({ kind: 'propose' });
      if (mayCrash) inputs.push({ kind: 'crash' });
      for (const mail of world.flatMap(({ sent }) => sent)) {
        if (mail.to !== history.self || history.received.has(mail)) continue;
        inputs.push({ kind: 'message', mail, isCut: false });
        if (mayCrash) inputs.push({ kind: 'message', mail, isCut: true });
      }
      for (const input of inputs) {
        const next = this.#step(history, input);
        if (next !== null)
          yield [describe(history.self, input), world.map((one) => (one === history ? next : one)) as never];
      }
    }
  }

  /** Returns the history after one more input; null if that changes nothing. */
  #step(history: MemberHistory, input: Input): MemberHistory | null {
    const name = `${history.number} ${input.kind} ${input.kind === 'message' ? `${input.mail.number} ${input.isCut}` : ''}`;
    let next = this.#next.get(name);
    if (next === undefined) {
      next = this.#play(history, input);
      this.#next.set(name, next);
    }
    return next;
  }

  #play(history: MemberHistory, input: Input): MemberHistory | null {
    const isRestart = input.kind === 'crash' || (input.kind === 'message' && input.isCut);
    const player = new Player(history, this.#options.order);
    for (const earlier of history.inputs) player.play(earlier);
    const before = player.sent.length;
    if (input.kind !== 'crash') player.play(input);
    const { records, agreed, member } = player;
    const sent = player.sent.slice(before).map((envelope) => this.#mailOf(history.self, envelope));
    const isNew = sent.some((mail) => !history.sent.includes(mail));
    const used = { ...history.used };
    if (input.kind !== 'message') used[input.kind] += 1;
    else if (input.isCut) used.crash += 1;
    // A message with no observable effect and no response is equivalent to a lost one.
    const isSame = records === history.records && agreed.length === history.agreed.length && !isNew && !isRestart;
    if (isSame && input.kind === 'message' && ['tail', 'fetch'].includes(input.mail.message.kind)) return null;
    return {
      number: this.#count++,
      self: history.self,
      start: isRestart ? records : history.start,
      inputs: isRestart ? [] : [...history.inputs, input],
      records,
      sent: [...new Set([...history.sent, ...sent])],
      received: input.kind === 'message' ? new Set([...history.received, input.mail]) : history.received,
      agreed,
      hasLostEntry:
        history.hasLostEntry || history.records.entries.some(({ epoch }, i) => records.entries[i]?.epoch !== epoch),
      leads: member.isLeader && !isRestart ? member.epoch : null,
      used,
    };
  }

  /** Identical messages are interned. */
  #mailOf(from: MemberNumber, { to, message }: Envelope): Mail {
    const key = `${from} ${to} ${encodeMessages([message]).join()}`;
    const mail = this.#mail.get(key) ?? { number: this.#mail.size, from, to, message };
    this.#mail.set(key, mail);
    return mail;
  }
}

/** Replays a member from its last start, and performs the duties of its caller. */
class Player {
  readonly member: Member;
  readonly sent: Envelope[] = [];
  records: Records;
  agreed: readonly CommittedEntry[];
  #now = 0;

  constructor({ self, start, agreed }: MemberHistory, order: ElectionPolicy) {
    this.records = start;
    this.agreed = agreed;
    const common = { self, order, random: NO_CHANCE, limits: LIMITS, snapshot: START, applied: 0, now: 0 };
    this.member = new Member({ ...common, ...start });
  }

  play(input: Input): void {
    const { member } = this;
    if (input.kind === 'time-out') {
      this.#now += LONG_MS;
      member.tick(this.#now);
    } else if (input.kind === 'propose') {
      member.propose(new Uint8Array([100 + member.epoch]));
    } else if (input.kind === 'message') {
      const { from, message } = input.mail;
      // By the time of a vote request, the leader has timed out.
      if (message.kind === 'ask') this.#now += LONG_MS;
      member.receive(from, message, this.#now);
    }
    this.#work(input.kind === 'message' && input.isCut);
  }

  #work(isCut: boolean): void {
    for (let batch = this.member.take(); batch !== null; batch = this.member.take()) {
      this.sent.push(...batch.send);
      if (isCut) return;
      const { state, truncateFrom, entries, committed, responses, number } = batch;
      if (state !== null || truncateFrom !== null || entries.length > 0) {
        const kept = this.records.entries.filter(({ index }) => index < (truncateFrom ?? Number.POSITIVE_INFINITY));
        this.records = { state: state ?? this.records.state, entries: [...kept, ...entries] };
      }
      this.sent.push(...responses);
      for (const entry of committed) this.#apply(entry);
      this.member.persisted(number);
    }
  }

  #apply(entry: Entry): void {
    // A restarted member applies its log again.
    const known = this.agreed[entry.index - 1];
    const agreed = [...this.agreed];
    agreed[entry.index - 1] = { entry: nameOf(entry), epoch: known?.epoch ?? this.member.epoch };
    this.agreed = agreed;
  }
}

function describe(self: MemberNumber, input: Input): string {
  if (input.kind !== 'message') return `${input.kind}:${self}`;
  const { from, message } = input.mail;
  return `${message.kind}:${from}:${self}${input.isCut ? ':cut' : ''}`;
}

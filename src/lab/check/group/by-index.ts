import type { Findings } from '../report.js';
import { describeEvent, expectedOf } from './describe.js';
import type { GroupChangeEvent, GroupHistoryEvent } from './events.js';
import { GroupModel, nodeName } from './model.js';
import { findOrder } from './search.js';
import { ALL_KEYS, logOrderOf, touched, tryApply, tryApplyPending } from './step.js';

/** The most combinations of unacknowledged changes that one pass tries to explain an unexpected result. */
const TRIES_MAX = 2_000;
/**
 * The most changes in a combination, for each pass. A single deep pass would spend its tries on the orders of early
 * changes, and never try a late one that explains the result alone.
 */
const PASS_DEPTHS = [1, 2, 3, Number.POSITIVE_INFINITY];
/** The longest history for which every position of the unacknowledged changes is tried. */
const SEARCHED_MAX = 2_000;
/** The number of earlier operations that a violation lists. */
const LISTED_MAX = 4;

/** An unacknowledged change. It may take effect at any index after `after`, or never. */
interface PendingChange {
  readonly event: GroupChangeEvent;
  readonly after: number;
}

/** True if the change may affect several nodes. */
function isMultiNode({ event: { parts } }: PendingChange): boolean {
  return parts.length > 1 || parts.some(({ numbered }) => numbered === true);
}

/**
 * Checks a history whose results carry their log index. It replays the operations in that order, and checks it against
 * real time: an operation that began after another had ended must be ordered after it.
 */
export function checkByIndex(events: readonly GroupHistoryEvent[], findings: Findings): void {
  const indexed = events.filter(({ index }) => index !== undefined);
  indexed.sort((a, b) => logOrderOf(a) - logOrderOf(b) || (a.end ?? a.begin) - (b.end ?? b.begin));
  findings.looked('linearizable', indexed.length);
  const pending = checkTimes(events, indexed, findings);
  new Replay(indexed, pending, findings).run();
}

/** Checks the log order against real time. Returns the unacknowledged changes. */
function checkTimes(
  events: readonly GroupHistoryEvent[],
  indexed: readonly GroupHistoryEvent[],
  findings: Findings,
): readonly PendingChange[] {
  const ended = indexed.filter(({ end }) => end !== null).sort((a, b) => (a.end as number) - (b.end as number));
  const pending: PendingChange[] = [];
  let next = 0;
  let latest: GroupHistoryEvent | null = null;
  for (const event of [...events].sort((a, b) => a.begin - b.begin)) {
    for (let one = ended[next]; one !== undefined && (one.end as number) < event.begin; one = ended[++next]) {
      if (latest === null || logOrderOf(one) > logOrderOf(latest)) latest = one;
    }
    const before = latest;
    if (event.index === undefined) {
      const after = before?.index ?? 0;
      if (event.type === 'groupChange' && event.outcome === 'unknown') pending.push({ event, after });
    } else if (before !== null && logOrderOf(event) < logOrderOf(before) && mustBeNew(event)) {
      findings.violated('linearizable', () => {
        return `${describeEvent(event)}, though it began after this had ended: ${describeEvent(before)}`;
      });
    }
  }
  return pending;
}

/** False for reads that may be stale. */
function mustBeNew(event: GroupHistoryEvent): boolean {
  return event.type === 'groupChange' || event.at === 'current';
}

/** Replays the operations on the model in log order, and compares the results. */
class Replay {
  readonly #placed: readonly GroupHistoryEvent[];
  readonly #findings: Findings;
  readonly #model = new GroupModel();
  /** The unacknowledged changes, by the nodes that they touch. */
  readonly #pending = new Map<string, Set<PendingChange>>();
  /** The last change of each node, and the predecessor of each change. */
  readonly #lastChange = new Map<string, GroupChangeEvent>();
  readonly #changeBefore = new Map<GroupChangeEvent, GroupChangeEvent>();
  readonly #unanswered: readonly PendingChange[];
  /** The nodes for which the replay has guessed which of several unacknowledged changes took effect. */
  readonly #guessed = new Set<string>();
  #triesLeft = 0;
  /** The operations at the current index so far, and the model's mark before them. No change can come between them. */
  #together: GroupHistoryEvent[] = [];
  #markBefore = 0;

  constructor(indexed: readonly GroupHistoryEvent[], pending: readonly PendingChange[], findings: Findings) {
    this.#placed = indexed;
    this.#findings = findings;
    this.#unanswered = pending;
    for (const one of pending) {
      for (const name of touched(one.event)) {
        this.#pending.set(name, (this.#pending.get(name) ?? new Set()).add(one));
      }
    }
  }

  run(): void {
    let before: GroupHistoryEvent | null = null;
    for (const [at, event] of this.#placed.entries()) {
      if (event.type === 'groupChange' && before?.type === 'groupChange' && before.index === event.index) {
        const other = before;
        this.#findings.violated('linearizable', () => `${describeEvent(event)}, as was ${describeEvent(other)}`);
      }
      if (before?.index !== event.index) {
        this.#model.settle();
        this.#together = [];
        this.#markBefore = this.#model.mark;
      }
      before = event;
      this.#together.push(event);
      if (!tryApply(this.#model, event) && !this.#explain(event) && !this.#isPossible(at)) this.#violated(event);
      if (event.type === 'groupChange' && event.outcome !== 'refused') this.#note(event);
    }
  }

  #note(event: GroupChangeEvent): void {
    const [name] = touched(event);
    if (name === undefined) return;
    const before = this.#lastChange.get(name);
    if (before !== undefined) this.#changeBefore.set(event, before);
    this.#lastChange.set(name, event);
  }

  /** Searches for unacknowledged changes that explain the operation's result by taking effect before it. */
  #explain(event: GroupHistoryEvent): boolean {
    if (this.#pending.size === 0) return false;
    this.#model.rollBack(this.#markBefore);
    const related = this.#related(event);
    const isExplainedWithin = (depth: number): boolean => {
      this.#triesLeft = TRIES_MAX;
      return this.#tryWith(event.index as number, related, new Set(), depth);
    };
    if (PASS_DEPTHS.some(isExplainedWithin)) {
      if (related.length > 1 || related.some(isMultiNode))
        for (const one of related) for (const name of touched(one.event)) this.#guessed.add(name);
      return true;
    }
    for (const one of this.#together.slice(0, -1)) tryApply(this.#model, one);
    return false;
  }

  #tryWith(index: number, related: readonly PendingChange[], used: ReadonlySet<PendingChange>, depth: number): boolean {
    if (used.size >= depth) return false;
    for (const one of related) {
      if (used.has(one) || one.after >= index) continue;
      this.#triesLeft -= 1;
      if (this.#triesLeft < 0) return false;
      const { mark } = this.#model;
      if (!tryApplyPending(this.#model, one.event)) continue;
      if (this.#takeTogether() || this.#tryWith(index, related, new Set([...used, one]), depth)) {
        for (const name of touched(one.event)) this.#pending.get(name)?.delete(one);
        return true;
      }
      this.#model.rollBack(mark);
    }
    return false;
  }

  #takeTogether(): boolean {
    const { mark } = this.#model;
    const isTaken = this.#together.every((event) => tryApply(this.#model, event));
    if (isTaken) this.#markBefore = mark;
    else this.#model.rollBack(mark);
    return isTaken;
  }

  /** The unacknowledged changes on which the result may depend, directly or transitively. */
  #related(event: GroupHistoryEvent): readonly PendingChange[] {
    const found = new Set<PendingChange>();
    const names = new Set(touched(event));
    for (const name of names) {
      const here = name === ALL_KEYS ? [...this.#pending.values()].flatMap((set) => [...set]) : this.#pending.get(name);
      for (const one of here ?? []) {
        found.add(one);
        for (const other of touched(one.event)) names.add(other);
      }
    }
    return [...found];
  }

  /**
   * If several unacknowledged changes explain a result, the replay picks one, and a part of a change may have been
   * overwritten unobserved. So a full search runs before such a history is rejected. If that is too large, the
   * operation counts as unchecked.
   */
  #isPossible(at: number): boolean {
    const event = this.#placed[at] as GroupHistoryEvent;
    if (!touched(event).some((name) => this.#guessed.has(name)) && !this.#related(event).some(isMultiNode))
      return false;
    if (at < SEARCHED_MAX) {
      const events = [...this.#placed.slice(0, at + 1), ...this.#unanswered.map((one) => one.event)];
      if (findOrder(events, { inOrderOfIndex: true }).kind === 'none') return false;
    }
    this.#findings.looked('linearizable', -1);
    this.#adopt(event);
    return true;
  }

  #violated(event: GroupHistoryEvent): void {
    const [name] = touched(event);
    this.#findings.violated('linearizable', () => {
      const before: GroupChangeEvent[] = [];
      let last = name === undefined ? undefined : this.#lastChange.get(name);
      for (; last !== undefined && before.length < LISTED_MAX; last = this.#changeBefore.get(last)) before.push(last);
      const history = before.map(describeEvent).join('; ');
      const earlier = before.length === 0 ? '' : `. These precede it in the log, latest first: ${history}`;
      return `${describeEvent(event)}, where ${expectedOf(this.#model, event)} was expected${earlier}`;
    });
    this.#adopt(event);
  }

  /** Continues from the observed result, so that one fault is reported once. */
  #adopt(event: GroupHistoryEvent): void {
    const { space } = event;
    const set = (path: string, value: string | undefined, version: number): void => {
      const name = nodeName(space, path);
      const there = this.#model.node(name) ?? { value: '', owner: null, session: 0, numbered: 0 };
      this.#model.put(name, version === 0 ? null : { ...there, value: value ?? there.value, version });
    };
    if (event.type === 'groupRead') {
      set(event.path, event.value, event.outcome === 'absent' ? 0 : (event.version ?? 1));
    } else {
      const written = event.parts.filter(({ path }) => path !== undefined);
      for (const [i, [path, version]] of (event.nodes ?? []).entries()) set(path, written[i]?.value, version);
    }
  }
}

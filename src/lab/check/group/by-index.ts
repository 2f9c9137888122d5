import type { Findings } from '../report.js';
import { describeEvent, expectedOf } from './describe.js';
import type { GroupChangeEvent, GroupHistoryEvent } from './events.js';
import { GroupModel, nodeName } from './model.js';
import { findOrder } from './search.js';
import { ALL_KEYS, placeOf, take, takeUnanswered, touched } from './step.js';

/** How many ways are tried in which changes without an answer could explain one that does not fit. */
const TRIES_MAX = 2_000;
/** The most operations for which all places of changes without an answer are tried. */
const SEARCHED_MAX = 2_000;
/** How many operations before a wrong one are told. */
const TOLD_MAX = 4;

/** A change without an answer: it may take effect at any index after `after`, or at none. */
interface Floating {
  readonly event: GroupChangeEvent;
  readonly after: number;
}

/** True if the change may have effects at several nodes. */
function isWhole({ event: { parts } }: Floating): boolean {
  return parts.length > 1 || parts.some(({ numbered }) => numbered === true);
}

/**
 * Checks a history whose answers carry their index in the log. It replays the operations in that order, and compares it
 * with real time: an operation that began after another one had ended stands behind it.
 */
export function checkByIndex(events: readonly GroupHistoryEvent[], findings: Findings): void {
  const placed = events.filter(({ index }) => index !== undefined);
  placed.sort((a, b) => placeOf(a) - placeOf(b) || (a.end ?? a.begin) - (b.end ?? b.begin));
  findings.looked('linearizable', placed.length);
  const floating = checkTimes(events, placed, findings);
  new Replay(placed, floating, findings).run();
}

/** Compares the order with real time. Returns the changes without an answer. */
function checkTimes(
  events: readonly GroupHistoryEvent[],
  placed: readonly GroupHistoryEvent[],
  findings: Findings,
): readonly Floating[] {
  const ended = placed.filter(({ end }) => end !== null).sort((a, b) => (a.end as number) - (b.end as number));
  const floating: Floating[] = [];
  let next = 0;
  let latest: GroupHistoryEvent | null = null;
  for (const event of [...events].sort((a, b) => a.begin - b.begin)) {
    for (let one = ended[next]; one !== undefined && (one.end as number) < event.begin; one = ended[++next]) {
      if (latest === null || placeOf(one) > placeOf(latest)) latest = one;
    }
    const before = latest;
    if (event.index === undefined) {
      const after = before?.index ?? 0;
      if (event.type === 'groupChange' && event.outcome === 'unknown') floating.push({ event, after });
    } else if (before !== null && placeOf(event) < placeOf(before) && mustBeNew(event)) {
      findings.violated('linearizable', () => {
        return `${describeEvent(event)}, though it began after this had ended: ${describeEvent(before)}`;
      });
    }
  }
  return floating;
}

/** False for reads that may be answered from an older state. */
function mustBeNew(event: GroupHistoryEvent): boolean {
  return event.type === 'groupChange' || event.at === 'current';
}

/** Carries out operations in their order, and compares the answers. */
class Replay {
  readonly #placed: readonly GroupHistoryEvent[];
  readonly #findings: Findings;
  readonly #model = new GroupModel();
  /** By the names that they touch. */
  readonly #floating = new Map<string, Set<Floating>>();
  /** By name, the last change of the node, and by change the one before it. */
  readonly #lastChange = new Map<string, GroupChangeEvent>();
  readonly #changeBefore = new Map<GroupChangeEvent, GroupChangeEvent>();
  readonly #unanswered: readonly Floating[];
  /** The names of nodes on which one of several changes without an answer was taken to have had an effect. */
  readonly #guessed = new Set<string>();
  #triesLeft = 0;
  /** The operations of the present index so far, and the model before them. No change can stand between them. */
  #together: GroupHistoryEvent[] = [];
  #markBefore = 0;

  constructor(placed: readonly GroupHistoryEvent[], floating: readonly Floating[], findings: Findings) {
    this.#placed = placed;
    this.#findings = findings;
    this.#unanswered = floating;
    for (const one of floating) {
      for (const name of touched(one.event)) {
        this.#floating.set(name, (this.#floating.get(name) ?? new Set()).add(one));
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
      if (!take(this.#model, event) && !this.#explain(event) && !this.#isPossible(at)) this.#violated(event);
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

  /** Looks for changes without an answer that took effect before the operation, and explain its answer. */
  #explain(event: GroupHistoryEvent): boolean {
    if (this.#floating.size === 0) return false;
    this.#triesLeft = TRIES_MAX;
    this.#model.takeBack(this.#markBefore);
    const related = this.#related(event);
    if (this.#tryWith(event.index as number, related, new Set())) {
      if (related.length > 1 || related.some(isWhole))
        for (const one of related) for (const name of touched(one.event)) this.#guessed.add(name);
      return true;
    }
    for (const one of this.#together.slice(0, -1)) take(this.#model, one);
    return false;
  }

  #tryWith(index: number, related: readonly Floating[], used: ReadonlySet<Floating>): boolean {
    for (const one of related) {
      if (used.has(one) || one.after >= index) continue;
      this.#triesLeft -= 1;
      if (this.#triesLeft < 0) return false;
      const { mark } = this.#model;
      if (!takeUnanswered(this.#model, one.event)) continue;
      if (this.#takeTogether() || this.#tryWith(index, related, new Set([...used, one]))) {
        for (const name of touched(one.event)) this.#floating.get(name)?.delete(one);
        return true;
      }
      this.#model.takeBack(mark);
    }
    return false;
  }

  #takeTogether(): boolean {
    const { mark } = this.#model;
    const isTaken = this.#together.every((event) => take(this.#model, event));
    if (isTaken) this.#markBefore = mark;
    else this.#model.takeBack(mark);
    return isTaken;
  }

  /** The changes without an answer on which the answer may depend, also by way of each other. */
  #related(event: GroupHistoryEvent): readonly Floating[] {
    const found = new Set<Floating>();
    const names = new Set(touched(event));
    for (const name of names) {
      const here =
        name === ALL_KEYS ? [...this.#floating.values()].flatMap((set) => [...set]) : this.#floating.get(name);
      for (const one of here ?? []) {
        found.add(one);
        for (const other of touched(one.event)) names.add(other);
      }
    }
    return [...found];
  }

  /**
   * Where several changes without an answer would explain what was seen, this replay takes one of them. One part of a
   * change may have been replaced before anybody saw it. So all ways are tried before such a history is called
   * wrong. If they are too many, the operation counts as one that was not looked at.
   */
  #isPossible(at: number): boolean {
    const event = this.#placed[at] as GroupHistoryEvent;
    if (!touched(event).some((name) => this.#guessed.has(name)) && !this.#related(event).some(isWhole)) return false;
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
      for (; last !== undefined && before.length < TOLD_MAX; last = this.#changeBefore.get(last)) before.push(last);
      const history = before.map(describeEvent).join('; ');
      const earlier = before.length === 0 ? '' : `. By the log these came before it, the last one first: ${history}`;
      return `${describeEvent(event)}, where ${expectedOf(this.#model, event)} was expected${earlier}`;
    });
    this.#adopt(event);
  }

  /** Goes on from what was answered, so that one fault is told once. */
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

import { plural } from '../../src/base/printable.js';
import { type Caption, captionsOf, isIdle, isIdleSync, partitionsOf, resultsOf } from './captions.js';
import type { Recording, RunEvent, Scene, Step } from './recording.js';

/** A longer run of one command is folded, except for its ends. */
const UNFOLDED_MAX = 12;
const ENDS = 3;

const ADDED: Caption = { tone: 'conflict', text: 'added by the schedule' };

/** One horizontal strip of the diagram, with captions on the left and at most one mark on the right. */
export interface Row {
  readonly kind: 'comment' | 'command' | 'detail' | 'fold';
  /** The steps that the row belongs to. Only a fold has several. */
  readonly steps: readonly Step[];
  readonly captions: readonly Caption[];
  readonly event: RunEvent | null;
  /** The scene from this row's mark on. */
  readonly scene: Scene;
}

/** Lays out the steps. With a requested range of lines, nothing is folded. */
export function rowsOf({ opening, range }: Recording, steps: readonly Step[]): readonly Row[] {
  const rows: Row[] = [];
  let before = opening;
  const add = (step: Step): void => {
    rows.push(...rowsOfStep(step, before, rows.length === 0));
    before = step.scene;
  };
  for (const run of runsOf(steps)) {
    if (range !== null || run.length <= UNFOLDED_MAX) {
      run.forEach(add);
      continue;
    }
    run.slice(0, ENDS).forEach(add);
    const folded = run.slice(ENDS, -ENDS);
    const { command, line, scene } = folded.at(-1) as Step;
    const text = `… ${plural(folded.length, `more ${command} command`)}, to line ${line}`;
    const captions = [{ tone: 'comment', text } as const, ...partitionsOf(before, scene)];
    rows.push({ kind: 'fold', steps: folded, captions, event: null, scene });
    before = scene;
    run.slice(-ENDS).forEach(add);
  }
  return rows;
}

/** Splits the steps into runs of one command. A step with a result of its own forms a separate run. */
function runsOf(steps: readonly Step[]): readonly (readonly Step[])[] {
  const runs: Step[][] = [];
  for (const step of steps) {
    const run = runs.at(-1);
    const last = run?.at(-1);
    if (last?.command === step.command && step.comments.length === 0 && isRoutine(last) && isRoutine(step))
      run?.push(step);
    else runs.push([step]);
  }
  return runs;
}

function isRoutine({ output, remarks, error, unmet, anomalies, events, earlier, isAdded }: Step): boolean {
  const isAccepted = (event: RunEvent | null): boolean =>
    event?.kind === 'request' && (event.reply.kind === 'accepted' || event.reply.kind === 'committed');
  return (
    !isAdded &&
    output.length + remarks.length + unmet.length + anomalies.length + earlier.length === 0 &&
    error === null &&
    events.every(isAccepted)
  );
}

function rowsOfStep(step: Step, before: Scene, isFirst: boolean): readonly Row[] {
  const all = step.events.filter((event) => event !== null).filter((event) => !isIdleSync(event));
  const events = inCausalOrder(all.filter((event) => event.kind !== 'exchange' || !isIdle(event)));
  const idle = all.flatMap((event) => (event.kind === 'exchange' && isIdle(event) ? event.peers : [])).length;
  const rows: Row[] = [];
  // Leadership changes at the row of its event, and everything else at the row of the command.
  let scene = before;
  const add = (kind: Row['kind'], captions: readonly Caption[], event: RunEvent | null): void => {
    if (event?.kind === 'elected' || event?.kind === 'deposed') {
      const others = scene.leaders.filter((id) => id !== event.replica);
      scene = { ...scene, leaders: event.kind === 'elected' ? [...others, event.replica] : others };
    }
    rows.push({ kind, steps: [step], captions, event, scene });
  };
  for (const event of inCausalOrder(step.earlier.filter((it) => !isIdleSync(it))))
    add('detail', captionsOf(event), event);
  const comments = step.comments.map((text): Caption => ({ tone: 'comment', text }));
  if (comments.length > 0) add('comment', comments, null);
  scene = { ...step.scene, leaders: scene.leaders };
  const command = [
    { tone: 'command', text: step.text } as const,
    ...(step.isAdded ? [ADDED] : []),
    ...partitionsOf(isFirst ? null : before, step.scene),
  ];
  const own = events[0]?.kind === 'request' && !events[0].isResent ? (events.shift() as RunEvent) : null;
  add('command', own === null ? command : [...command, ...captionsOf(own)], own);
  for (const event of events) add('detail', captionsOf(event), event);
  const last = rows.pop() as Row;
  return [...rows, { ...last, captions: [...last.captions, ...resultsOf(step, idle)], scene: step.scene }];
}

/** Members are polled together, so the successor of a leader that transferred its role may be noticed first. */
function inCausalOrder(observed: readonly RunEvent[]): RunEvent[] {
  const events = [...observed];
  for (const [i, event] of observed.entries()) {
    const next = observed[i + 1];
    const isReversed = event.kind === 'elected' && event.isTransfer && next?.kind === 'deposed';
    if (isReversed && next.replica !== event.replica) events.splice(i, 2, next, event);
  }
  return events;
}

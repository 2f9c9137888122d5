import { BaristaError } from '../../src/base/errors.js';
import { VersionVector } from '../../src/kv/core/model/version-vector.js';
import { Expectations } from '../output/expectations.js';
import { drawDiagram } from '../picture/diagram.js';
import { rangeAround } from '../picture/drawing.js';
import { htmlOf } from '../picture/html.js';
import { Recorder } from '../picture/recorder.js';
import { Stage } from '../picture/stage.js';
import { clipped } from '../picture/text.js';
import { type Failure, judge, mistakeAt } from '../testing/judge.js';
import { DIFF_LINES_MAX } from '../testing/limits.js';
import { nothingPlayed } from '../testing/play.js';
import type { TestScript } from '../testing/test-script.js';
import { type Answered, type Breach, formatAnswer } from './dialogue.js';
import type { Observed } from './search.js';

const COMMAND_CHARS = 24;

/** Describes a breach: its rules, the script up to there with the printed values, and the reasons. */
export function describeBreach({ commands, answered }: Observed, { rules, line, reasons }: Breach): Failure {
  const rows = commands
    .filter((command) => command.line <= line)
    .map((command, i) => {
      const printed = answered[i]?.answers.map(formatAnswer).join(' ') ?? '';
      const shown = printed === '' && command.name === 'printStore' && i < answered.length ? '(nothing)' : printed;
      const mark = command.line === line ? '>' : ' ';
      return `${mark}${`${command.line}`.padStart(4)}  ${clipped(command.text).padEnd(COMMAND_CHARS)} ${clipped(shown)}`.trimEnd();
    });
  // A generated script that could not be shrunk is still shown whole.
  const shown = rows.length > 4 * DIFF_LINES_MAX ? ['…', ...rows.slice(-DIFF_LINES_MAX)] : rows;
  return mistakeAt(line, `violates ${rules.join(' or ')}`, [
    ...shown,
    ...reasons.slice(0, DIFF_LINES_MAX).map(clippedReason),
  ]);
}

function clippedReason(reason: string): string {
  return reason.length > 1_000 ? `${reason.slice(0, 1_000)}…` : reason;
}

/** Compares the results with the script's `expect` lines and its `.out` file. */
export function judgeExpectations(script: TestScript, answered: readonly Answered[]): readonly Failure[] {
  const played = nothingPlayed();
  const expectations = new Expectations(() => undefined);
  expectations.onChecked = (checked) => void (checked.unmet === null || played.failed.push(checked));
  for (const { line, answers, expects } of answered) {
    expectations.begin(line);
    for (const text of answers.map(formatAnswer)) {
      expectations.printed(text);
      played.output.push(text);
      played.printedBy.push(line);
    }
    for (const expectation of expects) expectations.expect(expectation);
  }
  expectations.end();
  // The script has run to its end, or to `done`. An .err file lists Barista's own errors.
  played.lastLine =
    script.lines.find((it) => it.kind === 'text' && /^\s*done\b/.test(it.text))?.number ?? script.lines.length;
  return judge({ ...script, err: null }, played);
}

/** Returns a page with the picture of an observed run. It opens at the first failure. */
export async function drawObserved(
  title: string,
  { commands, answered }: Observed,
  failures: readonly { readonly line: number; readonly reasons: readonly string[] }[],
): Promise<string> {
  const first = failures[0]?.line ?? 0;
  const cluster = { clock: 'logical', antiEntropyMs: null } as const;
  const recorder = new Recorder({
    title,
    options: [],
    range: rangeAround(first, commands.length),
    readsContents: false,
    cluster,
  });
  const stage = new Stage();
  for (const [i, { line, text, name, args }] of commands.entries()) {
    const parsed = recorder.parse(line, text);
    if (parsed !== null) recorder.begin(parsed);
    stage.apply(name, args);
    const answers = answered[i]?.answers;
    const [replica, other] = stage.serversOf(args[0] ?? '');
    // The server of a client with several links is unknown.
    if ((name === 'put' || name === 'get') && answers !== undefined && replica !== undefined && other === undefined) {
      const reply =
        answers[0]?.value === 'ERR_DEP'
          ? ({ kind: 'failed', code: 'ERR_DEP' } as const)
          : ({ kind: 'served' } as const);
      const request = { replica, isWrite: name === 'put', isResent: false, reply, needs: new VersionVector() };
      recorder.observer.running.step?.events.push({ kind: 'request', ...request });
    }
    for (const answer of answers ?? []) recorder.printed(formatAnswer(answer));
    // An unmet expectation has a line between this command and the next.
    const next = commands[i + 1]?.line ?? Number.POSITIVE_INFINITY;
    for (const { reasons } of failures.filter((it) => it.line >= line && it.line < next))
      recorder.failed(line, new BaristaError('ERR_EXPECT', text, { advice: reasons.join('\n') }));
    await recorder.catchUp();
    // The recorder cannot read another store's replicas, and would show them as unresponsive.
    recorder.observer.running.step?.contents.clear();
  }
  await recorder.finish();
  return htmlOf(drawDiagram(recorder.recording()), first);
}

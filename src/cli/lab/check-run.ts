import { createReadStream } from 'node:fs';
import type { Readable } from 'node:stream';
import { checkedProcedures } from '../../../master/worlds/checked-procedures.js';
import { BaristaError } from '../../base/errors.js';
import { fileError } from '../../base/file-error.js';
import { formatCount, printable } from '../../base/printable.js';
import { ScriptBytes } from '../../formats/script-bytes.js';
import { HistoryChecker, type Verdict } from '../../lab/check/check.js';
import { HistoryReader } from '../../lab/check/json-lines.js';
import type { Merges } from '../../lab/check/merge.js';
import { describeScriptReport } from '../../lab/check/script-report.js';
import { mergesOf } from '../../lab/sim/merging.js';
import { describeFailure } from '../failure.js';
import { withNearestFile } from '../nearest-file.js';
import { printableLines } from '../printable-lines.js';
import type { CheckRequest } from './check-command.js';
import { formatExcused } from './sim-format.js';

const SOUND = 0;
const VIOLATED = 1;
const UNJUDGED = 1;
const UNREADABLE = 2;

/** The maximum line length, in bytes. One line may contain a replica's whole store. */
const LINE_BYTES_MAX = 256 * 1024 * 1024;

/** Checks a recorded history and prints the findings. Returns the exit status. */
export async function runCheck({ path, procedureFiles }: CheckRequest): Promise<number> {
  let report: Verdict;
  try {
    const { procedures } = await checkedProcedures(procedureFiles);
    report = await checkStream(path === '-' ? process.stdin : createReadStream(path), mergesOf(procedures));
  } catch (thrown) {
    process.stderr.write(describeFailure('barista: ', withNearestFile(fileError('ERR_HISTORY', thrown, 'read', path))));
    return UNREADABLE;
  }
  await show(`${formatReport(report).join('\n')}\n`);
  const [client, ...others] = report.withoutSession;
  if (client !== undefined) {
    const who = `client ${client}${others.length === 0 ? '' : ` and ${formatCount(others.length)} more`}`;
    const line = JSON.stringify({ type: 'session', client, guarantees: ['read-your-writes'] });
    process.stderr.write(
      printable(`barista: the history does not declare the session guarantees of ${who}, so they were not checked`),
    );
    process.stderr.write(`
  Declare them before the client's first operation, for example ${line}
`);
  }
  if (!report.ok) return VIOLATED;
  if (report.script === undefined ? report.checks.some(({ looked }) => looked > 0) : report.script.served > 0)
    return SOUND;
  process.stderr.write('barista: nothing was judged: no check found anything to examine in this history\n');
  return UNJUDGED;
}

async function checkStream(stream: Readable, merges: Merges): Promise<Verdict> {
  const reader = new HistoryReader();
  let checker: HistoryChecker | null = null;
  for await (const line of new ScriptBytes(stream, LINE_BYTES_MAX)) {
    if (line.kind === 'refused') {
      const { message } = line.error;
      const advice = `${line.error.advice} The format is in docs/internals/formats/recorded-history.md.`;
      const what = `the history cannot be read: line ${line.number}: ${message}`;
      throw new BaristaError('ERR_HISTORY', what, { cause: line.error, advice });
    }
    const event = reader.take(line.text);
    if (reader.header !== null) checker ??= new HistoryChecker(reader.header, merges);
    if (event !== null) checker?.take(event);
  }
  return (checker ?? new HistoryChecker(reader.end(), merges)).report();
}

/** Formats the report as `barista check --help` documents it. */
function formatReport({ reads, writes, states, checks, violations, script }: Verdict): readonly string[] {
  const width = Math.max(...checks.map(({ check }) => check.length));
  const row = (check: string, looked: string, found: string): string =>
    `${check.padEnd(width)}  ${looked.padStart(12)}  ${found.padStart(10)}`;
  return [
    ...violations.map(({ check, message }) => printable(`violation ${check}: ${message}`)),
    ...(script === undefined ? [] : describeScriptReport(script).map((line) => printable(line))),
    `history ${formatCount(reads)} reads, ${formatCount(writes)} writes, ${formatCount(states)} states`,
    row('check', 'looked at', 'violations'),
    ...checks.map(
      ({ check, looked, violations: found, excused }) =>
        row(check, formatCount(looked), formatCount(found)) + formatExcused(excused),
    ),
  ];
}

/** Prints text, and resolves when it is flushed. Write errors are ignored, since the exit status carries the result. */
function show(text: string): Promise<void> {
  process.stdout.on('error', () => {});
  return new Promise((resolve) => process.stdout.write(printableLines(text), () => resolve()));
}

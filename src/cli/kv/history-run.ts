import { printable, quoted } from '../../base/printable.js';
import { formatUtc } from '../../base/utc.js';
import type { Client, KeptHistory, UndoneKey, UndoOptions } from '../../client/library.js';
import { confirm } from '../confirm.js';
import { showLines } from '../standard-streams.js';
import { TerminalLine } from '../terminal-line.js';
import type { ClientRequest, JsonFlags } from './client-request.js';
import { callMs, libraryClient } from './library-client.js';
import { millisecondsAt } from './past-time.js';

interface KeepFlags extends JsonFlags {
  readonly prefix: string;
  readonly keep?: number;
}

interface UndoFlags extends JsonFlags {
  readonly prefix: string;
  readonly since: string;
  readonly until?: string;
  readonly user?: string;
  readonly dryRun?: true;
  readonly yes?: true;
}

const UNITS = [
  ['d', 86_400_000],
  ['h', 3_600_000],
  ['m', 60_000],
  ['s', 1_000],
] as const;

export async function handleKeep(
  request: ClientRequest,
  _key: undefined,
  { prefix, keep, json }: KeepFlags,
): Promise<number> {
  await using client = await libraryClient(request);
  const kept = await client.keepHistory(prefix, keep, { timeoutMs: callMs(request) });
  await showLines(kept.map((it) => (json ? JSON.stringify(it) : formatKept(it))));
  if (kept.length === 0) say(`No history is kept under ${quoted(prefix)}.`);
  return 0;
}

function formatKept({ prefix, keepMs, sinceMs }: KeptHistory): string {
  const [unit, ms] = UNITS.find(([, it]) => keepMs % it === 0) ?? ['ms', 1];
  return `${printable(JSON.stringify(prefix))} is kept for ${keepMs / ms}${unit}, since ${formatUtc(Math.ceil(sinceMs / 1_000) * 1_000)}`;
}

export async function handleUndo(request: ClientRequest, flags: UndoFlags): Promise<number> {
  const { prefix, since, until, user, dryRun: isDryRun = false, yes: isConfirmed, json } = flags;
  let options: UndoOptions = {
    prefix,
    since: millisecondsAt(since),
    ...(until !== undefined && { until: millisecondsAt(until) }),
    ...(user !== undefined && { user }),
    timeoutMs: callMs(request),
  };
  await using client = await libraryClient(request);
  if (!isDryRun && !isConfirmed) {
    // The writes that are made while the user reads the list are not in it.
    options = { until: Math.max(Date.now(), Number(options.since)), ...options };
    const planned = await undoWithProgress(client, { ...options, dryRun: true });
    for (const key of planned) say(formatOutcome(key));
    const count = planned.filter(isChanged).length;
    if (count > 0 && !(await confirm(`Keys to change: ${count} of ${planned.length}. Undo?`))) {
      say('Nothing was changed. To undo without this question, add --yes.');
      return 1;
    }
    options = { ...options, dryRun: count === 0 };
  }

  const done: UndoneKey[] = [];
  try {
    await undoWithProgress(client, { dryRun: isDryRun, ...options }, done);
  } finally {
    // After an error, these keys are undone all the same.
    await showLines(done.map((key) => (json ? JSON.stringify(key) : formatOutcome(key))));
  }
  say(`Keys ${isDryRun ? 'to change' : 'changed'}: ${done.filter(isChanged).length} of ${done.length}`);
  return 0;
}

/** Adds the keys of each page to `done`. */
async function undoWithProgress(client: Client, options: UndoOptions, done: UndoneKey[] = []) {
  const line = new TerminalLine(process.stderr);
  const onProgress = (keys: readonly UndoneKey[]): void => {
    for (const key of keys) done.push(key);
    line.show(() => `Keys ${options.dryRun === true ? 'found' : 'handled'}: ${done.length}`);
  };
  try {
    return await client.undo({ ...options, onProgress });
  } finally {
    line.clear();
  }
}

function isChanged({ outcome }: UndoneKey): boolean {
  return outcome === 'undone' || outcome === 'partly-undone';
}

function formatOutcome({ key, outcome }: UndoneKey): string {
  return `${outcome} ${printable(key)}`;
}

function say(line: string): void {
  process.stderr.write(`${line}\n`);
}

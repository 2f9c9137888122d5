import { once } from 'node:events';
import { createInterface } from 'node:readline';
import type { Readable } from 'node:stream';
import { stripVTControlCharacters } from 'node:util';
import type { Dialogue } from '../../../master/program/dialogue.js';
import { DIFF_LINE_CHARS_MAX, LOG_LINES_MAX } from '../../../master/testing/limits.js';
import { formatCount } from '../../base/printable.js';
import { GRACE_MS, Job } from '../group/job.js';

/** The bytes that one run may print on standard output. */
const OUTPUT_BYTES_MAX = 16 * 1024 * 1024;
/** After its last result, a program has this long to end its servers and exit. */
const EXIT_MS = 1_000;

/**
 * Runs a shell command with a dialogue's input, and passes on its output. Resolves once all of its processes have ended,
 * since masters often leave their servers behind, and the next run needs their ports. Returns remarks on a missing result.
 */
export async function runProgram(
  command: string,
  dialogue: Dialogue,
  timeLimitMs: number,
  stop: AbortSignal,
): Promise<readonly string[]> {
  stop.throwIfAborted();
  let endAt = performance.now() + timeLimitMs;
  let why = `It was stopped after ${formatCount(timeLimitMs)} ms. If it is merely slow, raise --time-limit.`;
  const job = new Job(
    command,
    {},
    () => endAt + GRACE_MS - performance.now(),
    () => undefined,
    'pipe',
  );
  /** Ends the program within `ms`, unless it is being ended already. */
  const end = (ms: number, reason = why): void => {
    if (job.isOverdue || endAt <= performance.now() + ms) return;
    endAt = performance.now() + ms;
    why = reason;
  };
  const interrupt = (): void => end(0);
  stop.addEventListener('abort', interrupt);

  const { stdin, stdout, stderr } = job.pipes;
  // A program need not read all of its input.
  stdin.on('error', () => undefined).end(dialogue.input);
  const tails = { output: tailOf(stdout), error: tailOf(stderr) };
  let bytes = 0;
  stdout.on('data', ({ length }: Buffer) => {
    bytes += length;
    if (bytes <= OUTPUT_BYTES_MAX) return;
    end(0, `It was stopped after ${formatCount(OUTPUT_BYTES_MAX)} bytes of output.`);
    stdout.destroy();
  });
  createInterface(stdout).on('line', (line) => {
    dialogue.take(line);
    if (dialogue.isOver) end(EXIT_MS);
  });
  void job.shellEnded.then((status) => {
    end(0, `It ended with ${status}.`);
    job.stop();
  });

  await job.ended;
  // The last output may still be in the pipe. A process that has escaped the job may also keep that open.
  if (!stdout.closed) await once(stdout, 'close', { signal: AbortSignal.timeout(EXIT_MS) }).catch(() => undefined);
  for (const pipe of [stdin, stdout, stderr]) pipe.destroy();
  stop.removeEventListener('abort', interrupt);
  stop.throwIfAborted();
  return [why, ...Object.entries(tails).flatMap(([name, tail]) => quoteTail(name, tail()))];
}

/** Keeps the end of what a stream has, and returns the function that reads it. */
function tailOf(stream: Readable): () => string {
  let tail = Buffer.alloc(0);
  stream.on('data', (chunk: Buffer) => {
    tail = Buffer.concat([tail, chunk]).subarray(-LOG_LINES_MAX * DIFF_LINE_CHARS_MAX);
  });
  return () => stripVTControlCharacters(`${tail}`).trimEnd();
}

function quoteTail(name: string, text: string): readonly string[] {
  if (text === '') return [];
  const lines = text.split(/\r?\n/).slice(-LOG_LINES_MAX);
  return [`The end of its standard ${name}:`, ...lines.map((line) => `  ${line.slice(0, DIFF_LINE_CHARS_MAX)}`)];
}

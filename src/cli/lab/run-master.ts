import { open } from 'node:fs/promises';
import { openCluster } from '../../../master/open-cluster.js';
import type { Picture } from '../../../master/picture/picture.js';
import { type NewRunner, newRunner, runScript } from '../../../master/runner.js';
import { BaristaError, toBaristaError } from '../../base/errors.js';
import { fileError } from '../../base/file-error.js';
import { printable } from '../../base/printable.js';
import { ScriptBytes } from '../../formats/script-bytes.js';
import type { Plan } from '../../lab/sim/plan.js';
import { describeFailure, PIPE_CLOSED_STATUS } from '../failure.js';
import { resultsBeside } from '../file-argument.js';
import { advisedAt } from '../kv/command-advice.js';
import { ResultStream } from '../result-stream.js';
import { GracefulShutdown } from '../server/graceful-shutdown.js';
import { checkerFor, recordingCheckerFor } from './checker-for.js';
import type { MasterRequest, ScriptOrigin } from './master-request.js';

/** Runs a script or a prompt against a temporary cluster, and exits the process. */
export async function runMaster(request: MasterRequest): Promise<void> {
  // Open the script first, since an unreadable one counts as an invalid option.
  const chunks = request.script.kind === 'file' ? await openScript(request.script.path) : process.stdin;

  const picture = await openPicture(request);

  const output = new ResultStream(resultsBeside(request.picture?.path, request.historyFile));
  const printError = (text: string): void => {
    if (shutdown.begun) return;
    // A terminal interleaves both streams, so flush to keep their order.
    output.flush();
    process.stderr.write(text);
  };
  const { world, cluster: options, historyFile } = request;
  const checking = historyFile === undefined ? checkerFor : (plan: Plan) => recordingCheckerFor(plan, historyFile);
  const opening = openCluster(
    world,
    { ...options, checkerFor: checking },
    {
      report: (error) => printError(describeFailure('barista: ', error)),
      warn: (message) => printError(`barista: ${message}\n`),
    },
    picture?.tap,
  );
  // Null until the script starts, and after the picture is saved.
  let unsaved: Picture | null = null;
  const savePicture = (): void => {
    const due = unsaved;
    unsaved = null;
    due?.save();
  };
  const shutdown: GracefulShutdown = new GracefulShutdown(async () => {
    try {
      // An interrupted run is drawn as far as it got.
      savePicture();
    } catch (thrown) {
      process.stderr.write(describeFailure('barista: ', toBaristaError(thrown)));
    }
    await Promise.allSettled([output.end(), opening.then((cluster) => cluster.close())]);
  });
  shutdown.onSignals();
  shutdown.onUncaught((thrown) => printError(describeCrash(thrown)));
  process.stdout.on('error', () => void shutdown.exit(PIPE_CLOSED_STATUS));
  // The results still matter if standard error is closed.
  process.stderr.on('error', () => {});

  try {
    const cluster = await opening;
    unsaved = picture;
    let status = 0;
    if (request.script.kind === 'terminal' && process.stdin.isTTY) {
      await prompt(cluster, output, printError, picture?.newRunner);
    } else {
      const report = (line: number, error: BaristaError): void =>
        printError(describeFailure(`${locationOf(request.script, line)}: `, advisedAt('master', error)));
      const remark = (line: number, text: string): void => printError(`${locationOf(request.script, line)}: ${text}\n`);
      const runner = (picture?.newRunner ?? newRunner)(cluster, output, report, remark);
      status = await runScript(new ScriptBytes(readable(chunks)), runner, output);
    }
    await picture?.finish();
    savePicture();
    await shutdown.exit(status);
  } catch (thrown) {
    const expected = thrown instanceof BaristaError;
    printError(expected ? describeFailure('barista: ', thrown) : describeCrash(thrown));
    await shutdown.exit(expected && thrown.code === 'ERR_OPTION' ? 2 : 1);
  }
}

async function openPicture({ picture, script, cluster }: MasterRequest): Promise<Picture | null> {
  if (picture === undefined) return null;
  const { Picture } = await import('../../../master/picture/picture.js');
  return new Picture(picture, script.kind === 'file' ? script.path : null, cluster);
}

async function prompt(
  cluster: Awaited<ReturnType<typeof openCluster>>,
  output: ResultStream,
  printError: (text: string) => void,
  newRunner: NewRunner | undefined,
): Promise<void> {
  const [{ runPrompt }, { History, historyFile }] = await Promise.all([
    import('../../../master/prompt.js'),
    import('./history.js'),
  ]);
  const history = new History(historyFile(process.env));
  // The results may go to a file while the user types.
  const screen = process.stdout.isTTY ? process.stdout : process.stderr;
  await runPrompt({
    cluster,
    input: process.stdin,
    screen,
    terminal: screen.isTTY,
    output,
    report: (error) => printError(describeFailure('', advisedAt('master', error))),
    remark: (text) => printError(`${text}\n`),
    newRunner,
    history: history.lines,
    remember: (line) => history.add(line),
  });
}

async function openScript(path: string): Promise<AsyncIterable<Uint8Array>> {
  try {
    const file = await open(path);
    if ((await file.stat()).isDirectory()) throw fileError('ERR_OPTION', null, 'read the script', path, 'EISDIR');
    return file.createReadStream();
  } catch (thrown) {
    throw fileError('ERR_OPTION', thrown, 'read the script', path);
  }
}

/** Yields the chunks, and converts a failure to read them to a BaristaError. */
async function* readable(chunks: AsyncIterable<Uint8Array>): AsyncGenerator<Uint8Array> {
  try {
    yield* chunks;
  } catch (thrown) {
    throw fileError('ERR_OPTION', thrown, 'read the rest of', 'the script');
  }
}

function locationOf(script: ScriptOrigin, line: number): string {
  return script.kind === 'file' ? `${printable(script.path)}:${line}` : `line ${line}`;
}

function describeCrash(thrown: unknown): string {
  const stack = thrown instanceof Error ? `${thrown.stack ?? ''}\n` : '';
  return describeFailure('barista: ', toBaristaError(thrown)) + stack;
}

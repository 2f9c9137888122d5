import { statSync } from 'node:fs';
import { open } from 'node:fs/promises';
import { dirname } from 'node:path';
import type { Cluster, ClusterOptions } from '../../../master/cluster/cluster.js';
import { openCluster } from '../../../master/cluster/open-cluster.js';
import { UNOBSERVED } from '../../../master/instrument.js';
import type { Picture } from '../../../master/picture/picture.js';
import { type NewRunner, type Report, runScript } from '../../../master/runner.js';
import { BaristaError, toBaristaError } from '../../base/errors.js';
import { fileError } from '../../base/file-error.js';
import { printable } from '../../base/printable.js';
import { ScriptBytes } from '../../formats/script-bytes.js';
import { describeCrash, describeFailure } from '../failure.js';
import { resultsBeside } from '../file-argument.js';
import { advisedAt } from '../kv/command-advice.js';
import { openResults, type ResultStream } from '../result-stream.js';
import { GracefulShutdown } from '../server/graceful-shutdown.js';
import { checkerFor } from './checker-for.js';
import type { MasterRequest, ScriptOrigin } from './master-request.js';
import { type Header, readAhead, readHeader } from './script-header.js';
import { checkSettings, type RunSettings, settingsOf } from './script-options.js';
import type { ScriptRecord } from './script-record.js';

/** Runs a script or a prompt against a temporary cluster, and exits the process. */
export async function runMaster(request: MasterRequest): Promise<void> {
  const { script, historyFile } = request;
  // Open the script first, since an unreadable one counts as an invalid option.
  const chunks = script.kind === 'file' ? await openScript(script.path) : process.stdin;

  const output = openResults(resultsBeside(request.picture?.path, historyFile), (status) => void shutdown.exit(status));
  const printError = (text: string): void => {
    if (shutdown.begun) return;
    // A terminal interleaves both streams, so flush to keep their order.
    output.flush();
    process.stderr.write(text);
  };
  const report = (line: number, error: BaristaError): void =>
    printError(describeFailure(`${locationOf(script, line)}: `, advisedAt('master', error)));
  let opening: Promise<Cluster> | null = null;
  // Empty until the script starts, and after its files are saved.
  const unsaved: (Picture | ScriptRecord | null)[] = [];
  const saveFiles = (): void => {
    while (unsaved.length > 0) unsaved.shift()?.save();
  };
  const shutdown: GracefulShutdown = new GracefulShutdown(async () => {
    try {
      // An interrupted run is drawn and recorded as far as it got.
      saveFiles();
    } catch (thrown) {
      process.stderr.write(describeFailure('barista: ', toBaristaError(thrown)));
    }
    await Promise.allSettled([output.end(), opening?.then((cluster) => cluster.close())]);
  });
  shutdown.onSignals();
  shutdown.onUncaught((thrown) => printError(describeCrash(thrown)));
  // The results still matter if standard error is closed.
  process.stderr.on('error', () => {});

  const run = async (): Promise<number> => {
    const isTyped = script.kind === 'terminal' && process.stdin.isTTY && request.check !== true;
    const folder = script.kind === 'file' ? dirname(script.path) : '.';
    const header = isTyped ? null : await readHeader(new ScriptBytes(readable(chunks)), folder);
    const ahead = header && (await readAhead(header.body, script.kind === 'file' && statSync(script.path).isFile()));
    if (ahead?.excess != null) {
      report(ahead.excess.line, ahead.excess.error);
      return 1;
    }

    const { options = [], errors = [] } = header ?? {};
    for (const { line, error } of errors) report(line, error);
    const settings = options.length === 0 ? request : settingsOf([...options, ...request.given], request.cluster);
    checkSettings(settings);
    if (header !== null && ahead !== null && request.check === true)
      return check({ ...header, body: ahead.body }, settings, report);
    if (errors.length > 0) return 2;

    const picture = await openPicture(request, settings.cluster, options);
    const record = await openRecord(request, settings.cluster, printError);
    const { tap, newRunner } = record?.around(picture ?? UNOBSERVED) ?? picture ?? UNOBSERVED;
    const checker = record?.checkerFor ?? checkerFor;
    opening = openCluster(
      settings.world,
      { ...settings.cluster, checkerFor: picture?.tracing(checker) ?? checker },
      {
        report: (error) => printError(describeFailure('barista: ', error)),
        warn: (message) => printError(`barista: ${message}\n`),
      },
      tap,
    );
    const cluster = await opening;
    unsaved.push(picture, record);
    let status = 0;
    if (ahead === null) {
      await prompt(cluster, output, printError, newRunner);
    } else {
      const remark = (line: number, text: string): void => printError(`${locationOf(script, line)}: ${text}\n`);
      status = await runScript(ahead.body, newRunner(cluster, output, report, remark), output);
    }
    await picture?.finish();
    if (record !== null && request.anomalies) status = Math.max(status, await record.report(picture));
    saveFiles();
    // The status must not say that all went well before the last result is written.
    await output.end();
    return status;
  };
  try {
    await shutdown.exit(await run());
  } catch (thrown) {
    const expected = thrown instanceof BaristaError;
    printError(expected ? describeFailure('barista: ', thrown) : describeCrash(thrown));
    await shutdown.exit(expected && thrown.code === 'ERR_OPTION' ? 2 : 1);
  }
}

/** Reports the mistakes of a script. Returns the exit status that they would cause. */
async function check({ body, errors }: Header, { world, cluster }: RunSettings, report: Report): Promise<number> {
  const { checkScript, NO_COMMAND } = await import('../../../master/check-script.js');
  let status = errors.length > 0 ? 2 : 0;
  const commands = await checkScript(body, world, cluster, (line, error) => {
    status = Math.max(status, error.code === 'ERR_UNKNOWN_COMMAND' ? 2 : 1);
    report(line, error);
  });
  if (status > 0 || commands > 0) return status;
  process.stderr.write(`barista: ${NO_COMMAND}\n`);
  return 1;
}

async function openPicture(
  { picture, script }: MasterRequest,
  cluster: ClusterOptions,
  options: readonly string[],
): Promise<Picture | null> {
  if (picture === undefined) return null;
  const { Picture } = await import('../../../master/picture/picture.js');
  return new Picture(picture, script.kind === 'file' ? script.path : null, cluster, options);
}

async function openRecord(
  request: MasterRequest,
  cluster: ClusterOptions,
  printError: (text: string) => void,
): Promise<ScriptRecord | null> {
  if (request.historyFile === undefined && request.anomalies === undefined) return null;
  const { ScriptRecord } = await import('./script-record.js');
  return new ScriptRecord(request, cluster, printError);
}

async function prompt(
  cluster: Cluster,
  output: ResultStream,
  printError: (text: string) => void,
  newRunner: NewRunner,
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

import { setMaxListeners } from 'node:events';
import { failureOf } from '../../../master/testing/judge.js';
import { toBaristaError } from '../../base/errors.js';
import { describeCrash } from '../failure.js';
import { checkFolder } from '../lab/sim-scripts.js';
import { openResults } from '../result-stream.js';
import { GracefulShutdown } from '../server/graceful-shutdown.js';
import { findScripts } from './find-scripts.js';
import { ProgramTester } from './program-tester.js';
import { isPassing, REPORTERS, type Result, type Verdict } from './reporters.js';
import { loadScript } from './script-files.js';
import type { TestRequest } from './test-command.js';
import { Tester } from './tester.js';

/** The name under which the generated scripts are reported. */
const GENERATED = 'generated scripts';

/** Tests the scripts, prints the report, and exits the process. */
export async function runTests(request: TestRequest): Promise<void> {
  const began = performance.now();
  const paths = request.paths.length === 0 ? [GENERATED] : findScripts(request.paths);
  if (request.failures !== undefined) checkFolder(request.failures);

  const stopping = new AbortController();
  setMaxListeners(request.jobs, stopping.signal);
  const shutdown = new GracefulShutdown(async () => {
    stopping.abort();
    await Promise.allSettled([testing, output.end()]);
  });
  shutdown.onSignals();
  shutdown.onUncaught((thrown) => process.stderr.write(describeCrash(thrown)));
  const output = openResults(process.stdout, (status) => void shutdown.exit(status));
  const print = (lines: readonly string[]): void => {
    if (shutdown.begun) return;
    for (const line of lines) output.print(line);
    output.flush();
  };

  const reporter = REPORTERS[request.reporter];
  const results: Result[] = [];
  const report = (result: Result): void => print(reporter.result(result, results.push(result)));
  const program = request.program === undefined ? null : new ProgramTester(request.program, request, stopping.signal);
  const test = async (): Promise<void> => {
    await program?.checkFormat();
    print(reporter.begin(paths.length));
    if (program === null) return testAll(paths, request, stopping.signal, report);
    for (const path of paths)
      report(
        await resultOf(path, async () =>
          request.paths.length === 0 ? program.search() : program.test(await loadScript(path)),
        ),
      );
  };
  const testing = test();
  // The shutdown ends the process, with the signal's status.
  await testing.catch((thrown) => (shutdown.begun ? undefined : Promise.reject(thrown)));
  print(reporter.end(results, performance.now() - began));
  await output.end();
  await shutdown.exit(results.every(isPassing) ? 0 : 1);
}

/** Calls `report` for each script, in the order of the paths. */
async function testAll(
  paths: readonly string[],
  request: TestRequest,
  stop: AbortSignal,
  report: (result: Result) => void,
): Promise<void> {
  const tester = new Tester(request, stop);
  const results = new Map<string, Result>();
  let reported = 0;
  const deferred: string[] = [];
  const test = async (path: string, mayStartProcesses: boolean): Promise<void> => {
    const result = await resultOf(path, async () => {
      const script = await loadScript(path);
      return mayStartProcesses || !tester.startsProcesses(script) ? tester.test(script) : null;
    });
    if (result === null) return void deferred.push(path);
    results.set(path, result);
    for (; results.has(paths[reported] ?? ''); reported++) report(results.get(paths[reported] as string) as Result);
  };
  // A simulated run occupies this thread, and would make the calls to real replicas time out. So those run afterwards.
  for (const path of paths) if (!stop.aborted) await test(path, false);
  const queue = deferred.values();
  const work = async (): Promise<void> => {
    for (const path of queue) if (!stop.aborted) await test(path, true);
  };
  await Promise.all(Array.from({ length: request.jobs }, work));
}

/** Times a test, and turns its error into a failure. A test that returns null has no result yet. */
async function resultOf<Found extends Verdict | null>(
  path: string,
  test: () => Promise<Found>,
): Promise<Result | (Found & null)> {
  const began = performance.now();
  const failed = (thrown: unknown): Verdict => ({
    status: 'failed',
    failures: [failureOf(null, toBaristaError(thrown))],
    notes: [],
  });
  const verdict = await test().catch(failed);
  return verdict === null ? (verdict as Found & null) : { ...verdict, path, ms: performance.now() - began };
}

import { setMaxListeners } from 'node:events';
import { failureOf } from '../../../master/testing/judge.js';
import { toBaristaError } from '../../base/errors.js';
import { describeCrash } from '../failure.js';
import { checkFolder } from '../lab/sim-scripts.js';
import { openResults } from '../result-stream.js';
import { GracefulShutdown } from '../server/graceful-shutdown.js';
import { findScripts } from './find-scripts.js';
import { isPassing, REPORTERS, type Result, type Verdict } from './reporters.js';
import { loadScript } from './script-files.js';
import type { TestRequest } from './test-command.js';
import { Tester } from './tester.js';

/** Tests the scripts, prints the report, and exits the process. */
export async function runTests(request: TestRequest): Promise<void> {
  const began = performance.now();
  const paths = findScripts(request.paths);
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
  print(reporter.begin(paths.length));
  const testing = testAll(paths, request, stopping.signal, (result) =>
    print(reporter.result(result, results.push(result))),
  );
  await testing;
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
    const began = performance.now();
    let verdict: Verdict;
    try {
      const script = await loadScript(path);
      if (!mayStartProcesses && tester.startsProcesses(script)) return void deferred.push(path);
      verdict = await tester.test(script);
    } catch (thrown) {
      verdict = { status: 'failed', failures: [failureOf(null, toBaristaError(thrown))], notes: [] };
    }
    results.set(path, { ...verdict, path, ms: performance.now() - began });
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

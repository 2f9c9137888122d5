import { resolve } from 'node:path';
import { createVitest, type TestCase } from 'vitest/node';

/*
 * A long-lived process that runs test files one at a time: node test-process.js SECONDS_MAX (the limit per test). The
 * runner starts only once, and reloads only the imports that changed. Each file still gets its own process.
 */

export interface TestRequest {
  readonly file: string;
  /** Only tests whose full name matches this pattern; all if it is empty. */
  readonly only: string;
  /** What was changed since the last request. */
  readonly changed: readonly string[];
}

export interface TestReply {
  readonly passed: number;
  /** The full name of the first that failed; null if none did. */
  readonly failed: string | null;
  /** What went wrong outside of tests. */
  readonly errors: readonly string[];
}

// Bugs are planted in what the compiler makes of the source.
process.env['BARISTA_CLI'] = 'dist/src/cli/main.js';
const timeout = Number(process.argv[2]) * 1_000;
const results: TestCase[] = [];
const vitest = await createVitest('test', {
  mode: 'compiled',
  watch: false,
  bail: 1,
  maxWorkers: 1,
  silent: true,
  testTimeout: timeout,
  hookTimeout: timeout,
  reporters: [{ onTestCaseResult: (test) => void results.push(test) }],
});

async function run({ file, only, changed }: TestRequest): Promise<TestReply> {
  results.length = 0;
  for (const path of changed) vitest.invalidateFile(resolve(path));
  if (only === '') vitest.resetGlobalTestNamePattern();
  // A planted bug joins the names of suites and tests with a space, and Vitest with " > ".
  else vitest.setGlobalTestNamePattern(only.replaceAll(' ', '(?: >)? '));
  const specification = vitest.getRootProject().createSpecification(resolve(file));
  const { testModules, unhandledErrors } = await vitest.runTestSpecifications([specification]);
  const own = testModules.filter(({ moduleId }) => moduleId === specification.moduleId);
  const errors = [...(unhandledErrors as readonly Error[]), ...own.flatMap((module) => module.errors())];
  const failed = results.find((test) => test.result().state === 'failed');
  return {
    passed: results.filter((test) => test.result().state === 'passed').length,
    failed: failed === undefined ? null : nameOf(failed),
    errors: errors.map(({ message }) => message),
  };
}

/** As patterns see it. */
function nameOf(test: TestCase): string {
  let name = test.name;
  for (let at = test.parent; at.type === 'suite'; at = at.parent) name = `${at.name} ${name}`;
  return name;
}

process.on('message', (request: TestRequest) => {
  void run(request).then((reply) => process.send?.(reply));
});
process.on('disconnect', () => process.exit());

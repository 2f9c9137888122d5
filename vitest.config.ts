import { readdirSync, readFileSync } from 'node:fs';
import { availableParallelism } from 'node:os';
import { defineConfig } from 'vitest/config';
import { BaseSequencer, type TestSpecification } from 'vitest/node';

const FILES = readdirSync('tests', { recursive: true, encoding: 'utf8' })
  .filter((name) => name.endsWith('.test.ts'))
  .map((name) => `tests/${name}`);
const isForLongRun = (path: string): boolean => path.endsWith('.long.test.ts');
/** Shows more in the long run. */
const hasMore = (path: string): boolean => readFileSync(path, 'utf8').includes("/length.js'");

/** The files that take longest, from the longest on: first those of the long run, then those of the short one. */
const LONGEST = [
  'search/property/membership',
  'lab/explore/explore',
  'search/property/durable-lives',
  'system/chaos/chaos.long',
  'system/kill-nine.long',
  'search/property/limited',
  'search/property/watches',
  'group/postgres/applications.long',
  'system/hostile/catalogue.long',
  'system/hostile/crowd.long',
  'kv/storage/faulty-calls',
  'system/hostile/connections.long',
  'search/property/schedules',
  'lab/sim/group-runs',
  'lab/sim/run',
  'group/raft/group',
  'lab/sim/sql-runs',
  'master/golden',
  'lab/sim/group-small-worlds',
  'system/hostile/fuzz.long',
  'rpc/slow-links',
  'client/library/both-worlds',
  'group/sqlite/group',
  'system/languages/python',
  'cli/client',
  'system/e2e',
].map((name) => `/tests/${name}.test.ts`);

/** Begins with the files that take longest, so that no core is idle at the end. */
class LongestFirst extends BaseSequencer {
  override async sort(files: TestSpecification[]): Promise<TestSpecification[]> {
    const place = ({ moduleId }: TestSpecification): number => {
      const at = LONGEST.findIndex((name) => moduleId.endsWith(name));
      return at === -1 ? LONGEST.length : at;
    };
    return (await super.sort(files)).sort((a, b) => place(a) - place(b));
  }
}

// Node parses these at each start of a process, which takes nearly as long as all else. Only npm has them.
const certificates = process.env['NODE_EXTRA_CA_CERTS'] ?? '';
delete process.env['NODE_EXTRA_CA_CERTS'];

export default defineConfig(({ mode }) => ({
  test: {
    include: FILES.filter((path) => (mode === 'long' ? isForLongRun(path) || hasMore(path) : !isForLongRun(path))),
    globalSetup: ['tests/support/fresh-program.ts', 'tests/support/no-orphans.ts'],
    setupFiles: ['tests/support/same-cases.ts'],
    provide: { certificates },
    // Only what hangs. Some start dozens of processes, on machines of two cores that have much else to do; and longer than
    // what a test waits for in vain, so that a failure says what did not happen.
    testTimeout: 300_000,
    hookTimeout: 300_000,
    maxConcurrency: 4,
    // Files share a process and its modules: to load them for each takes longer than most tests. Hostile input measures memory.
    isolate: mode === 'long',
    sequence: { sequencer: LongestFirst },
    // More than cores, since many wait for processes and for time to pass.
    maxWorkers: availableParallelism() + (mode === 'long' ? 1 : 2),
  },
}));

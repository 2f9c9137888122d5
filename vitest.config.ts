import { readdirSync, readFileSync, realpathSync } from 'node:fs';
import { availableParallelism, tmpdir } from 'node:os';
import { dirname, join, relative, resolve, sep } from 'node:path';
import { defineConfig, type Plugin } from 'vitest/config';
import { BaseSequencer, type TestSpecification } from 'vitest/node';

const FILES = readdirSync('tests', { recursive: true, encoding: 'utf8' })
  .filter((name) => name.endsWith('.test.ts'))
  .map((name) => `tests/${name.replaceAll(sep, '/')}`);

/** Random searches, fault injection and size limits: too slow for `npm test`, but `.ci/run` runs them on each change. */
const SLOW = [
  'tests/cli/escapes.test.ts',
  'tests/console/browser/',
  'tests/client/query/property.test.ts',
  'tests/device/fuzz.test.ts',
  'tests/device/indexes.test.ts',
  'tests/docs/examples/order-pad.test.ts',
  'tests/device/browser/chromium.test.ts',
  'tests/gateways/barista-sql/failures.test.ts',
  'tests/gateways/metadr/members.test.ts',
  'tests/group/host/large.test.ts',
  'tests/group/machine/hostile-commands.test.ts',
  'tests/group/postgres/failover/histories.test.ts',
  'tests/group/sqlite/mistakes.test.ts',
  'tests/group/sqlite/pages.test.ts',
  'tests/group/sqlite/same-rows.test.ts',
  'tests/group/sqlite/several-clients.test.ts',
  'tests/group/sqlite/slow-answers.test.ts',
  'tests/lab/sim/device/seeds.test.ts',
  'tests/group/sqlite/torn-file.test.ts',
  'tests/hub/access.test.ts',
  'tests/hub/commands.test.ts',
  'tests/hub/data-directories.test.ts',
  'tests/hub/feeds.test.ts',
  'tests/hub/postgres-kills.test.ts',
  'tests/hub/postgres-setups.test.ts',
  'tests/hub/recovery.test.ts',
  'tests/hub/sites.test.ts',
  'tests/hub/status.test.ts',
  'tests/hub/upgrade.test.ts',
  'tests/lab/hub/seeds.test.ts',
  'tests/kv/storage/faulty-calls.test.ts',
  'tests/kv/storage/repair.test.ts',
  'tests/lab/sim/copies.test.ts',
  'tests/lab/sim/group-runs.test.ts',
  'tests/lab/sim/group-small-worlds.test.ts',
  'tests/lab/sim/slow-links.test.ts',
  'tests/master/picture/browser.test.ts',
  'tests/master/picture/command-line.test.ts',
  'tests/react/frameworks.test.ts',
  'tests/rpc/hostile-input.test.ts',
  'tests/rpc/slow-links.test.ts',
  'tests/search/property/',
  'tests/server/access/web.test.ts',
  'tests/server/attachments/',
  'tests/server/web/limits.test.ts',
  'tests/server/web/processes.test.ts',
  'tests/server/web/transport.test.ts',
  'tests/system/package.test.ts',
  'tests/system/processes/machine.test.ts',
  'tests/system/processes/orphans.test.ts',
  'tests/system/processes/replica-process.test.ts',
  'tests/system/runbooks/procedures.test.ts',
];

const isLong = (path: string): boolean => path.endsWith('.long.test.ts');
const isSlow = (path: string): boolean => SLOW.some((prefix) => path.startsWith(prefix));
/** Whether a file has more tests or cases in the long run. */
const hasMore = (path: string): boolean => readFileSync(path, 'utf8').includes("/length.js'");

/** Whether a mode runs a file. Without `--mode`, Vitest runs the short and the slow tests. */
function runs(mode: string, path: string): boolean {
  if (mode === 'long') return isLong(path) || isSlow(path) || hasMore(path);
  if (isLong(path)) return false;
  if (mode === 'short') return !isSlow(path);
  return mode !== 'slow' || isSlow(path);
}

/** The files that take longest, in descending order for each mode: long, then slow, then short. */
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
  'system/runbooks/procedures',
  'search/property/seeds',
  'rpc/slow-links',
  'docs/guide/guide',
  'client/library/both-worlds',
  'group/sqlite/group',
  'group/host/servers',
  'group/postgres/cluster',
  'group/postgres/certificates',
  'group/sqlite/large-results',
  'system/languages/python',
  'cli/client',
  'system/e2e',
  'system/processes/data-directory',
  'server/access/rotation',
].map((name) => `/tests/${name}.test.ts`);

/** Starts the longest files first, so that no core is idle at the end. */
class LongestFirst extends BaseSequencer {
  override async sort(files: TestSpecification[]): Promise<TestSpecification[]> {
    const rank = ({ moduleId }: TestSpecification): number => {
      const at = LONGEST.findIndex((name) => moduleId.endsWith(name));
      return at === -1 ? LONGEST.length : at;
    };
    return (await super.sort(files)).sort((a, b) => rank(a) - rank(b));
  }
}

/** Module mocks affect only the modules that Vitest loads. */
const usesMocks = (path: string): boolean => /\bvi\.(?:mock|doMock)\(/.test(readFileSync(path, 'utf8'));

/**
 * Resolves the tests' imports of src/ and master/ to the compiled modules, which Node loads directly. This saves Vitest's
 * transform of each module, and a getter call for each use of an import. The npm scripts compile first.
 */
const compiledModules: Plugin = {
  name: 'compiled-modules',
  enforce: 'pre',
  resolveId(specifier, importer) {
    if (!importer?.startsWith(resolve('tests')) || !specifier.startsWith('.')) return null;
    const path = relative('.', join(dirname(importer), specifier));
    return /^(?:src|master)\/.*\.js$/.test(path) && !usesMocks(importer) ? resolve('dist', path) : null;
  },
};

/** Resolves the ORMs in the folder into which scripts/try-orms.sh has installed other versions of them. */
const otherOrms = (folder: string): Plugin => ({
  name: 'other-orms',
  enforce: 'pre',
  resolveId(specifier) {
    if (!/^(?:kysely|drizzle-orm|@auth\/kysely-adapter)(?:\/|$)/.test(specifier)) return null;
    return this.resolve(specifier, join(folder, 'package.json'));
  },
});
const ORMS_FOLDER = process.env['BARISTA_ORMS'];

// Node parses these certificates in each new process, which nearly doubles its start-up time. Only npm needs them.
const certificates = process.env['NODE_EXTRA_CA_CERTS'] ?? '';
delete process.env['NODE_EXTRA_CA_CERTS'];

// On macOS the temporary directory is behind a symbolic link, so a path that a child process reports would differ from the test's.
process.env['TMPDIR'] = realpathSync(tmpdir());

export default defineConfig(({ mode }) => ({
  plugins:
    mode === 'short' || mode === 'slow' ? [compiledModules] : ORMS_FOLDER === undefined ? [] : [otherOrms(ORMS_FOLDER)],
  test: {
    include: FILES.filter((path) => runs(mode, path)),
    server: { deps: { external: [/\/dist\/(?:src|master)\//] } },
    globalSetup: ['tests/support/fresh-program.ts', 'tests/support/no-orphans.ts'],
    setupFiles: ['tests/support/same-cases.ts'],
    provide: { certificates },
    // These timeouts catch only hangs. They exceed the tests' own timeouts, whose failures name the missing event.
    testTimeout: 300_000,
    hookTimeout: 300_000,
    // On a busy machine, a single attempt can outlast the default of one second.
    expect: { poll: { timeout: 60_000 } },
    maxConcurrency: 4,
    // Files share a process, because loading the modules takes longer than most tests. Long tests measure memory, so they do not.
    isolate: mode === 'long',
    // The tests allocate many short-lived objects, and a larger young generation is collected less often.
    execArgv: mode === 'long' ? [] : ['--max-semi-space-size=64'],
    sequence: { sequencer: LongestFirst },
    // More workers than cores, because many tests wait for processes and timers.
    maxWorkers: availableParallelism() + (mode === 'long' ? 1 : 2),
  },
}));

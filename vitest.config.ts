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
  'tests/docs/nginx.test.ts',
  'tests/docs/revocations.test.ts',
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
  'tests/hub/clocks.test.ts',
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
  'tests/server/metrics/alerts/alerts.test.ts',
  'tests/server/web/limits.test.ts',
  'tests/server/web/processes.test.ts',
  'tests/server/web/transport.test.ts',
  'tests/system/package.test.ts',
  'tests/system/processes/machine.test.ts',
  'tests/system/processes/orphans.test.ts',
  'tests/system/processes/replica-process.test.ts',
  'tests/system/runbooks/procedures.test.ts',
  'tests/testing/environments.test.ts',
];

/**
 * Files that take over 5 s, many of them with real processes or PostgreSQL. `npm run test:slow` runs them too, but the
 * long run repeats only those that have more cases there.
 */
const HEAVY = [
  'tests/cli/backup-group.test.ts',
  'tests/cli/client.test.ts',
  'tests/cli/clocks.test.ts',
  'tests/cli/cluster.test.ts',
  'tests/cli/dump-load.test.ts',
  'tests/cli/latest-backup.test.ts',
  'tests/cli/old-names.test.ts',
  'tests/cli/permissions.test.ts',
  'tests/cli/restore-budget.test.ts',
  'tests/cli/restricted.test.ts',
  'tests/cli/streams.test.ts',
  'tests/cli/unfinished-sync.test.ts',
  'tests/cli/verify.test.ts',
  'tests/client/bundle/sealed.test.ts',
  'tests/client/bundle/signed.test.ts',
  'tests/client/library/both-worlds.test.ts',
  'tests/client/library/identities.test.ts',
  'tests/client/library/operators.test.ts',
  'tests/client/library/roaming-watch.test.ts',
  'tests/client/orm/kysely.test.ts',
  'tests/client/session/guarantees.test.ts',
  'tests/device/backlog.test.ts',
  'tests/device/clocks.test.ts',
  'tests/device/following.test.ts',
  'tests/device/writers.test.ts',
  'tests/disk/node-lock-fallbacks.test.ts',
  'tests/docs/examples/bookings.test.ts',
  'tests/docs/examples/tickets.test.ts',
  'tests/docs/guide/guide.test.ts',
  'tests/gateways/barista-sql/calls.test.ts',
  'tests/gateways/metadr/server.test.ts',
  'tests/gateways/resqlite/shell.test.ts',
  'tests/group/host/fencing.test.ts',
  'tests/group/host/library.test.ts',
  'tests/group/host/locks.test.ts',
  'tests/group/host/servers.test.ts',
  'tests/group/postgres/certificates.test.ts',
  'tests/group/postgres/cluster.test.ts',
  'tests/group/postgres/credentials.test.ts',
  'tests/group/postgres/environment.test.ts',
  'tests/group/postgres/revoked.test.ts',
  'tests/group/sqlite/absent-databases.test.ts',
  'tests/group/sqlite/forgotten-clients.test.ts',
  'tests/group/sqlite/group.test.ts',
  'tests/group/sqlite/large-results.test.ts',
  'tests/group/sqlite/open-transactions.test.ts',
  'tests/group/sqlite/out-of-reach.test.ts',
  'tests/group/sqlite/shell-sessions.test.ts',
  'tests/hub/postgres.test.ts',
  'tests/kv/core/changed-source.test.ts',
  'tests/kv/core/outcomes.test.ts',
  'tests/kv/core/version-vector.test.ts',
  'tests/kv/driver/compaction.test.ts',
  'tests/kv/driver/link-keeper.test.ts',
  'tests/kv/storage/lmdb-table.test.ts',
  'tests/kv/storage/node-data-directory.test.ts',
  'tests/lab/check/naive.test.ts',
  'tests/lab/report/report.test.ts',
  'tests/lab/sim/cli.test.ts',
  'tests/lab/sim/clocks.test.ts',
  'tests/lab/sim/device/devices.test.ts',
  'tests/lab/sim/run.test.ts',
  'tests/lab/sim/sql-runs.test.ts',
  'tests/master/golden.test.ts',
  'tests/master/group-scripts.test.ts',
  'tests/net/dead-address.test.ts',
  'tests/net/tls/chains.test.ts',
  'tests/rpc/deltas.test.ts',
  'tests/rpc/packed-writes.test.ts',
  'tests/server/access/denials.test.ts',
  'tests/server/access/group.test.ts',
  'tests/server/access/matrix.test.ts',
  'tests/server/access/revoked.test.ts',
  'tests/server/access/rotation.test.ts',
  'tests/server/memory-budget.test.ts',
  'tests/server/metrics/backup-age.test.ts',
  'tests/system/languages/barista-sql.test.ts',
  'tests/system/languages/python.test.ts',
  'tests/system/processes/cleanup-ports.test.ts',
  'tests/system/processes/code-cache.test.ts',
  'tests/system/processes/data-directory.test.ts',
  'tests/system/processes/tools.test.ts',
  'tests/system/releases/clocks.test.ts',
  'tests/system/releases/conflicts.test.ts',
  'tests/system/releases/devices.test.ts',
  'tests/system/releases/sessions.test.ts',
];

const isLong = (path: string): boolean => path.endsWith('.long.test.ts');
const isSlow = (path: string): boolean => SLOW.some((prefix) => path.startsWith(prefix));
/** Whether a file has more tests or cases in the long run. */
const hasMore = (path: string): boolean => readFileSync(path, 'utf8').includes("/length.js'");
/** Whether BARISTA_FIRST_SEED changes the cases of a file. The other slow files would only repeat `.ci/run`. */
const isSeeded = (path: string): boolean => /fast-check|BARISTA_\w*SEED/.test(readFileSync(path, 'utf8'));

/**
 * Whether a mode runs a file. Without `--mode`, Vitest runs the short and the slow tests. The mode `portable` is for
 * macOS: it runs the short and the heavy tests. The mode `compiled` runs the same files as no mode, but faster, and
 * needs a build.
 */
function runs(mode: string, path: string): boolean {
  if (mode === 'long') return isLong(path) || hasMore(path) || (isSlow(path) && isSeeded(path));
  if (isLong(path)) return false;
  if (mode === 'portable') return !isSlow(path);
  const isShort = !isSlow(path) && !HEAVY.includes(path);
  if (mode === 'short') return isShort;
  return mode !== 'slow' || !isShort;
}

/** The files that take longest, in descending order for each mode: long, then slow, then short. */
const LONGEST = [
  'search/property/membership',
  'search/property/operators',
  'lab/explore/explore',
  'search/property/durable-lives',
  'lab/hub/seeds',
  'system/runbooks/postgres.long',
  'server/attachments/largest.long',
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
  'console/browser/console',
  'hub/upgrade',
  'system/releases/devices',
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
  'client/orm/drizzle',
  'disk/write-ahead-log',
  'kv/storage/durable',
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
    // The console's page is only bundled, so it has no compiled modules.
    return /^(?:src(?!\/console\/page\/)|master)\/.*\.js$/.test(path) && !usesMocks(importer)
      ? resolve('dist', path)
      : null;
  },
};

const COMPILED_MODES = ['short', 'slow', 'long', 'portable', 'compiled'];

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
  plugins: COMPILED_MODES.includes(mode)
    ? [compiledModules]
    : ORMS_FOLDER === undefined
      ? []
      : [otherOrms(ORMS_FOLDER)],
  test: {
    include: FILES.filter((path) => runs(mode, path)),
    server: { deps: { external: [/\/dist\/(?:src|master)\//] } },
    globalSetup: ['tests/support/fresh-program.ts', 'tests/support/no-orphans.ts'],
    setupFiles: ['tests/support/same-cases.ts', 'tests/support/equal-bytes.ts'],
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

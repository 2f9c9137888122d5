import { readdirSync, readFileSync, realpathSync } from 'node:fs';
import { availableParallelism, tmpdir } from 'node:os';
import { dirname, join, relative, resolve, sep } from 'node:path';
import { defineConfig, type Plugin } from 'vitest/config';
import { BaseSequencer, type TestSpecification } from 'vitest/node';

const FILES = readdirSync('tests', { recursive: true, encoding: 'utf8' })
  .filter((name) => name.endsWith('.test.ts'))
  .map((name) => `tests/${name.replaceAll(sep, '/')}`);

/**
 * The name of a file gives its tier. `NAME.test.ts` is short, and `NAME.TIER.test.ts` is one of the others:
 *
 * - `long`: only the nightly run has the time for it.
 * - `slow`: a random search, fault injection, a size limit or a browser. The nightly run repeats it if it has seeds.
 * - `heavy`: an ordinary test that is too slow for `npm test`, often because it starts processes or PostgreSQL.
 */
const TIERS = ['long', 'slow', 'heavy', 'short'] as const;

function tierOf(path: string): (typeof TIERS)[number] {
  return TIERS.find((tier) => path.endsWith(`.${tier}.test.ts`)) ?? 'short';
}

/** Whether a file has more tests or cases in the long run. */
const hasMore = (path: string): boolean => readFileSync(path, 'utf8').includes("/length.js'");
/** Whether BARISTA_FIRST_SEED changes the cases of a file. The other slow files would only repeat `.ci/run`. */
const isSeeded = (path: string): boolean => /fast-check|BARISTA_\w*SEED/.test(readFileSync(path, 'utf8'));

/**
 * Whether a mode runs a file. Without `--mode`, Vitest runs all tiers but the long one. The mode `portable` is for
 * macOS. The mode `compiled` runs the same files as no mode, but faster, and needs a build.
 */
function runs(mode: string, path: string): boolean {
  const tier = tierOf(path);
  switch (mode) {
    case 'short':
      return tier === 'short';
    case 'slow':
      return tier === 'slow' || tier === 'heavy';
    case 'long':
      return tier === 'long' || hasMore(path) || (tier === 'slow' && isSeeded(path));
    case 'portable':
      return tier === 'short' || tier === 'heavy';
    default:
      return tier !== 'long';
  }
}

/**
 * Starts the slower tiers first, so that no core is idle at the end. Within a tier, Vitest orders the files by their
 * last duration, or else by their size.
 */
class SlowerTiersFirst extends BaseSequencer {
  override async sort(files: TestSpecification[]): Promise<TestSpecification[]> {
    const rank = ({ moduleId }: TestSpecification): number => TIERS.indexOf(tierOf(moduleId));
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
    // The console's page and the playground are only bundled, so they have no compiled modules.
    return /^(?:src(?!\/console\/page\/|\/playground\/)|master)\/.*\.js$/.test(path) && !usesMocks(importer)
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
    globalSetup: ['tests/support/missing-tools.ts', 'tests/support/fresh-program.ts', 'tests/support/no-orphans.ts'],
    setupFiles: ['tests/support/same-cases.ts', 'tests/support/equal-bytes.ts', 'tests/support/no-command.ts'],
    // The short run has hundreds of files, so it prints only failures and totals.
    ...(mode === 'short' && { reporters: ['minimal'] }),
    provide: { certificates },
    // These timeouts catch only hangs. They exceed the tests' own timeouts, whose failures name the missing event.
    // In the nightly run, a search may get only a fifth of a core.
    testTimeout: mode === 'long' ? 1_200_000 : 300_000,
    hookTimeout: 300_000,
    // On a busy machine, a single attempt can outlast the default of one second.
    expect: { poll: { timeout: 60_000 } },
    maxConcurrency: 4,
    // Files share a process, because loading the modules takes longer than most tests. Long tests measure memory, so they do not.
    isolate: mode === 'long',
    // The tests allocate many short-lived objects, and a larger young generation is collected less often.
    // Many provoke Barista's warnings, which are not printed but still reach their listeners.
    execArgv: mode === 'long' ? [] : ['--max-semi-space-size=64', '--disable-warning=BaristaWarning'],
    sequence: { sequencer: SlowerTiersFirst },
    // More workers than cores, because many tests wait for processes and timers.
    maxWorkers: availableParallelism() + (mode === 'long' ? 1 : 2),
  },
}));

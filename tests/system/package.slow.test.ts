import { existsSync, mkdtempSync, readdirSync, readFileSync, rmSync, statSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { dirname, join } from 'node:path';
import { fileURLToPath } from 'node:url';
import { execa } from 'execa';
import { afterAll, beforeAll, describe, expect, onTestFinished, test } from 'vitest';
import { hasChromium, launchChromium } from '../support/browser.js';
import { installPacked } from './packed.js';

/* The contents of the packed file. package.long.test.ts installs it with npm and type-checks programs against it. */

const ROOT = fileURLToPath(new URL('../..', import.meta.url));
const manifest = JSON.parse(readFileSync(join(ROOT, 'package.json'), 'utf8'));

let project: string;
let installed: string;
/** The packed files under dist/. */
let shipped: string[];

beforeAll(async () => {
  project = mkdtempSync(join(tmpdir(), 'barista-packed-'));
  installed = await installPacked(project);
  shipped = readdirSync(join(installed, 'dist'), { recursive: true, encoding: 'utf8' })
    .map((name) => join('dist', name))
    .filter((file) => statSync(join(installed, file)).isFile());
});

afterAll(() => rmSync(project, { recursive: true, force: true }));

const read = (file: string): string => readFileSync(join(installed, file), 'utf8');

/** Returns the files that `file` names by a relative path that matches `pattern`. */
function named(file: string, pattern: RegExp): string[] {
  // Minified bundles break long lines inside string literals.
  const paths = [...read(file).replaceAll('\\\n', '').matchAll(pattern)].map(([, path]) => join(dirname(file), path));
  return file.endsWith('.d.ts') ? paths.map((path) => path.replace(/\.js$/, '.d.ts')) : paths;
}

test('every shipped module is reachable from an entry point', () => {
  const exported = Object.values(manifest.exports).flatMap((entry) => (entry.types ? Object.values(entry) : []));
  const reached = new Set([...exported, manifest.bin.barista].map((file) => join(file)));
  for (const file of reached) {
    // Imports, workers and child processes. The loader of src/cli/cached.ts derives a name from its own.
    const loaded = file.replace(/\.cjs$/, '-code.cjs');
    for (const next of [...named(file, /["'](\.\.?\/[\w./-]+\.c?js)["']/g), loaded])
      if (shipped.includes(next)) reached.add(next);
  }
  const page = ['html', 'js', 'css', 'svg'].map((type) => `dist/src/bin/console.${type}`);
  page.push('dist/src/bin/playground.html');
  expect([...reached, ...page, 'dist/src/bin/console-editor.js', 'dist/src/bin/LICENSES.txt'].sort()).toEqual(
    shipped.toSorted(),
  );
});

test('every module and declaration file that is imported is shipped', () => {
  const imported = shipped
    .filter((file) => /\.(?:js|d\.ts)$/.test(file))
    .flatMap((file) => named(file, /\b(?:from |import[ (])["'](\.\.?\/[^"']+)["']/g));
  expect(imported.length).toBeGreaterThan(100);
  expect(imported.filter((file) => !shipped.includes(file))).toEqual([]);
});

test('no shipped file is a source map or refers to one', () => {
  expect(shipped.filter((file) => file.endsWith('.map') || read(file).includes('//# sourceMappingURL='))).toEqual([]);
});

test('the command runs', async () => {
  const program = join(installed, manifest.bin.barista);
  expect((await execa(program, ['--version'])).stdout).toContain(manifest.version);
  const input = 'joinServer s\njoinClient c s\nput c k v\nget c k\n';
  expect((await execa(process.execPath, [program, 'master', '--world', 'processes'], { input })).stdout).toBe('k:v');
});

test('a program loads the library and the client', async () => {
  const program = `
    import { openReplica } from 'barista';
    import { connect } from 'barista/client';
    const replica = await openReplica({ id: 'a', dataDir: 'data', listen: 0 });
    await replica.session().put('k', 'v');
    const client = await connect({ endpoints: ['127.0.0.1:' + replica.address.port] });
    console.log((await client.session().get('k')).value);
    await client.close();
    await replica.close();`;
  expect((await execa(process.execPath, ['--input-type=module', '-e', program], { cwd: project })).stdout).toBe('v');
  for (const file of ['package.json', 'barista.thrift', 'cleanup-ports.sh'])
    expect(existsSync(join(installed, file)), file).toBe(true);
});

describe('a web application', () => {
  const APP = `
    import { binary, type Device, json, openDevice } from 'barista/device';
    async function main(): Promise<void> {
      const device: Device = await openDevice({ name: 'pad', servers: [] });
      const orders = device.collection('order/', json<{ item: string }>());
      const codes = device.collection('code/', binary);
      await device.batch([orders.part.put('1', { item: 'tea' }), codes.part.put('1', Uint8Array.of(7))]);
      document.title = [(await orders.get('1'))?.item, await codes.get('1'), device.status.pending].join();
    }
    void main();`;
  const pageOf = (script) =>
    `<!doctype html><link rel="icon" href="data:,"><script type="module" src="${script}"></script>`;

  beforeAll(() => {
    writeFileSync(join(project, 'app.ts'), APP);
    writeFileSync(join(project, 'index.html'), pageOf('/app.ts'));
  });

  test('type-checks without the types of Node.js', async () => {
    const compilerOptions = { strict: true, noEmit: true, types: [], lib: ['es2022', 'dom'], module: 'preserve' };
    writeFileSync(join(project, 'tsconfig.json'), JSON.stringify({ compilerOptions, files: ['app.ts'] }));
    const { all } = await execa(join(ROOT, 'node_modules/.bin/tsc'), ['-p', project], { all: true, reject: false });
    expect(all).toBe('');
  });

  test.skipIf(!hasChromium)('runs from Vite and esbuild without configuration', async () => {
    const [vite, esbuild] = await Promise.all([import('vite'), import('esbuild')]);
    const warnings = [];
    // On a busy machine, Vite warns that its own plugins are slow.
    const warn = (text) => String(text).includes('[PLUGIN_TIMINGS]') || warnings.push(text);
    const customLogger = { ...vite.createLogger('silent'), warn, warnOnce: warn, error: warn };
    const config = { root: project, configFile: false, customLogger };
    await vite.build(config);
    const built = await esbuild.build({
      entryPoints: [join(project, 'app.ts')],
      bundle: true,
      outdir: join(project, 'dist'),
    });
    writeFileSync(join(project, 'dist/esbuild.html'), pageOf('/app.js'));
    const address = { host: '127.0.0.1', port: 0 };
    const preview = await vite.preview({ ...config, preview: address });
    onTestFinished(() => preview.close());
    const development = await (await vite.createServer({ ...config, server: address })).listen();
    onTestFinished(() => development.close());
    const browser = await launchChromium();
    onTestFinished(() => browser.close());
    const [production, served] = [preview, development].map(({ resolvedUrls }) => resolvedUrls.local[0]);
    for (const url of [production, `${production}esbuild.html`, served]) {
      const page = await browser.newPage();
      page.on('pageerror', warn);
      await page.goto(url, { timeout: 120_000 });
      await expect.poll(async () => warnings[0] ?? page.title(), { timeout: 120_000, message: url }).toBe('tea,7,1');
    }
    expect([...warnings, ...built.warnings]).toEqual([]);
  });
});

test('no shipped file names the directory in which it was built', () => {
  const inside = join(ROOT, 'dist');
  expect(shipped.filter((file) => readFileSync(join(installed, file)).includes(inside))).toEqual([]);
});

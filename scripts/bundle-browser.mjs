// Bundles `barista/device` for browsers into one module without imports. The application's bundler minifies it.
import { readdirSync, readFileSync } from 'node:fs';
import { join } from 'node:path';
import { build, transform } from 'esbuild';

/** The advice for codes that devices and their servers do not report themselves. */
const OTHER_ADVICE = 'See docs/reference/errors.md in the package barista.';

export async function bundleBrowser(root, outdir) {
  const options = {
    absWorkingDir: root,
    entryPoints: { 'device-browser': 'src/device/browser/library.ts' },
    outdir,
    bundle: true,
    platform: 'browser',
    format: 'esm',
    target: 'es2022',
    logLevel: 'warning',
  };
  const without = [catalogue(() => 'export const CATALOGUE = {}, REASONS = {};')];
  const { outputFiles } = await build({ ...options, write: false, plugins: without });
  const service = join(root, 'src/device/service');
  const texts = [outputFiles[0].text, ...readdirSync(service).map((name) => readFileSync(join(service, name), 'utf8'))];
  const used = new Set(texts.join().match(/\bERR_[A-Z_]+/g));
  await build({ ...options, plugins: [catalogue((path) => shortCatalogue(path, used))] });
}

function catalogue(contentsOf) {
  const load = async ({ path }) => ({ contents: await contentsOf(path) });
  return { name: 'catalogue', setup: ({ onLoad }) => onLoad({ filter: /error-catalogue\.ts$/ }, load) };
}

/** The error catalogue with all its codes, but without the texts that only the manual and other programs need. */
async function shortCatalogue(path, used) {
  const { code } = await transform(readFileSync(path, 'utf8'), { loader: 'ts' });
  const { CATALOGUE, REASONS } = await import(`data:text/javascript,${encodeURIComponent(code)}`);
  const entries = Object.entries(CATALOGUE).map(
    ([name, { advice }]) => `${name}: ${used.has(name) ? JSON.stringify({ advice }) : 'OTHER'}`,
  );
  return `const OTHER = ${JSON.stringify({ advice: OTHER_ADVICE })};
    export const CATALOGUE = { ${entries} };
    export const REASONS = { ${Object.keys(REASONS).map((name) => `${JSON.stringify(name)}: ''`)} };`;
}

// Bundles `barista/device` for browsers into one module without imports. The application's bundler minifies it.
import { readFileSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { build, transform } from 'esbuild';
import { licensesOf } from './bundle-console.mjs';

/** The codes whose default advice suits a device. That of the others is about replicas and the command line. */
const ADVISED = ['ERR_INVALID_KEY', 'ERR_OVERLOADED', 'ERR_CLOSED', 'ERR_CONFLICT', 'ERR_OUTCOME', 'ERR_INTERNAL'];

/** Returns the licenses of the packages in the module. */
export async function bundleBrowser(root, outdir) {
  const { metafile } = await build({
    metafile: true,
    absWorkingDir: root,
    entryPoints: { 'device-browser': 'src/device/browser/library.ts' },
    outdir,
    bundle: true,
    platform: 'browser',
    format: 'esm',
    target: 'es2022',
    minifySyntax: true,
    logLevel: 'warning',
    plugins: [{ name: 'catalogue', setup: ({ onLoad }) => onLoad({ filter: /error-catalogue\.ts$/ }, shortCatalogue) }],
  });
  const path = join(outdir, 'device-browser.js');
  writeFileSync(path, withPureConstants(readFileSync(path, 'utf8')));
  return licensesOf(root, Object.keys(metafile.inputs));
}

/** Marks constants such as `LIMIT = 8 * 1024` and `AT = PREFIX.length + 1` as pure. esbuild keeps unused arithmetic otherwise. */
function withPureConstants(code) {
  const arithmetic =
    /(?<=\b[A-Z][A-Z\d_]* = )(?:\w+(?: \*\*? \w+)+|[A-Z_]+\.length \+ \w+|Number\.MAX_SAFE_INTEGER)(?=[,;])/g;
  return code.replaceAll(arithmetic, '/* @__PURE__ */ (() => $&)()');
}

/** The error catalogue without the texts that only the manual and other programs need. */
async function shortCatalogue({ path }) {
  const { code } = await transform(readFileSync(path, 'utf8'), { loader: 'ts' });
  const { CATALOGUE } = await import(`data:text/javascript,${encodeURIComponent(code)}`);
  const short = Object.fromEntries(ADVISED.map((name) => [name, { advice: CATALOGUE[name].advice }]));
  return { contents: `export const CATALOGUE = ${JSON.stringify(short)}, REASONS = {};` };
}

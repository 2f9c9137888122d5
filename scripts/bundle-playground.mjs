// Bundles the playground, with its worker and its lessons, into the one file that `barista playground` serves.
import { readFileSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { build } from 'esbuild';
import { licensesOf } from './bundle-console.mjs';

export async function bundlePlayground(root, outdir) {
  const read = (path) => readFileSync(join(root, path), 'utf8').replaceAll('\r\n', '\n');
  const inputs = [];
  const bundle = async (entry, options) => {
    const { outputFiles, metafile } = await build({
      absWorkingDir: root,
      entryPoints: [`src/playground/${entry}`],
      bundle: true,
      minify: true,
      write: false,
      metafile: true,
      target: 'es2022',
      logLevel: 'warning',
      ...options,
    });
    inputs.push(...Object.keys(metafile.inputs));
    return outputFiles[0].text;
  };
  const shims = join(root, 'src/playground/node-shims.ts');
  const setup = ({ onResolve }) =>
    onResolve({ filter: /^node:|\/process-world\.js$/ }, ({ path }) =>
      path === 'node:events' ? undefined : { path: shims },
    );
  const forBrowser = { inject: [shims], alias: { 'node:events': 'events' }, plugins: [{ name: 'node-shims', setup }] };
  const load = async (entry) =>
    import(`data:text/javascript,${encodeURIComponent(await bundle(entry, { platform: 'node', format: 'esm' }))}`);
  const lessons = (await load('lessons.ts')).lessonsIn(read('docs/start/bayou.md'), read);
  const define = {
    WORKER_CODE: JSON.stringify(await bundle('worker/main.ts', forBrowser)),
    LESSONS: JSON.stringify(lessons),
  };
  const code = await bundle('page/main.ts', { ...forBrowser, define });
  const style = await bundle('page/style.css');
  const { documentOf } = await load('document.ts');
  // The file is passed on alone, so it has its own copy of the licenses.
  const licenses = [`barista\n\n${read('LICENSE')}`, ...licensesOf(root, inputs)].join('\n');
  const { version } = JSON.parse(read('package.json'));
  writeFileSync(join(outdir, 'playground.html'), documentOf({ code, style, licenses, version }));
}

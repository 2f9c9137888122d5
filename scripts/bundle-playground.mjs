// Bundles the playground, with its worker and its lessons, into the one file that `barista playground` serves.
import { readdirSync, readFileSync, writeFileSync } from 'node:fs';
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
  const lessons = readdirSync(join(root, 'examples/bayou'))
    .filter((name) => name.endsWith('.txt'))
    .sort()
    .map((name) => read(`examples/bayou/${name}`));
  const define = {
    WORKER_CODE: JSON.stringify(await bundle('worker/main.ts', forBrowser)),
    LESSONS: JSON.stringify(lessons),
  };
  const code = await bundle('page/main.ts', { ...forBrowser, define });
  const style = await bundle('page/style.css');
  const template = await bundle('document.ts', { platform: 'node', format: 'esm' });
  const { documentOf } = await import(`data:text/javascript,${encodeURIComponent(template)}`);
  // The file is passed on alone, so it has its own copy of the licenses.
  const licenses = [`barista\n\n${read('LICENSE')}`, ...licensesOf(root, inputs)].join('\n');
  const { version } = JSON.parse(read('package.json'));
  writeFileSync(join(outdir, 'playground.html'), documentOf({ code, style, licenses, version }));
}

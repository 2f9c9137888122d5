// Bundles the console's page into the static files that src/cli/console/http.ts serves.
import { readdirSync, readFileSync } from 'node:fs';
import { join } from 'node:path';
import { build } from 'esbuild';

const PAGE = 'src/console/page';

/** Returns the licenses of the packages in the page. */
export async function bundleConsole(root, outdir) {
  const { metafile } = await build({
    absWorkingDir: root,
    entryPoints: ['main.tsx', 'style.css', 'index.html', 'icon.svg'].map((name) => `${PAGE}/${name}`),
    entryNames: 'console',
    // The editor is a file of its own, which the page loads when it is first needed.
    splitting: true,
    chunkNames: 'console-[name]',
    tsconfig: 'src/tsconfig.console.json',
    loader: { '.html': 'copy', '.svg': 'copy' },
    outdir,
    bundle: true,
    minify: true,
    metafile: true,
    platform: 'browser',
    format: 'esm',
    target: 'es2022',
    logLevel: 'warning',
  });
  return licensesOf(root, Object.keys(metafile.inputs));
}

/** Returns the licenses of the packages that these files belong to. */
export function licensesOf(root, paths) {
  const packages = paths.flatMap((path) => /^.*node_modules\/(?:@[^/]+\/)?[^/]+/.exec(path) ?? []);
  return [...new Set(packages)].map((folder) => {
    const file = readdirSync(join(root, folder)).find((each) => each.startsWith('LICENSE'));
    return `${folder.split('node_modules/').at(-1)}\n\n${readFileSync(join(root, folder, file), 'utf8')}`;
  });
}

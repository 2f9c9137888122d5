/** Builds the manual, the playground and the API reference into one directory, and fails if a link in it is dead. */
import { execFileSync } from 'node:child_process';
import { join } from 'node:path';
import { build } from 'vitepress';
import { deadLinks } from './dead-links.mjs';
import { BASE, OUT, ROOT } from './paths.mjs';

const node = (...words) => execFileSync(process.execPath, words, { cwd: ROOT, stdio: 'inherit' });

// VitePress empties the directory, so it comes first.
await build(join(ROOT, 'docs/site'));
node('dist/src/bin/main.cjs', 'playground', '--out', join(OUT, 'playground.html'));
const typedoc = ['docs/api/node_modules/typedoc/bin/typedoc', '--options', 'docs/api/typedoc.json'];
node(...typedoc, '--out', join(OUT, 'api'), '--titleLink', BASE);

const dead = deadLinks(OUT, BASE);
if (dead.length > 0) {
  console.error(`dead links:\n${dead.join('\n')}`);
  process.exit(1);
}
console.log(`The site is in ${OUT}. Serve it at ${BASE}`);

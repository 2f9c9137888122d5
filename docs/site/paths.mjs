import { join, posix } from 'node:path';
import { fileURLToPath } from 'node:url';

export const ROOT = fileURLToPath(new URL('../..', import.meta.url));
export const OUT = join(ROOT, 'docs/site/dist');

/** The path at which the site is served, with a slash at each end. */
export const BASE = posix.join('/', process.env.SITE_BASE ?? '', '/');

/** A repository's host shows README.md for a directory, and a web server shows its index. */
export const indexed = (path) => path.replace(/README\.md$/, 'index.md');

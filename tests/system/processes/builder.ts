import { readFileSync } from 'node:fs';

/** The Node.js that built the bundles. Their code caches fit no other. */
export const BUILDER = readFileSync(new URL('../../../dist/builder.txt', import.meta.url), 'utf8');

/** Leaves a program only the cache that the build made. */
export const WITHOUT_USER_CACHE = { env: { ...process.env, NODE_DISABLE_COMPILE_CACHE: '1' } };

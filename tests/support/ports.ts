import { once } from 'node:events';
import { createServer } from 'node:net';

/*
 * Ports for servers that restart at the same address. An ephemeral port may go to any other socket while its server is
 * down. These are below the ephemeral range, and each worker of a run has its own block.
 */

const FIRST = 20_000;
const BLOCK = 500;
const BLOCKS = 24;

const block = FIRST + BLOCK * (Number(process.env['VITEST_POOL_ID'] ?? 0) % BLOCKS);
// Another run on this machine begins elsewhere.
let next = process.pid % BLOCK;

/** Returns the first of `count` neighbouring ports on which nobody listens. */
export async function freePort(count = 1) {
  for (let tries = 0; tries < BLOCK; tries++) {
    if (next + count > BLOCK) next = 0;
    const first = block + next;
    next += count;
    const free = await Promise.all(Array.from({ length: count }, (_, i) => isFree(first + i)));
    if (!free.includes(false)) return first;
  }
  throw new Error(`no ${count} ports are free from ${block} on`);
}

async function isFree(port) {
  const server = createServer().listen(port, '127.0.0.1');
  try {
    await once(server, 'listening');
  } catch {
    return false;
  }
  await new Promise((resolve) => server.close(resolve));
  return true;
}

import { createInterface } from 'node:readline';
import { onTestFinished } from 'vitest';
import { openReplica } from '../../src/server/library.js';
import { start } from '../cli/running.js';

/** Runs a command until the test ends. `first` is its first line of JSON, and `next` waits for a later one. */
export async function running(words, env = {}) {
  const child = start([...words, '--json'], { timeout: 0, env: { BARISTA_IN_MEMORY: 'true', ...env } });
  onTestFinished(async () => {
    child.kill();
    await child;
  });
  const lines = createInterface({ input: child.stdout })[Symbol.asyncIterator]();
  const next = async () => {
    const { done, value } = await lines.next();
    if (done) throw new Error(`barista ${words.join(' ')} exited: ${Buffer.from((await child).stderr)}`);
    return JSON.parse(value);
  };
  return { child, first: await next(), next };
}

/** Opens a replica in this process until the test ends, and returns it with its address. */
export async function embedded(id, options = {}) {
  const replica = await openReplica({ id, listen: 0, ...options });
  onTestFinished(() => replica.close());
  return { replica, at: `127.0.0.1:${replica.address.port}` };
}

export async function post(url, path, body, headers = {}) {
  const response = await fetch(new URL(path, url), { method: 'POST', body: JSON.stringify(body), headers });
  return { status: response.status, body: await response.json() };
}

/** Signs in as the page does. Returns a function that makes its calls, and rejects with their failures. */
export async function caller(url) {
  const { body: token } = await post(url, '/sign-in', { secret: new URL(url).hash.slice(1) });
  return async (name, request = {}) => {
    const { status, body } = await post(url, `/call/${name}`, request, { authorization: `Bearer ${token}` });
    return status === 200 ? body : Promise.reject(body);
  };
}

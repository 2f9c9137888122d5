import { join } from 'node:path';
import { expect, onTestFinished } from 'vitest';
import { openReplica } from '../../../src/server/library.js';
import { run } from '../../cli/running.js';
import { freshFolder } from '../../net/tls/certificates.js';
import { addressOf } from './shop.js';

export const DAY_MS = 86_400_000;

/** A CA directory with a depot, and the commands of its operator. The replicas run in this process, on loopback. */
export async function invitedShop(settings = {}) {
  const folder = freshFolder();
  const path = (name) => join(folder, name);
  const local = (words) => run(words.split(' '), { cwd: folder });
  const open = async (options) => {
    const replica = await openReplica({ listen: 0, ...options });
    onTestFinished(() => replica.close());
    return replica;
  };
  expect(await local('certs init certs --cluster shop --replicas depot --days 100')).toMatchObject({ status: 0 });
  const depot = await open({
    id: 'depot',
    cluster: 'shop',
    dataDir: freshFolder(),
    tls: { cert: path('certs/replica-depot.crt') },
    ...settings,
  });
  const signed = (words, authority = 'certs', at = depot) =>
    local(`${words} --authority ${authority} --at ${addressOf(at)} --timeout 60s`);
  const invite = async (id, options = '--days 100', out = `${id}.invite`) => {
    const result = await signed(`invite ${id} --out ${out} ${options}`);
    expect(result, result.error).toMatchObject({ status: 0 });
    return path(out);
  };
  /** Opens an invited replica, and waits until it has synced with the depot in both directions. */
  const joinAs = async (id, options = {}) => {
    const replica = await open('join' in options ? options : { join: await invite(id), ...options });
    await (await replica.session().put(`${id}/hello`, 'world')).replicated(2, { timeoutMs: 60_000 });
    await depot.session().put('latest', replica.origin);
    await expect.poll(() => valueAt(replica, 'latest')).toBe(replica.origin);
    return replica;
  };
  return { folder, path, local, open, depot, signed, invite, joinAs };
}

/** The whole days until a replica's certificate expires. */
export async function daysLeft(replica) {
  return Math.round(((await replica.status()).certificatesEnd - Date.now()) / DAY_MS);
}

export async function valueAt(replica, key) {
  return (await replica.session().get(key)).value;
}

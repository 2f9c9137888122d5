import { expect, onTestFinished, test } from 'vitest';
import { connect } from '../../src/client/library.js';
import { caller, embedded, running } from './running.js';

test('a member that lacks the data of its group is reported', async () => {
  const members = await Promise.all(['a', 'b', 'c'].map((id) => embedded(id, { group: 'shop' })));
  const client = await connect({ endpoints: members.map(({ at }) => at) });
  onTestFinished(() => client.close());
  await client.initGroup({ timeoutMs: 60_000 });
  const call = await caller((await running(['console', '--at', members[0].at])).first.console);
  const health = async () => {
    const { replicas, lacking } = await call('cluster');
    return [replicas.map(({ state, trouble }) => trouble ?? state).join(), lacking];
  };
  await expect.poll(health).toEqual(['up,up,up', []]);
  const listen = members[2].replica.address.port;
  await members[2].replica.close();
  await client.group.keys.put('k', 'v');
  await expect.poll(health).toEqual(['up,up,down', ['c']]);
  const { replica } = await embedded('c', { listen });
  await expect.poll(health).toEqual(['up,up,group not running', ['c']]);
  await replica.close();
  await embedded('c', { listen, group: 'shop' });
  await expect.poll(health).toEqual(['up,up,group data lost', ['c']]);
});

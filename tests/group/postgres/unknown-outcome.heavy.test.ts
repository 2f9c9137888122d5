import { randomUUID } from 'node:crypto';
import { readFileSync } from 'node:fs';
import { expect, test } from 'vitest';
import { MISSING } from './installed.js';
import { OperatedMembers, SOON } from './operator.js';
import { powerOff, processesOf, signal } from './processes.js';

const GUIDE = readFileSync(new URL('../../../docs/guide/postgres.md', import.meta.url), 'utf8');
const [CREATE, MARK, RESOLVE] = /### Unknown outcomes.*?```sql\n(.*?)```/s.exec(GUIDE)[1].split(';');

test.skipIf(MISSING !== null)("the guide's recipe tells each outcome", { timeout: 600_000 }, async () => {
  const members = new OperatedMembers(['a', 'b', 'c']);
  await members.begin();
  const [primary, standby] = await members.roles();
  await members.query(primary, `${CREATE}; create table payments (euros int)`);
  const begin = async (euros) => {
    const [id, till] = [randomUUID(), await members.connect(standby)];
    await till.query('begin');
    await till.query(MARK, [id]);
    await till.query('insert into payments values ($1)', [euros]);
    return { id, till };
  };
  const tookEffect = async ({ id }) => (await members.query(standby, RESOLVE.replace('$1', `'${id}'`)))[0][0];

  // The commit is still on its way when the client asks.
  const slow = await begin(1);
  const answer = tookEffect(slow);
  await expect.poll(() => processesOf(members, primary, /INSERT waiting/), SOON).toHaveLength(1);
  await slow.till.query('commit');
  expect(await answer).toBe(true);

  // The whole transaction is still on its way.
  const late = { id: randomUUID() };
  expect(await tookEffect(late)).toBe(false);
  await expect(slow.till.query(MARK, [late.id])).rejects.toMatchObject({ code: '23505' });

  // The primary fails with a commit that no standby has.
  const lost = await begin(2);
  signal(processesOf(members, primary, /walsender/), 'SIGSTOP');
  const commit = lost.till.query('commit').catch(({ code }) => code);
  await expect.poll(() => processesOf(members, primary, /COMMIT waiting/), SOON).toHaveLength(1);
  powerOff(members, primary);
  expect(await commit).toBe('08007');
  const next = await begin(3);
  await next.till.query('commit');
  expect(await Promise.all([slow, late, lost, next].map(tookEffect))).toEqual([true, false, false, true]);
  expect(await members.query(standby, 'select euros from payments order by 1')).toEqual([[1], [3]]);
});

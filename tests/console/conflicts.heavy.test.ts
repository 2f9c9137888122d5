import { setTimeout as sleep } from 'node:timers/promises';
import { expect, test } from 'vitest';
import { nameStamp } from '../../src/kv/core/model/write.js';
import { runHere } from '../cli/here.js';
import { caller, embedded, running } from './running.js';

test('all conflicts are resolved key by key, without those that arrive after the question', async () => {
  const [{ replica, at }, till, cart] = await Promise.all(['depot', 'till', 'cart'].map((id) => embedded(id)));
  const [winner, loser, ttlMs] = [replica.session(), till.replica.session(), 600_000];
  await cart.replica.session().put('log', 'older;');
  await sleep(5);
  for (const by of [1, 2, 3]) await loser.increment('count', by);
  for (const member of 'xy') await loser.addToSet('set', member);
  await loser.put('log', 'a;');
  await loser.append('log', 'b;');
  await loser.increment('text', 1);
  await loser.put('brief', 'lost', { ttlMs });
  for (const key of ['lasting', 'raced']) await loser.put(key, 'lost');
  await sleep(5);
  const won = { count: '100', set: '["z"]', log: 'W;', text: 'many', brief: 'won', raced: 'won' };
  for (const [key, value] of Object.entries(won)) await winner.put(key, value);
  await winner.put('lasting', 'won', { ttlMs });
  await replica.link('till', till.at);
  await replica.link('cart', cart.at);
  const listed = async () => (await winner.conflicts().toArray()).map(({ key }) => key).sort();
  await expect.poll(listed).toHaveLength(12);
  const call = await caller((await running(['console', '--at', at])).first.console);
  const all = { at: 'depot', prefix: '' };

  const { rows } = await call('conflicts', { ...all, from: '' });
  const rowOf = (key) => rows.find((row) => row.key === key);
  expect(rowOf('brief')).toMatchObject({ isReplacing: true, loser: { ttlMs }, winner: { ttlMs: null } });
  expect(rowOf('lasting')).toMatchObject({ loser: { ttlMs: null }, winner: { ttlMs } });
  const { loser: increment, current, isReplacing } = rowOf('text');
  expect(isReplacing).toBe(false);
  await expect(
    call('restore', { at: 'depot', key: 'text', stamp: increment.stamp, over: current.stamp }),
  ).rejects.toMatchObject({ message: expect.stringContaining('had no effect') });
  expect(await listed()).toEqual(rows.map(({ key }) => key).sort());

  const { cursor } = await call('conflictCount', all);
  await winner.putIfAbsent('raced', 'unseen');
  expect(await call('restoreAll', { ...all, cursor })).toEqual({
    count: 7,
    skipped: { inapplicable: 1, ttl: 2, newer: 1, superseded: 1 },
  });
  const values = await Promise.all(Object.keys(won).map(async (key) => (await winner.get(key)).value));
  expect(values).toEqual(['106', '["x","y","z"]', 'a;b;', 'many', 'won', 'won']);

  // The number of conflicts stays the same.
  const asked = await call('conflictCount', all);
  await winner.dismiss({ prefix: 'brief' });
  await winner.putIfAbsent('count', 'unseen');
  expect((await call('dismissAll', { ...all, cursor: asked.cursor })).count).toBe(asked.count - 1);
  expect(await listed()).toEqual(['count']);
});

/** A till's writes have lost to those of the depot, which has written each key again since. */
async function lostAndWrittenAgain() {
  const [{ replica, at }, till] = await Promise.all(['depot', 'till'].map((id) => embedded(id)));
  const [depot, loser] = [replica.session(), till.replica.session()];
  await loser.merge('form', '{"roof":"leaks","wall":"damp"}', 'json-merge-patch@1');
  await loser.put('note', 'lost');
  await loser.put('sheet', '{"roof":"leaks"}');
  await sleep(5);
  await depot.merge('form', '{"roof":"fine"}', 'json-merge-patch@1');
  await depot.put('note', 'winner');
  await depot.put('sheet', '{"roof":"fine"}');
  await replica.link('till', till.at);
  await expect.poll(() => depot.conflicts().count()).toBe(3);
  await depot.put('note', 'later');
  for (const key of ['form', 'sheet']) await depot.merge(key, '{"door":"jammed"}', 'json-merge-patch@1');
  const values = () => Promise.all(['form', 'note', 'sheet'].map(async (key) => (await depot.get(key)).value));
  return { depot, at, values };
}
const RESTORED = ['{"roof":"leaks","wall":"damp","door":"jammed"}', 'lost', '{"roof":"leaks","door":"jammed"}'];
const parsed = (texts) => texts.map((it) => (it.startsWith('{') ? JSON.parse(it) : it));

test('the console shows a later value that a restore replaces, and otherwise writes only the lost fields', async () => {
  const { at, values } = await lostAndWrittenAgain();
  const call = await caller((await running(['console', '--at', at])).first.console);
  const { rows } = await call('conflicts', { at: 'depot', prefix: '', from: '' });
  expect(rows).toMatchObject([
    { key: 'form', isReplacing: false, fields: ['/roof'] },
    { key: 'note', isReplacing: true, fields: null, current: { value: { text: 'later' } } },
    { key: 'sheet', isReplacing: false, fields: ['/roof'] },
  ]);

  const [, { loser, winner }] = rows;
  const unseen = call('restore', { at: 'depot', key: 'note', stamp: loser.stamp, over: winner.stamp });
  await expect(unseen).rejects.toMatchObject({ code: 'ERR_CONFLICT' });
  // This list is out of date, since it lacks the roof.
  await call('dismiss', { at: 'depot', key: 'form', stamp: rows[0].loser.stamp, fields: [] });
  await call('dismiss', { at: 'depot', key: 'sheet', stamp: rows[2].loser.stamp, fields: ['/roof'] });
  const left = (await call('conflicts', { at: 'depot', prefix: '', from: '' })).rows;
  expect(left.map(({ key }) => key)).toEqual(['form', 'note']);

  for (const { key, loser, current } of left)
    await call('restore', { at: 'depot', key, stamp: loser.stamp, over: current.stamp });
  expect(parsed(await values())).toEqual(parsed(RESTORED.with(2, '{"roof":"fine","door":"jammed"}')));
});

test('barista restore prints a later value that it replaces, and otherwise writes only the lost fields', async () => {
  const { depot, at, values } = await lostAndWrittenAgain();
  const remarks = [];
  for (const { key, lost } of await depot.conflicts().toArray())
    remarks.push((await runHere(['restore', key, nameStamp(lost.stamp), '--at', at])).error);
  expect(remarks).toEqual(['', expect.stringContaining('"later"'), '']);
  expect(parsed(await values())).toEqual(parsed(RESTORED));
});

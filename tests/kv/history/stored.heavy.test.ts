import * as fc from 'fast-check';
import { expect, onTestFinished, test, vi } from 'vitest';
import { REVISION_KEYS, revisionNameOf } from '../../../src/base/history-keys.js';
import { HISTORY_KEYS } from '../../../src/base/reserved-keys.js';
import { KeyArchive } from '../../../src/kv/core/bases/archive.js';
import { WriteLog } from '../../../src/kv/core/log/write-log.js';
import { newWrite } from '../../../src/kv/core/model/write.js';
import { ClaimedState } from '../../../src/kv/core/reads/claimed-state.js';
import { decodeRevision, headOf, piecesOf } from '../../../src/kv/history/revision.js';
import { DAY, HOUR, openOffice } from './office.js';

function spyOn(type, method) {
  const spy = vi.spyOn(type.prototype, method);
  onTestFinished(() => spy.mockRestore());
  return spy;
}

test('without a setting, a write neither stores nor looks for anything of the history', async () => {
  const { b, docs, pass } = await openOffice({ keepMs: 0 });
  for (const at of [undefined, b]) await docs('eva', at).put('1', {});
  const [walk, insert] = [spyOn(ClaimedState, 'walk'), spyOn(WriteLog, 'insert')];
  for (const at of [undefined, b, undefined]) {
    await docs('eva', at).put('1', {});
    await pass(1_000);
  }
  expect(insert.mock.calls.length).toBeGreaterThanOrEqual(3);
  expect(insert.mock.calls.filter(([{ key }]) => key !== 'k/1')).toEqual([]);
  expect(walk.mock.calls.filter(([prefix]) => prefix.startsWith(HISTORY_KEYS))).toEqual([]);
});

test('expired revisions leave nothing, also at a replica that was away meanwhile', async () => {
  const [bury, insert] = [spyOn(KeyArchive, 'bury'), spyOn(WriteLog, 'insert')];
  const { cluster, b, docs, pass, heal } = await openOffice({ keepMs: DAY, horizonMs: DAY });
  const storedRevisions = () =>
    [...new Set(insert.mock.contexts)].map(
      ({ archive }) =>
        [...archive.keys(), ...archive.deleted(null)].filter((key) => key.startsWith(REVISION_KEYS)).length,
    );
  for (let id = 0; id < 5; id++) await docs().put(`${id}`, {});
  await docs('eva', b).delete('0');
  await pass();
  expect(storedRevisions()).toEqual([6, 6]);
  cluster.partition(b);
  await docs().put('1', { away: true });
  await cluster.advance(5 * DAY);
  await heal();
  await pass(12 * HOUR);
  expect(storedRevisions()).toEqual([0, 0]);
  expect(new Set(bury.mock.calls.filter(([, it]) => it !== null).map(([key]) => key))).toEqual(new Set(['k/0']));
  expect(await docs('eva', b).get('1')).toEqual({ away: true });
});

test('a damaged revision is skipped, or is about the same key', async () => {
  const write = newWrite('a#1', 1e15, 'client', 1, 'k/1', { kind: 'put', value: Uint8Array.of(1, 2) });
  const before = {
    state: { kind: 'total', value: Uint8Array.of(3) },
    sinceMs: 5,
    stamps: [{ origin: 'b#1', acceptTime: 7 }],
  };
  const chain = { writes: 1, expiresMs: 99 };
  const revision = { write, user: 'ana', madeMs: 8, acceptedMs: 9, nextKey: 'k/2', undoes: [4], before, chain };
  const [[key, value]] = piecesOf(revision);
  const decode = (bytes) => decodeRevision(revisionNameOf(key), 'a#1', [bytes]);
  expect(decode(value)).toEqual(revision);

  const property = fc.property(fc.nat(value.length - 1), fc.nat(255), fc.nat(3), (at, byte, cut) => {
    const damaged = value.with(at, byte).slice(0, value.length - cut);
    expect([decode(damaged)?.write.key ?? 'k/1', headOf(key, damaged)?.key ?? 'k/1']).toEqual(['k/1', 'k/1']);
  });
  await fc.assert(property, { numRuns: 5_000 });
});

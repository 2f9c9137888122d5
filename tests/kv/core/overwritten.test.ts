import { expect, onTestFinished, test, vi } from 'vitest';
import type { ClientId } from '../../../src/base/ids.js';
import { kvMachine } from '../../../src/kv/machine/kv.js';
import { KvFolding } from '../../../src/kv/machine/kv-folding.js';
import { patch, put, Sites } from './sites.js';

/** A record with twelve edits, and a form that has read it. `save` counts the operations that the replica applies. */
function openedForm() {
  const [site] = new Sites().cluster('a');
  site.write('stock', put('{}'));
  for (let shelf = 0; shelf < 12; shelf++) site.write('stock', patch({ [`shelf${shelf}`]: 1 }));
  const operation = { ...patch({ shelf0: 2 }), read: kvMachine.digest(new TextEncoder().encode(site.get('stock'))) };
  const save = () => {
    const apply = vi.spyOn(KvFolding.prototype, 'apply');
    onTestFinished(() => apply.mockRestore());
    const request = { client: 'form' as ClientId, clientTime: 1, key: 'stock', operation, after: 0, needs: null };
    const { found = [] } = site.replica.accept(request, site.now);
    return { overwritten: found.map(({ value }) => new TextDecoder().decode(value)), applied: apply.mock.calls.length };
  };
  return { site, save };
}

test('a save of the value that was just read replays none of its edits', () => {
  expect(openedForm().save()).toEqual({ overwritten: [], applied: 0 });
});

test('a save after another write reports the value that it has overwritten', () => {
  const { site, save } = openedForm();
  site.write('stock', patch({ shelf0: 9 }));
  const other = site.get('stock');
  expect(save().overwritten).toEqual([other]);
});

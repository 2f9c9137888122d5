import { expect, test } from 'vitest';
import { Erasure } from '../../src/cli/admin/erasure.js';
import { VersionVector } from '../../src/kv/core/model/version-vector.js';

test.concurrent.each([
  { notices: ['other words'], noticeCodes: ['snapshot'], waits: true },
  { notices: ['other words'], noticeCodes: ['catching-up'], waits: true },
  { notices: ['it waits for the rest of a snapshot from replica b'], noticeCodes: ['refused'], waits: false },
])('an erasure waits for a snapshot: $waits, with the codes $noticeCodes', async ({ waits, ...notice }) => {
  const steps = [];
  const status = { seen: new VersionVector(), stable: 0, waitsFor: [], unmet: [] };
  const replica = {
    find: async () => ({ present: [], deleted: [] }),
    delete: async () => 0,
    dismiss: async () => 0,
    removeRevisions: async () => 0,
    removeReasons: async () => ({ held: 0, removed: 0 }),
    compact: async () => steps.push('compact'),
    purge: async () => steps.push('purge'),
    // The notice has gone by the second round.
    status: async () => (steps.length < 2 ? { ...status, ...notice } : status),
  };

  await new Erasure(new Map([['a', replica]]), () => undefined).run(new Set(['k']), 1, 1);

  expect(steps).toEqual(waits ? ['compact', 'compact', 'purge'] : ['compact', 'purge']);
});

import * as fc from 'fast-check';
import { expect, test } from 'vitest';
import { sameBytes } from '../../../src/base/byte-codec.js';
import { encodeCommand } from '../../../src/group/machine/group-codec.js';
import { GroupState } from '../../../src/group/machine/group-state.js';
import { cases } from '../../support/length.js';

const LIMITS = { nodesMax: 6, sessionsMax: 2, answerBytesMax: 2_000 };
const value = new Uint8Array([1]);

const number = fc.oneof(fc.nat(6), fc.constantFrom(2 ** 31, 2 ** 53 - 2, 2 ** 53 - 1));
const path = fc.oneof(
  fc.constantFrom(
    '/',
    '',
    'a',
    '/a',
    '/a/',
    '/a/b',
    '/a//b',
    '//',
    '/a/..',
    '/b',
    '\0',
    '/\ud800',
    `/${'a/'.repeat(2_000)}a`,
  ),
  fc.string(),
);
const version = fc.option(number);
const change = fc.oneof(
  fc.record({
    kind: fc.constant('create'),
    path,
    value: fc.uint8Array(),
    isEphemeral: fc.boolean(),
    isNumbered: fc.boolean(),
  }),
  fc
    .record({ kind: fc.constantFrom('set', 'put', 'remove', 'check'), path, version })
    .map((one) => (one.kind === 'set' || one.kind === 'put' ? { value, ...one } : one)),
  fc.record({ kind: fc.constant('put'), path, value: fc.constant(value), version: fc.constant(null), ttlMs: number }),
);
const action = fc.oneof(
  {
    weight: 5,
    arbitrary: fc.record({
      kind: fc.constant('change'),
      space: fc.constantFrom('tree', 'keys'),
      changes: fc.array(change, { maxLength: 3 }),
      now: number,
    }),
  },
  {
    weight: 1,
    arbitrary: fc.record({ kind: fc.constantFrom('open', 'end', 'expire'), timeoutMs: number, now: number }),
  },
);
const client = fc.constantFrom('', 'a', 'b', 'c', 'ü'.repeat(200));
const command = fc
  .record({ client, clientTime: fc.oneof(fc.nat(1_000), number), answered: fc.nat(3), action })
  .map(encodeCommand);
const damaged = fc
  .tuple(command, fc.nat(), fc.nat(255))
  .map(([bytes, at, byte]) => bytes.with(at % bytes.length, byte));
const cut = fc.tuple(command, fc.nat()).map(([bytes, at]) => bytes.subarray(0, at % bytes.length));
const entry = fc.oneof({ weight: 6, arbitrary: command }, damaged, cut, fc.uint8Array());

test('no entry crashes the state machine, or makes a member that restored a snapshot diverge', async () => {
  const check = (entries) => {
    const state = new GroupState(undefined, LIMITS);
    for (const [at, bytes] of entries.entries()) {
      const restored = new GroupState(undefined, LIMITS);
      restored.restore(state.snapshot());
      expect(restored.apply(at + 1, bytes)).toEqual(state.apply(at + 1, bytes));
      expect(sameBytes(restored.snapshot(), state.snapshot())).toBe(true);
    }
  };
  await fc.assert(fc.property(fc.array(entry, { maxLength: 40, size: 'max' }), check), cases(2_000));
});

function driven(limits) {
  const state = new GroupState(undefined, limits);
  let index = 0;
  const apply = (action, client = 'a', clientTime = index + 1) =>
    state.apply(++index, encodeCommand({ client, clientTime, answered: 0, action }));
  const put = (path, ...rest) =>
    apply({ kind: 'change', space: 'keys', changes: [{ kind: 'put', path, value, version: null }] }, ...rest);
  return { state, apply, put };
}

test('the highest version that a client can send is compared like any other', () => {
  const changes = [{ kind: 'check', path: 'k', version: Number.MAX_SAFE_INTEGER }];
  expect(driven().apply({ kind: 'change', space: 'keys', changes }).result).toMatchObject({ fault: 'version' });
});

test('the deepest tree is built, stored and removed', () => {
  const { state, apply } = driven();
  const paths = Array.from({ length: 2_048 }, (_, i) => '/a'.repeat(i + 1));
  const changes = paths.map((path) => ({ kind: 'put', path, value, version: null }));
  expect(apply({ kind: 'change', space: 'tree', changes }).events).toHaveLength(2_048);
  state.restore(state.snapshot());
  apply({
    kind: 'change',
    space: 'tree',
    changes: changes.toReversed().map(({ path }) => ({ kind: 'remove', path, version: null })),
  });
  expect(state.nodes('tree').size).toBe(1);
});

test('version 1 accepts what a released member accepts, and version 2 enforces the limits', () => {
  const { state, apply, put } = driven(LIMITS);
  for (let i = 0; i < 20; i++) expect(put(`k${i}`).result.kind).toBe('changed');
  for (const client of ['x', 'y', 'z'])
    expect(apply({ kind: 'open', timeoutMs: 1 }, client).result.kind).toBe('changed');
  expect(state).toMatchObject({ version: 1, needsUpgrade: true });

  apply({ kind: 'expire', now: 0 });
  expect(state).toMatchObject({ version: 2, needsUpgrade: false });
  expect(put('another').result).toMatchObject({ fault: 'full' });
  expect(put('k1').result.kind).toBe('changed');
  expect(apply({ kind: 'open', timeoutMs: 1 }, 'w').result).toMatchObject({ fault: 'full' });
  // The retry of a command whose answer was dropped is refused, not applied again.
  expect(put('k0', 'a', 1).result).toMatchObject({ fault: 'forgotten' });
  expect(state.nodes('keys').get('k0').version).toBe(1);
});

import * as fc from 'fast-check';
import { expect, test } from 'vitest';
import { encodeCommand } from '../../../src/group/machine/group-codec.js';
import { GroupState } from '../../../src/group/machine/group-state.js';
import { Nodes } from '../../../src/group/machine/nodes.js';
import { wrongPath } from '../../../src/group/machine/tree-path.js';

const bytes = (text) => new TextEncoder().encode(text);
const create = (path, more = {}) => ({
  kind: 'create',
  path,
  value: bytes(path),
  isEphemeral: false,
  isNumbered: false,
  ...more,
});

class Client {
  constructor(state, name = 'c') {
    this.state = state;
    this.name = name;
    this.time = 0;
    this.index = 0;
  }

  do(action, clientTime = ++this.time, answered = clientTime) {
    const command = { client: this.name, clientTime, answered, action };
    return this.state.apply(++this.index, encodeCommand(command));
  }

  change(...changes) {
    return this.do({ kind: 'change', space: 'tree', changes }).result;
  }
}

test('nodes are created below their parents, changed by version, and removed without children', () => {
  const client = new Client(new GroupState());
  expect(client.change(create('/a/b'))).toMatchObject({ fault: 'no parent' });
  expect(client.change(create('/a'), create('/a/b'))).toMatchObject({ kind: 'changed' });
  expect(client.change(create('/a'))).toMatchObject({ fault: 'exists', version: 1 });
  expect(client.change({ kind: 'remove', path: '/a', version: null })).toMatchObject({ fault: 'has children' });
  expect(client.change({ kind: 'set', path: '/a', value: bytes('2'), version: 1 })).toMatchObject({
    nodes: [{ path: '/a', version: 2 }],
  });
  expect(client.change({ kind: 'set', path: '/a', value: bytes('3'), version: 1 })).toMatchObject({
    fault: 'version',
    version: 2,
  });
  expect(client.state.nodes('tree').list('/')).toEqual(['a']);
  expect(client.state.nodes('tree').get('/a')?.value).toEqual(bytes('2'));
});

test('a batch is atomic: if its last change fails, none is applied and no event is emitted', () => {
  const client = new Client(new GroupState());
  client.change(create('/a'));
  const before = client.state.snapshot();
  const changes = [create('/a/n-', { isNumbered: true }), create('/b'), { kind: 'check', path: '/a', version: 7 }];
  const { result, events } = client.do({ kind: 'change', space: 'tree', changes }, 2, 1);
  expect(result).toEqual({ kind: 'fault', fault: 'version', at: 2, version: 1 });
  expect(events).toEqual([]);
  expect(client.state.nodes('tree').entries()).toEqual(new GroupStateOf(before).nodes('tree').entries());
});

class GroupStateOf extends GroupState {
  constructor(snapshot) {
    super();
    this.restore(snapshot);
  }
}

test('sequential nodes sort by their number, which is never reused', () => {
  const client = new Client(new GroupState());
  client.change(create('/q'));
  const paths = [1, 2].map(() => client.change(create('/q/n-', { isNumbered: true })).nodes[0].path);
  expect(paths).toEqual(['/q/n-0000000000', '/q/n-0000000001']);
  client.change({ kind: 'remove', path: paths[1], version: null });
  expect(client.change(create('/q/n-', { isNumbered: true }))).toMatchObject({ nodes: [{ path: '/q/n-0000000002' }] });
});

test('an ephemeral node requires a session, and is deleted with it', () => {
  const client = new Client(new GroupState());
  const lock = create('/lock', { isEphemeral: true });
  expect(client.change(lock)).toMatchObject({ fault: 'no session' });
  client.do({ kind: 'open', timeoutMs: 1_000 });
  expect(client.change(lock)).toMatchObject({ kind: 'changed' });
  expect(client.change(create('/lock/below'))).toMatchObject({ fault: 'parent is ephemeral' });
  expect(client.state.sessions()).toEqual(new Map([['c', { timeoutMs: 1_000, opened: client.index - 2 }]]));
  const { events } = client.do({ kind: 'end' });
  expect(events).toEqual([{ path: '/lock', version: 0, space: 'tree', index: client.index }]);
  expect(client.state.nodes('tree').get('/lock')).toBeNull();
});

test('a retried command is executed once and gets its first result, even after a snapshot', () => {
  const client = new Client(new GroupState());
  const add = { kind: 'change', space: 'tree', changes: [create('/a')] } as const;
  const first = client.do(add, 1, 1);
  const restored = new GroupStateOf(client.state.snapshot());
  for (const state of [client.state, restored]) {
    client.state = state;
    expect(client.do(add, 1, 1)).toEqual({ ...first, events: [] });
  }
});

test('a snapshot holds the state at its start, whatever changes between its steps', () => {
  const client = new Client(new GroupState());
  for (let i = 0; i < 5_000; i++) client.change(create(`/n${i}`));
  const before = client.state.snapshot();
  const steps = client.state.encode();
  let step = steps.next();
  let count = 1;
  for (; !step.done; step = steps.next(), count++) {
    client.change({ kind: 'remove', path: `/n${4_999 - count}`, version: null });
    client.change({ kind: 'set', path: '/n1', value: bytes(`${count}`), version: null }, create(`/more${count}`));
  }
  expect(count).toBeGreaterThan(2);
  expect(step.value).toEqual(before);
  expect(client.state.snapshot()).not.toEqual(before);
});

test('a command whose result was evicted is not reported as executed', () => {
  const client = new Client(new GroupState());
  for (let i = 0; i < 1_030; i++) client.do({ kind: 'change', space: 'tree', changes: [create(`/n${i}`)] }, i + 2, 1);
  expect(client.do({ kind: 'change', space: 'tree', changes: [create('/late')] }, 1, 1).result).toMatchObject({
    fault: 'forgotten',
  });
  expect(client.state.nodes('tree').get('/late')).toBeNull();
});

test('a member restored from a snapshot reaches the same state as one that applied the whole log', async () => {
  const path = fc.constantFrom('/a', '/b', '/a/c', '/a/d', '/a/c/e');
  const version = fc.option(fc.nat(3));
  const value = fc.uint8Array({ maxLength: 3 });
  const change = fc.oneof(
    fc.record({
      kind: fc.constant('create'),
      path,
      value,
      isEphemeral: fc.boolean(),
      isNumbered: fc.boolean(),
    }),
    fc.record({ kind: fc.constantFrom('set', 'put'), path, value, version }),
    fc.record({ kind: fc.constant('remove'), path, version }),
  );
  const action = fc.oneof(
    {
      weight: 8,
      arbitrary: fc.record({
        kind: fc.constant('change'),
        space: fc.constantFrom('tree', 'keys'),
        changes: fc.array(change, { minLength: 1, maxLength: 3 }),
      }),
    },
    fc.constant({ kind: 'open', timeoutMs: 5 }),
    fc.constant({ kind: 'end' }),
  );
  const command = fc.record({
    client: fc.constantFrom('c', 'd'),
    clientTime: fc.integer({ min: 1, max: 20 }),
    answered: fc.nat(10),
    action,
  });
  await fc.assert(
    fc.property(fc.array(command, { maxLength: 30 }), fc.nat(30), (commands, cut) => {
      const whole = new GroupState();
      let late = new GroupState();
      for (const [i, each] of commands.entries()) {
        if (i === cut) late = new GroupStateOf(whole.snapshot());
        const answer = whole.apply(i + 1, encodeCommand(each));
        if (i >= cut) expect(late.apply(i + 1, encodeCommand(each))).toEqual(answer);
      }
      if (commands.length > cut) expect(late.snapshot()).toEqual(whole.snapshot());
    }),
  );
});

test('nodes beyond the capacity are refused, and removal still works', () => {
  const nodes = new Nodes(true, [], 20);
  const put = (path, length) => ({ kind: 'put', path, value: new Uint8Array(length), version: null });
  expect(nodes.change([put('/a', 10)], null, 1).result).toMatchObject({ kind: 'changed' });
  expect(nodes.change([put('/b', 1), put('/c', 9)], null, 2).result).toMatchObject({ fault: 'full', at: 1 });
  expect(nodes.list('/')).toEqual(['a']);
  expect(nodes.change([{ kind: 'remove', path: '/a', version: null }, put('/c', 9)], null, 3).result).toMatchObject({
    kind: 'changed',
  });
});

test.each(['', 'a', '/', '/a/', '/a//b', '/a/..'])('%j is not a valid path', (path) =>
  expect(wrongPath(path)).not.toBeNull(),
);
test.each(['/a', '/a b/é', '/.x'])('%j is a path', (path) => expect(wrongPath(path)).toBeNull());

test('a write alone has the same effect as in a batch', async () => {
  const write = fc.record(
    {
      kind: fc.constantFrom('put', 'put', 'set'),
      path: fc.constantFrom('a', 'b'),
      value: fc.uint8Array({ maxLength: 12 }),
      version: fc.option(fc.nat(3), { freq: 2 }),
      ttlMs: fc.constant(50),
    },
    { requiredKeys: ['kind', 'path', 'value', 'version'] },
  );
  await fc.assert(
    fc.property(fc.array(write), (writes) => {
      const [alone, batched] = [new Nodes(false, [], 16), new Nodes(false, [], 16)];
      for (const [at, change] of writes.entries()) {
        const one = alone.change([change], null, at + 1);
        const { result, events } = batched.change([change, { kind: 'check', path: 'z', version: 0 }], null, at + 1);
        const first = result.kind === 'changed' ? { ...result, nodes: result.nodes.slice(0, 1) } : result;
        expect(one).toEqual({ result: first, events });
        expect([alone.all(), alone.bytes, alone.nextExpiry]).toEqual([
          batched.all(),
          batched.bytes,
          batched.nextExpiry,
        ]);
      }
    }),
  );
});

import { seededRandom } from '../../../src/base/random.js';
import { encodeCommand } from '../../../src/group/machine/group-codec.js';
import { GroupState } from '../../../src/group/machine/group-state.js';

const bytes = (text) => new TextEncoder().encode(text);
const textOf = (value) => new TextDecoder().decode(value);

/**
 * Plays a random history with the machine that members run: clients whose operations overlap, each of which takes effect
 * at one moment. Some changes get no answer.
 */
export function playGroupHistory(seed, { steps = 40, clients = 3, keys = 2, hasTree = true, unanswered = 10 } = {}) {
  const random = seededRandom(seed);
  const pick = (from) => from[random.below(from.length)];
  const state = new GroupState();
  const busy = new Map();
  const events = [];
  const sessions = new Set();
  const free = Array.from({ length: clients }, (_, i) => `c${i + 1}`);
  let [index, count, time] = [0, 0, 0];
  const older = [];

  const part = (space) => {
    const version = random.below(3) === 0 ? { version: random.below(4) } : {};
    const value = `${++count}`;
    if (space === 'keys') {
      const path = `k${random.below(keys)}`;
      const kind = pick(['put', 'put', 'put', 'remove', 'check']);
      if (kind === 'check') return { kind, path, version: random.below(4) };
      return kind === 'remove' ? { kind, path, ...version } : { kind, path, value, ...version };
    }
    const path = pick(['/a', '/b', '/a/x', '/a/y', '/b/x']);
    const kind = pick(['create', 'create', 'create', 'set', 'put', 'remove', 'check']);
    if (kind === 'check') return { kind, path, version: random.below(4) };
    if (kind === 'remove') return { kind, path, ...version };
    if (kind !== 'create') return { kind, path, value, ...version };
    const ephemeral = random.below(4) === 0 ? { ephemeral: true } : {};
    const numbered = random.below(4) === 0 ? { sequential: true } : {};
    return { kind, path, value, ...ephemeral, ...numbered };
  };

  const begin = (client) => {
    const space = hasTree && random.below(2) === 0 ? 'tree' : 'keys';
    const common = { client, space, begin: time };
    if (random.below(3) === 0) {
      const path = space === 'keys' ? `k${random.below(keys)}` : pick(['/', '/a', '/b', '/a/x', '/a/y']);
      const at = pick(['current', 'current', 'here']);
      return { type: 'groupRead', ...common, path, at, isList: random.below(3) === 0 };
    }
    if (hasTree && random.below(8) === 0) {
      const kind = sessions.has(client) ? pick(['open', 'end']) : 'open';
      return { type: 'groupChange', ...common, space: 'tree', parts: [{ kind }] };
    }
    const parts = Array.from({ length: random.below(5) === 0 ? 2 : 1 }, () => part(space));
    return { type: 'groupChange', ...common, parts };
  };

  const carryOut = (event) => {
    if (event.type === 'groupRead') {
      const { isList, ...read } = event;
      const { nodes, index: at } = read.at === 'here' && older.length > 0 ? pick(older.slice(-3)) : snapshot();
      const node = nodes[event.space].get(event.path);
      const below = isList ? { below: belowOf(nodes[event.space], event) } : {};
      const found =
        node === undefined ? { outcome: 'absent' } : { outcome: 'found', value: node.value, version: node.version };
      return { ...read, index: at, ...found, ...below };
    }
    index += 1 + random.below(2);
    const [first] = event.parts;
    const { client } = event;
    if (first.kind === 'open') sessions.add(client);
    if (first.kind === 'end') sessions.delete(client);
    const action =
      first.path === undefined
        ? { kind: first.kind, timeoutMs: 1_000 }
        : { kind: 'change', space: event.space, changes: event.parts.map(changeOf) };
    const { result } = state.apply(index, encodeCommand({ client, clientTime: ++count, answered: count, action }));
    older.push(snapshot());
    if (result.kind === 'fault') {
      return { ...event, outcome: 'refused', index, fault: [result.fault, result.at, result.version] };
    }
    return { ...event, outcome: 'changed', index, nodes: result.nodes.map(({ path, version }) => [path, version]) };
  };

  const snapshot = () => {
    const all = (space) =>
      new Map(
        state
          .nodes(space)
          .entries()
          .map(([path, { value, version }]) => [path, { value: textOf(value), version }]),
      );
    return { index, nodes: { tree: all('tree'), keys: all('keys') } };
  };
  older.push(snapshot());

  for (let step = 0; step < steps || busy.size > 0; step++) {
    time += 1 + random.below(3);
    // A session without heartbeats expires.
    if (sessions.size > 0 && random.below(20) === 0) {
      const client = pick([...sessions]);
      sessions.delete(client);
      index += 1;
      state.apply(index, encodeCommand({ client, clientTime: 0, answered: 0, action: { kind: 'end' } }));
      older.push(snapshot());
    }
    const client = step < steps && free.length > 0 && random.below(2) === 0 ? free.shift() : null;
    if (client !== null) {
      busy.set(client, { event: begin(client), answer: null });
      continue;
    }
    if (busy.size === 0) continue;
    const [name, operation] = pick([...busy]);
    if (operation.answer === null) {
      operation.answer = carryOut(operation.event);
      continue;
    }
    busy.delete(name);
    const { answer } = operation;
    if (answer.type === 'groupChange' && answer.parts[0].path !== undefined && random.below(100) < unanswered) {
      const { index: _, nodes: __, fault: ___, ...asked } = answer;
      events.push({ ...asked, end: null, outcome: 'unknown' });
      // The client gets a new identity, since it does not know the outcome of the operation.
      free.push(`${name}'`);
    } else {
      events.push({ ...answer, end: time });
      free.push(name);
    }
  }
  return events;
}

function changeOf({ kind, path, value = '', version = null, ephemeral = false, numbered = false }) {
  if (kind === 'create') return { kind, path, value: bytes(value), isEphemeral: ephemeral, isNumbered: numbered };
  if (kind === 'remove' || kind === 'check') return { kind, path, version };
  return { kind, path, value: bytes(value), version };
}

function belowOf(nodes, { space, path }) {
  const all = [...nodes.keys()];
  if (space === 'keys') return all.filter((key) => key !== path && key.startsWith(path));
  const above = path === '/' ? '/' : `${path}/`;
  return all
    .filter((other) => other.startsWith(above) && other.length > above.length)
    .map((other) => other.slice(above.length))
    .filter((name) => !name.includes('/'));
}

/** Changes one reply, which usually makes it invalid. */
export function spoilt(events, seed) {
  const random = seededRandom(seed);
  const at = random.below(events.length);
  const event = events[at];
  const change = () => {
    if (event.type === 'groupRead') {
      const other = events[random.below(events.length)];
      if (event.outcome === 'absent') return { outcome: 'found', value: '1', version: 1 };
      if (random.below(2) === 0) return { version: event.version + 1 };
      return { value: other.value ?? other.parts?.[0].value ?? '0' };
    }
    if (event.outcome === 'refused')
      return { outcome: 'changed', fault: undefined, nodes: event.parts.map(({ path }) => [path, 1]) };
    if (event.outcome === 'changed' && event.nodes.length > 0) {
      return { nodes: event.nodes.map(([path, version]) => [path, version + random.below(3)]) };
    }
    return {};
  };
  return events.map((each, i) => (i === at ? { ...each, ...change() } : each));
}

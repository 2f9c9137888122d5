import { readFileSync } from 'node:fs';
import { crc32 } from 'node:zlib';
import { seededRandom } from '../../../dist/src/base/random.js';

/*
 * Small Bayou-style stores, correct and faulty. Each is the one store below with a few switches, and
 * `node stores.mjs NAME < script` is its master. `gossip` is the chance, in tenths, that a link syncs after a command.
 */

export const CORRECT = {
  'Lamport clocks': {},
  'the lower ID wins': { tie: -1, gossip: 2 },
  'skewed wall clocks': { clock: 'wall', gossip: 1 },
  'a counter at each server': { clock: 'local', gossip: 1 },
  'instant gossip': { gossip: Number.POSITIVE_INFINITY },
  'a vector for each key': { session: 'key', gossip: 1 },
  'a cache in the client': { cache: true, gossip: 1 },
  'a client that repairs its server': { repair: true, gossip: 1 },
  'logs, colours, CRLF and echoed puts': { chatty: true, gossip: 1 },
};

/** Correct unless ERR_DEP is forbidden for a key that the client has never used. */
export const WHOLE_SESSION = {
  'a vector for each session': { session: 'whole', gossip: 1 },
  'refused puts': { session: 'whole', refusesPuts: true, gossip: 1 },
};

/** Correct only if ERR_KEY is allowed for a key that the client knows. */
export const KEY_FIRST = { keyFirst: true, gossip: 1 };

export const FAULTY = {
  'no tie-break': { tie: 0 },
  'two rounds of stabilize': { rounds: 2 },
  'never relays': { ownOnly: true },
  'stabilize ignores partitions': { leaks: true },
  'reads are not remembered': { forgets: 'get' },
  'puts are not remembered': { forgets: 'put' },
  'a move loses the session': { forgets: 'move' },
  'a put ignores the session': { blindPut: true },
  'a kill drops replicated writes': { purges: true },
  'refuses an equal version': { offByOne: true },
  'always ERR_DEP': { refuses: true },
  'compares times as text': { asText: true },
};

/** Returns the lines that a store prints for a script. */
export function outputOf(traits, script) {
  const store = new Store(traits, seededRandom(crc32(script)));
  for (const line of script.split('\n').filter(Boolean)) store.run(line);
  return store.output;
}

class Store {
  output = [];
  servers = new Map();
  clients = new Map();
  now = 0;

  constructor(traits, random) {
    this.traits = traits;
    this.random = random;
  }

  run(line) {
    const [command, ...args] = line.split(' ');
    const { chatty, gossip = 0 } = this.traits;
    this.now += 10;
    if (chatty) this.output.push(`\x1b[34m[master]\x1b[0m 12:00:${this.now}: running ${line}`, '', 'x: is a key');
    this[command](...args);
    for (let left = gossip > 10 ? this.servers.size : 1; left > 0; left--)
      this.round((server, peer) => server.peers.has(peer.id) && this.random.below(10) < gossip);
  }

  joinServer(id) {
    for (const { peers } of this.servers.values()) peers.add(id);
    const peers = new Set(this.servers.keys());
    this.servers.set(id, { id, peers, data: new Map(), log: new Set(), time: 0, skew: this.random.below(2_000) });
  }

  killServer(id) {
    this.servers.delete(id);
    for (const client of this.clients.values()) client.links.delete(id);
    for (const server of this.traits.purges ? this.servers.values() : []) {
      const kept = [...server.log].filter(({ origin }) => origin !== id);
      Object.assign(server, { log: new Set(), data: new Map() });
      for (const write of kept) this.take(server, write);
    }
  }

  joinClient(id, server) {
    this.clients.set(id, { links: new Set([server]), seen: new Map(), needs: new Map() });
  }

  breakConnection(a, b) {
    if (this.clients.has(a)) return this.clients.get(a).links.delete(b);
    this.servers.get(a).peers.delete(b);
    this.servers.get(b).peers.delete(a);
  }

  createConnection(a, b) {
    const client = this.clients.get(a);
    if (this.traits.forgets === 'move') client?.seen.clear();
    if (client !== undefined) return client.links.add(b);
    this.servers.get(a).peers.add(b);
    this.servers.get(b).peers.add(a);
  }

  stabilize() {
    for (let left = this.traits.rounds ?? this.servers.size; left > 0; left--)
      this.round((server, peer) => this.traits.leaks || server.peers.has(peer.id));
  }

  printStore(id) {
    for (const { key, value } of this.servers.get(id).data.values())
      this.output.push(this.traits.chatty ? `${key}\t:\t\x1b[1m${value}\x1b[0m\r` : `${key}:${value}`);
  }

  put(id, key, value) {
    const { refusesPuts, blindPut, clock, forgets, chatty } = this.traits;
    const [client, server] = this.route(id);
    if (refusesPuts && !this.needsOf(client, key).isSubsetOf(server.log)) return this.output.push(`${key}:ERR_DEP`);
    const floor = blindPut ? 0 : (client.seen.get(key)?.time ?? 0);
    server.time = Math.max(clock === 'wall' ? this.now + server.skew : server.time, floor) + 1;
    const write = { key, value, time: server.time, origin: server.id, number: this.now };
    this.take(server, write);
    if (forgets !== 'put') this.remember(client, server, key, write);
    if (chatty) this.output.push(`${key}:${value}`);
  }

  get(id, key) {
    const { repair, session, offByOne, keyFirst, refuses, cache, forgets } = this.traits;
    const [client, server] = this.route(id);
    if (server === undefined) return this.output.push(`${key}:ERR_CONN`);
    const seen = client.seen.get(key);
    if (repair && seen) this.take(server, seen);
    const write = server.data.get(key);
    const isBehind = session
      ? !this.needsOf(client, key).isSubsetOf(server.log)
      : seen && (!write || this.compare(write, seen) < (offByOne && write.origin !== server.id ? 1 : 0));
    if (keyFirst && !write) return this.output.push(`${key}:ERR_KEY`);
    if (isBehind || (refuses && write)) return this.output.push(`${key}:${cache ? seen.value : 'ERR_DEP'}`);
    this.output.push(`${key}:${write?.value ?? 'ERR_KEY'}`);
    if (forgets !== 'get') this.remember(client, server, key, write);
  }

  /** A client with several links uses any. */
  route(id) {
    const client = this.clients.get(id);
    return [client, this.servers.get([...client.links][this.random.below(client.links.size)])];
  }

  compare(a, b) {
    const { asText, tie = 1 } = this.traits;
    const byTime = asText ? `${a.time}`.localeCompare(`${b.time}`) : a.time - b.time;
    return byTime || tie * (a.origin.localeCompare(b.origin) || a.number - b.number);
  }

  take(server, write) {
    const known = server.data.get(write.key);
    if (known === undefined || this.compare(write, known) > 0) server.data.set(write.key, write);
    if (!this.traits.clock) server.time = Math.max(server.time, write.time);
    server.log.add(write);
  }

  round(isLinked) {
    for (const server of this.servers.values()) {
      for (const peer of this.servers.values().filter((it) => isLinked(server, it)))
        for (const write of peer.log) if (!this.traits.ownOnly || write.origin === peer.id) this.take(server, write);
    }
  }

  needsOf({ needs }, key) {
    return needs.getOrInsert(this.traits.session === 'whole' ? '' : key, new Set());
  }

  remember(client, server, key, write) {
    if (this.traits.session) for (const it of server.log) this.needsOf(client, key).add(it);
    const seen = client.seen.get(key);
    if (write && (seen === undefined || this.compare(write, seen) > 0)) client.seen.set(key, write);
  }
}

if (import.meta.main) {
  const traits = { ...CORRECT, ...WHOLE_SESSION, ...FAULTY, 'ERR_KEY first': KEY_FIRST }[process.argv[2]];
  console.log(outputOf(traits, readFileSync(0, 'utf8')).join('\n'));
}

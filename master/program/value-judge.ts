import { Stage } from '../picture/stage.js';
import type { Answered, Breach, Command } from './dialogue.js';

/*
 * Judges a run by its printed values alone. It must hold for every tie-break, clock and background sync, so it keeps two
 * bounds for each server: the writes that it may have after the fastest gossip, and those that it must have after the
 * slowest, which is `stabilize` alone.
 *
 * Results also order the writes of a key. A correct store has one fixed order for each key, so a cycle is a failure, and
 * its edges are the explanation.
 */

/** The commands whose effect the judge knows. */
const KNOWN: ReadonlySet<string> = new Set([
  ...['joinServer', 'joinServers', 'killServer', 'joinClient', 'breakConnection', 'createConnection'],
  ...['partition', 'chain', 'heal', 'stabilize', 'sleep', 'put', 'get', 'printStore'],
]);

/** The two questions that assignments answer differently. */
export interface Rules {
  /** A client may get ERR_KEY, in place of ERR_DEP, for a key that it has written or read. */
  readonly allowErrKey?: true;
  /** A client may not get ERR_DEP for a key that it has never used. */
  readonly forbidErrDep?: true;
}

/** A write, or a visit: all that a server had at one request. A visit spreads like a write, and covers any session vector. */
type Fact = Write | symbol;

interface Write {
  readonly key: string;
  readonly value: string;
  readonly line: number;
  /** The session of its writer, which a reader may inherit. */
  readonly needs: ReadonlySet<Fact>;
  /** The writes that are known to be newer. */
  readonly newer: Map<Write, Edge>;
}

interface Edge {
  readonly rule: string;
  readonly reason: string;
}

interface Sighting {
  readonly server: string;
  readonly value: string;
  readonly line: number;
}

interface Server {
  readonly id: string;
  may: Set<Write>;
  must: Set<Fact>;
  /** What the last `stabilize` had to give it, and that command's line. */
  held: readonly Write[];
  stabilized: number;
  /** The keys that cannot have changed since then, each with its first printed value. A partition shares one map. */
  settled: Map<string, Sighting | null>;
}

interface Client {
  needs: Set<Fact>;
  /** The writes that it has made or read. It may answer from a cache, or pass them to its next server. */
  readonly knows: Set<Write>;
  readonly used: Set<string>;
  readonly lastPut: Map<string, Write>;
  readonly lastRead: Map<string, { readonly write: Write; readonly line: number }>;
}

/** Returns the first command that keeps a script from being judged by values, with the reason; null if none does. */
export function whyUnjudged(commands: readonly Command[]): { readonly line: number; readonly reason: string } | null {
  const stage = new Stage();
  const written = new Set<string>();
  for (const { line, name, args } of commands) {
    if (!KNOWN.has(name)) return { line, reason: `the effect of ${name} is unknown` };
    stage.apply(name, args);
    if (name !== 'put') continue;
    const [client = '', key = '', value = ''] = args;
    if (stage.serversOf(client).length === 0)
      return { line, reason: 'a put without a link may or may not take effect' };
    if (value.startsWith('ERR_')) return { line, reason: 'the value looks like an error' };
    if (written.has(nameOf(key, value))) return { line, reason: 'an earlier put has the same key and value' };
    written.add(nameOf(key, value));
  }
  return null;
}

/** Returns the first result that no correct store can print; null if there is none. `whyUnjudged` must accept the script. */
export function judgeValues(commands: readonly Answered[], rules: Rules): Breach | null {
  const judge = new ValueJudge(
    rules,
    new Set(commands.flatMap(({ name, args }) => (name === 'put' ? (args[1] ?? []) : []))),
  );
  for (const command of commands) if (judge.breach === null) judge.take(command);
  return judge.breach;
}

class ValueJudge {
  breach: Breach | null = null;
  readonly #rules: Rules;
  readonly #keys: ReadonlySet<string>;
  readonly #stage = new Stage();
  readonly #servers = new Map<string, Server>();
  readonly #clients = new Map<string, Client>();
  readonly #writes = new Map<string, Write>();
  #line = 0;

  constructor(rules: Rules, keys: ReadonlySet<string>) {
    this.#rules = rules;
    this.#keys = keys;
  }

  take(command: Answered): void {
    const { name, args, answers, line } = command;
    const [id = '', key = '', value = ''] = args;
    this.#line = line;
    const links = this.#stage.links.length;
    this.#stage.apply(name, args);
    if (name === 'stabilize') this.#stabilize();
    else if (name === 'printStore') this.#printStore(this.#server(id), command);
    else if (name === 'put' || name === 'get') {
      const printed = answers[0]?.value;
      const servers = this.#serversOf(id);
      if (printed === 'ERR_DEP') this.#refused(id, servers, name === 'get' ? key : null);
      else if (name === 'put' && printed !== undefined)
        this.#fail(['needless-refusal'], `Client ${id} has a link, and its put fails with ${printed}.`);
      else if (name === 'put') this.#put(id, servers, key, value);
      else if (servers.length > 0) this.#get(id, servers, key, printed as string);
      // Even ERR_KEY may leave a vector in the session.
      this.#client(id).used.add(key);
      this.#noteVisit(id);
    } else this.#rearranged(command, links);
    this.#gossip();
  }

  /** Notes a change of the servers or links. `links` is their earlier number. */
  #rearranged({ name, args: [id = '', other = ''] }: Command, links: number): void {
    const isOfClient = (it: string): boolean =>
      this.#stage.lanes.some((lane) => lane.id === it && lane.role === 'client');
    // A server that joins again may have kept its data, and need not have.
    if (name === 'killServer') Object.assign(this.#server(id), { must: new Set(), held: [], settled: new Map() });
    else if (name === 'breakConnection' || name === 'sleep') return;
    else if (name === 'joinClient' || name === 'createConnection')
      for (const it of [id, other].filter(isOfClient)) this.#noteVisit(it);
    // A new link may bring any write. A layout may also create one link and cut another.
    if (this.#stage.links.length <= links && name !== 'partition' && name !== 'chain') return;
    const changed = name === 'createConnection' ? this.#partitionOf(id) : this.#partitions().flat();
    for (const server of changed) server.settled.clear();
  }

  #stabilize(): void {
    for (const servers of this.#partitions()) {
      const must = servers.reduce((all, server) => all.union(server.must), new Set<Fact>());
      const held = [...must].filter((fact) => typeof fact !== 'symbol');
      const settled = new Map<string, Sighting | null>(Array.from(this.#keys, (key) => [key, null]));
      for (const server of servers)
        Object.assign(server, { must: new Set(must), held, settled, stabilized: this.#line });
    }
  }

  #printStore(server: Server, { answers }: Answered): void {
    for (const { key, value } of answers) this.#shown([server], key, value);
    for (const key of this.#keys) if (!answers.some((it) => it.key === key)) this.#shown([server], key, 'ERR_KEY');
  }

  /** `key` is null for a put. */
  #refused(id: string, servers: readonly Server[], key: string | null): void {
    const { needs, used } = this.#client(id);
    const [server] = servers;
    if (server === undefined) return;
    if (servers.every(({ must }) => needs.isSubsetOf(must))) {
      const reason = `Server ${server.id} has all that client ${id} has written or can have seen, and yet answers ERR_DEP.`;
      this.#fail(['needless-refusal'], reason);
    } else if (this.#rules.forbidErrDep === true && key !== null && !used.has(key))
      this.#fail(['refused-unused-key'], `Client ${id} has never used ${key}, and yet gets ERR_DEP.`);
  }

  #put(id: string, servers: readonly Server[], key: string, value: string): void {
    const client = this.#client(id);
    this.#noteVisit(id);
    const write: Write = { key, value, line: this.#line, needs: new Set(client.needs), newer: new Map() };
    const last = client.lastPut.get(key);
    this.#order(
      last,
      write,
      'monotonic-writes',
      `client ${id} put them in that order (lines ${last?.line} and ${write.line})`,
    );
    this.#writes.set(nameOf(key, value), write);
    client.knows.add(write);
    client.lastPut.set(key, write);
    // Among several links, any may have taken the write.
    if (servers.length === 1) servers[0]?.must.add(write);
    for (const server of servers) this.#unsettle(server, key);
  }

  #get(id: string, servers: readonly Server[], key: string, printed: string): void {
    const client = this.#client(id);
    const [own, last, line] = [client.lastPut.get(key), client.lastRead.get(key), this.#line];
    const write = this.#shown(servers, key, printed);
    if (write !== undefined) {
      this.#order(
        own,
        write,
        'read-your-writes',
        `client ${id} put ${own?.value} in line ${own?.line}, and reads ${printed} in line ${line}`,
      );
      this.#order(
        last?.write,
        write,
        'monotonic-reads',
        `client ${id} reads them in that order (lines ${last?.line} and ${line})`,
      );
      client.lastRead.set(key, { write, line });
      client.knows.add(write);
      client.needs = client.needs.union(write.needs);
    } else if (own !== undefined && servers.every(({ must }) => must.has(own))) {
      this.#fail(
        ['read-your-writes'],
        `Client ${id} put ${own.value} in line ${own.line}. Its server has that write, and answers ERR_KEY.`,
      );
    } else if (this.#rules.allowErrKey !== true && (own ?? last) !== undefined) {
      const [rule, did] =
        own === undefined
          ? ['monotonic-reads', `read ${key} in line ${last?.line}`]
          : ['read-your-writes', `put ${key} in line ${own.line}`];
      this.#fail(
        [rule],
        `Client ${id} has ${did}, and now gets ERR_KEY.`,
        'A server that lacks the write must answer ERR_DEP.',
      );
    }
  }

  /** Checks that one of the servers may print this value. Returns its write, if it has one. */
  #shown(servers: readonly Server[], key: string, value: string): Write | undefined {
    const write = this.#writes.get(nameOf(key, value));
    const [server] = servers as readonly [Server, ...Server[]];
    if (write === undefined && value !== 'ERR_KEY') {
      this.#fail(['invented-value'], `No put has given ${key} the value ${value}.`);
    } else if (write !== undefined && !servers.some(({ may }) => may.has(write))) {
      const reason = `${value} was put in line ${write.line}, and no links have led from there to server ${server.id}.`;
      this.#fail(['crossed-partition'], reason);
    } else if (servers.length === 1) this.#checkStabilized(server, key, value, write);
    return write;
  }

  #checkStabilized(
    { id, held, settled, stabilized }: Server,
    key: string,
    value: string,
    write: Write | undefined,
  ): void {
    const line = this.#line;
    const due = held.filter((it) => it.key === key);
    const gave = (it: Write): string => `the stabilize in line ${stabilized} had to give ${it.value} to server ${id}`;
    if (write === undefined && due[0] !== undefined)
      return this.#fail(
        ['durability'],
        `${key} is missing, although ${gave(due[0])}. It was put in line ${due[0].line}.`,
      );
    if (!settled.has(key)) return;
    const first = settled.get(key) ?? { server: id, value, line };
    settled.set(key, first);
    if (first.value !== value) {
      const earlier = `server ${first.server} shows ${key}:${first.value} (line ${first.line})`;
      this.#fail(
        ['convergence'],
        `After the stabilize in line ${stabilized}, ${earlier}, and server ${id} shows ${key}:${value}.`,
      );
    }
    if (write !== undefined)
      for (const it of due) this.#order(it, write, 'convergence', `${gave(it)}, which shows ${value} in line ${line}`);
  }

  #order(older: Write | undefined, newer: Write, rule: string, because: string): void {
    if (older === undefined || older === newer || older.newer.has(newer)) return;
    const edge = { rule, reason: `${older.value} is older than ${newer.value}: ${because}.` };
    // A breadth-first search finds the shortest explanation.
    const paths = new Map<Write, readonly Edge[]>([[newer, []]]);
    for (const [from, path] of paths)
      for (const [to, step] of from.newer) if (!paths.has(to)) paths.set(to, [...path, step]);
    const cycle = paths.get(older)?.concat(edge);
    if (cycle === undefined) return void older.newer.set(newer, edge);
    const reasons = cycle.map(({ reason }) => reason);
    if (cycle.some((it) => it.rule === 'convergence'))
      reasons.push('Either that stabilize did not deliver every write, or the store orders the writes wrongly.');
    const rules = [...new Set(cycle.map((it) => it.rule))].sort();
    this.#fail(rules, `No order of the writes of ${newer.key} explains this.`, ...reasons);
  }

  #fail(rules: readonly string[], ...reasons: readonly string[]): void {
    this.breach ??= { rules, line: this.#line, reasons };
  }

  /** The servers that may take a client's request. */
  #serversOf(client: string): readonly Server[] {
    return this.#stage.serversOf(client).map((id) => this.#server(id));
  }

  /** From now on, the client's session may require all that its servers have. */
  #noteVisit(client: string): void {
    for (const server of this.#serversOf(client)) {
      const visit = Symbol('visit');
      this.#client(client).needs.add(visit);
      server.must.add(visit);
    }
  }

  /** Spreads every write as far as it could go without delay. */
  #gossip(): void {
    for (const [id, { knows }] of this.#clients) {
      for (const server of this.#serversOf(id)) {
        server.may = server.may.union(knows);
        for (const write of knows) if (!server.must.has(write)) this.#unsettle(server, write.key);
      }
    }
    for (const servers of this.#partitions()) {
      const may = servers.reduce((all, server) => all.union(server.may), new Set<Write>());
      for (const server of servers) server.may = may;
    }
  }

  #unsettle({ id }: Server, key: string): void {
    for (const server of this.#partitionOf(id)) server.settled.delete(key);
  }

  #partitions(): readonly (readonly Server[])[] {
    return this.#stage.scene([]).partitions.map((ids) => ids.map((id) => this.#server(id)));
  }

  #partitionOf(id: string): readonly Server[] {
    return this.#partitions().find((servers) => servers.some((server) => server.id === id)) ?? [];
  }

  #server(id: string): Server {
    return this.#servers.getOrInsertComputed(id, () => ({
      id,
      may: new Set(),
      must: new Set(),
      held: [],
      stabilized: 0,
      settled: new Map(),
    }));
  }

  #client(id: string): Client {
    return this.#clients.getOrInsertComputed(id, () => ({
      needs: new Set(),
      knows: new Set(),
      used: new Set(),
      lastPut: new Map(),
      lastRead: new Map(),
    }));
  }
}

function nameOf(key: string, value: string): string {
  return JSON.stringify([key, value]);
}

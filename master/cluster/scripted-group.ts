import { BaristaError, toBaristaError } from '../../src/base/errors.js';
import { fail, succeed } from '../../src/base/outcome.js';
import { Failover, UNTIMED } from '../../src/base/retry/failover.js';
import { isUnreachable } from '../../src/base/retry/failures.js';
import { GroupRetry, type MemberResponse } from '../../src/base/retry/group-retry.js';
import { NodeError } from '../../src/client/group/node-error.js';
import type { GroupCallName, GroupCalls, GroupStatus, NodeReply, ProposeRequest } from '../../src/group/host/calls.js';
import type { WatchedEvent } from '../../src/group/host/events.js';
import type { Space } from '../../src/group/machine/group-codec.js';
import { type NodeChange, pathError } from '../../src/group/machine/nodes.js';
import { isBehind, type Position } from '../../src/group/raft/entry.js';
import { PATIENCE_MS } from '../worlds/patience.js';
import type { Admin, GroupCaller, ScriptConnection, World } from '../worlds/world.js';

/** Milliseconds that connected members may take to converge on a leader. */
const SETTLE_MS = 30_000;
/** Milliseconds between polls. */
const POLL_MS = 25;
/** Milliseconds that a running member may take to reply. Its initialization waits for the disk. */
const REPLY_MS = 10_000;
/** Milliseconds for a request that is repeated if it fails, and the margin beyond a request's own budget. */
const ROUND_MS = 2_000;
/**
 * The timeout for a request that cannot succeed: at a server without a leader, which retries until then and rejects it,
 * or at a paused one. A paused server is sent its unanswered requests again when it resumes.
 */
const REFUSED_MS = 200;
/** The cursor from which a member reports all changes. */
const FIRST = 0;

/** A server that runs and is not paused. */
export interface RunningServer {
  readonly id: string;
  readonly admin: Admin;
  readonly address: { readonly host: string; readonly port: number };
}

/** The cluster that a group runs on. */
export interface GroupCluster {
  /** Returns the servers that can respond, sorted by id. */
  running(): readonly RunningServer[];
  /** Throws if the server cannot respond. */
  server(id: string): RunningServer;
  /** Returns the connections of a client, by server. Throws if there is no such client. */
  connectionsOf(client: string): ReadonlyMap<string, ScriptConnection>;
  /** Returns the master's connection to a server, which may hang; null if there is no such server. */
  adminOf(id: string): Admin | null;
  isLinked(a: string, b: string): boolean;
}

/** A tree node or key, as stored at a server. */
export interface StoredNode {
  readonly path: string;
  readonly value: Uint8Array;
}

/** The result of a client's read in a group. `ERR_CONN`: no linked server responded. */
export type NodeResult =
  | { readonly kind: 'found'; readonly value: Uint8Array }
  | { readonly kind: 'ERR_KEY' }
  | { readonly kind: 'ERR_NO_MAJORITY' }
  | { readonly kind: 'ERR_CONN' };

/**
 * The group of a script. Elections are random, but a script's output must be deterministic. So the group settles before
 * each command: the leader stays while it is linked with a majority, and otherwise the best-connected member with one
 * takes over, the first on a tie.
 */
export class ScriptedGroup {
  readonly #world: World;
  readonly #cluster: GroupCluster;
  readonly #timeoutMs: number;
  /** In the order in which the script named them. */
  #members: readonly string[] = [];
  #leader: string | null = null;
  /** Changes that a server has not acknowledged, with the connection to it. */
  #unacknowledged: { readonly admin: Admin; readonly command: ProposeRequest }[] = [];
  /** By client, the client time of its last command. */
  readonly #times = new Map<string, number>();

  constructor(world: World, cluster: GroupCluster, timeoutMs: number) {
    this.#world = world;
    this.#cluster = cluster;
    this.#timeoutMs = timeoutMs;
  }

  /** Initializes the group, with the first server as its leader. */
  async initialize(ids: readonly string[]): Promise<void> {
    if (new Set(ids).size < ids.length) {
      const advice = 'List each server once: initGroup a b c';
      throw new BaristaError('ERR_SYNTAX', 'a server is specified twice', { advice });
    }
    const servers = ids.map((id) => this.#cluster.server(id));
    const members = servers.map(({ id, address }, i) => ({
      number: i + 1,
      part: 'voter' as const,
      replica: id,
      address,
    }));
    const states = await Promise.all(servers.map(({ admin }) => this.#ask(admin, 'groupState', undefined, REPLY_MS)));
    const taken = servers.find((_, i) => states[i]?.id !== null);
    if (taken !== undefined) {
      const advice = 'A script has one group. Initialize it with servers that are not in a group.';
      throw new BaristaError('ERR_GROUP', `server ${taken.id} is already in a group`, { advice });
    }
    for (const [i, { admin }] of servers.entries()) {
      const group = states[i]?.group ?? '';
      await this.#ask(admin, 'found', { group, id: group, number: i + 1, members }, REPLY_MS);
    }
    this.#members = servers.map(({ id }) => id);
    this.#leader = this.#members[0] ?? null;
    await this.#settle();
  }

  /** Waits until replication has caught up, so that the data of a server that is lost next is deterministic. */
  async catchUp(): Promise<void> {
    if (this.#members.length > 0) await this.#settle();
  }

  /** Returns the leader's id as known to this server; null if it knows none. */
  async leader(id: string): Promise<string | null> {
    this.#cluster.server(id);
    const states = await this.#settle();
    return leaderIn(states.get(id) ?? this.#noMember(id));
  }

  /** Returns a server's nodes, parents first. */
  async nodesAt(id: string, space: Space): Promise<readonly StoredNode[]> {
    const server = await this.#settleWith(id);
    const read = (path: string): Promise<NodeReply> =>
      this.#ask(server.admin, 'readNode', { space, path, at: 'here', budgetMs: REPLY_MS }, REPLY_MS);
    const nodes: StoredNode[] = [];
    const visit = async (path: string): Promise<void> => {
      const { node, children } = await read(path);
      if (node !== null && path !== '/') nodes.push({ path, value: node.value });
      if (space === 'keys' && path !== '') return;
      for (const name of children) await visit(space === 'keys' ? name : `${path === '/' ? '' : path}/${name}`);
    };
    await visit(space === 'keys' ? '' : '/');
    return nodes;
  }

  /** Returns the changes that a server knows to be committed, in order. */
  async committed(id: string): Promise<readonly WatchedEvent[]> {
    const server = await this.#settleWith(id);
    const changesOf = async (space: Space): Promise<readonly WatchedEvent[]> => {
      const all: WatchedEvent[] = [];
      for (let after = FIRST; ;) {
        const watched = { space, path: space === 'keys' ? '' : '/', isDeep: true, after, budgetMs: 0 };
        const reply = await this.#ask(server.admin, 'watchNodes', watched, REPLY_MS);
        if (reply.kind === 'missed') {
          throw new BaristaError('ERR_FOLDED', `server ${server.id} has compacted the earliest changes`);
        }
        if (reply.events.length === 0) return all;
        all.push(...reply.events);
        after = reply.upTo;
      }
    };
    const changes = [...(await changesOf('tree')), ...(await changesOf('keys'))];
    return changes.sort((a, b) => a.index - b.index);
  }

  /** Makes a change for a client. Resolves with the reason if it is rejected, or with null. */
  async change(client: string, space: Space, change: NodeChange): Promise<string | null> {
    checkPath(space, change.path);
    const { connections, budgetMs } = await this.#settleFor(client);
    const clientTime = (this.#times.get(client) ?? 0) + 1;
    this.#times.set(client, clientTime);
    const action = { kind: 'change', space, changes: [change] } as const;
    const command = { client, clientTime, answered: clientTime, action, budgetMs };
    const { result, index } = await this.#askOneOf(client, connections, 'agree', command, (id) => {
      const admin = this.#cluster.adminOf(id);
      if (admin !== null) this.#unacknowledged.push({ admin, command });
    });
    if (result.kind === 'changed') return null;
    return new NodeError('it', result.fault, result.version, index).message;
  }

  async read(client: string, space: Space, path: string): Promise<NodeResult> {
    if (path !== '/') checkPath(space, path);
    const { connections, budgetMs } = await this.#settleFor(client);
    const request = { space, path, at: 'current', budgetMs } as const;
    try {
      const { node } = await this.#askOneOf(client, connections, 'readNode', request);
      return node === null ? { kind: 'ERR_KEY' } : { kind: 'found', value: node.value };
    } catch (thrown) {
      const code = thrown instanceof BaristaError ? thrown.code : null;
      if (code === 'ERR_NO_MAJORITY') return { kind: code };
      if (code !== null && isUnreachable(code)) return { kind: 'ERR_CONN' };
      throw thrown;
    }
  }

  /** Waits until connected members know the same leader and have the same data. Returns their states. */
  async #settle(): Promise<ReadonlyMap<string, GroupStatus>> {
    if (this.#members.length === 0) {
      const advice = 'Initialize one first: initGroup SERVER ...';
      throw new BaristaError('ERR_GROUP', 'the script has no group yet', { advice });
    }
    for (let waitedMs = 0; ; waitedMs += POLL_MS) {
      const servers = this.#cluster.running();
      const states = await this.#statesOf(servers);
      const leader = this.#expectedLeader(states);
      const reachesLeader = (id: string): boolean => leader !== null && this.#canReach(id, leader);
      const strays = [...states].filter(([id, state]) => leaderIn(state) !== (reachesLeader(id) ? leader : null));
      if (
        strays.length === 0 &&
        (leader === null || (await this.#isCaughtUp(servers, states, leader, reachesLeader)))
      ) {
        this.#leader = leader;
        if (!(await this.#resendUnacknowledged(servers))) return states;
        continue;
      }
      if (waitedMs >= SETTLE_MS) {
        const who = strays.map(([id]) => id).join(', ');
        throw new BaristaError('ERR_TIMEOUT', `the group did not converge${who === '' ? '' : `: check ${who}`}`);
      }
      if (leader !== null) await this.#handOver(servers, states, leader);
      await this.#world.sleep(POLL_MS);
    }
  }

  /**
   * Waits for the changes that servers received while paused, which they execute when they resume. Resending one is
   * idempotent. Returns false if there are none.
   */
  async #resendUnacknowledged(servers: readonly RunningServer[]): Promise<boolean> {
    const due = this.#unacknowledged.filter(({ admin }) => servers.some((server) => server.admin === admin));
    this.#unacknowledged = this.#unacknowledged.filter((late) => !due.includes(late));
    for (const { admin, command } of due) {
      const { id } = servers.find((server) => server.admin === admin) as RunningServer;
      const again = this.#budgeted(id, { ...command, budgetMs: this.#timeoutMs });
      await this.#ask(admin, 'agree', again, this.#timeoutMs + ROUND_MS).catch(() => undefined);
    }
    return due.length > 0;
  }

  /** Returns the member that should be the leader given the current links; null if none has a quorum. */
  #expectedLeader(states: ReadonlyMap<string, GroupStatus>): string | null {
    const present = [...states.keys()];
    const reachOf = (id: string): number => present.filter((other) => this.#canReach(other, id)).length;
    const able = this.#members.filter((id) => present.includes(id) && reachOf(id) > this.#members.length / 2);
    // A member gets votes only from members whose logs are no longer than its own. With partial partitions, no member
    // may be electable.
    const electorsOf = (id: string): number =>
      present.filter((other) => this.#canReach(other, id) && !isBehind(endOf(states.get(id)), endOf(states.get(other))))
        .length;
    const hasLeader = [...states.values()].some((state) => leaderIn(state) !== null);
    if (!hasLeader && !able.some((id) => electorsOf(id) > this.#members.length / 2)) return null;
    if (this.#leader !== null && able.includes(this.#leader)) return this.#leader;
    const [best = null] = able.sort((a, b) => reachOf(b) - reachOf(a));
    return best;
  }

  #canReach(a: string, b: string): boolean {
    return a === b || this.#cluster.isLinked(a, b);
  }

  /** True if every member linked with the leader has applied its commit index. */
  async #isCaughtUp(
    servers: readonly RunningServer[],
    states: ReadonlyMap<string, GroupStatus>,
    leader: string,
    reachesLeader: (id: string) => boolean,
  ): Promise<boolean> {
    const admin = servers.find(({ id }) => id === leader)?.admin;
    if (admin === undefined) return false;
    const committed = await this.#ask(admin, 'confirm', undefined, ROUND_MS).catch(() => Number.POSITIVE_INFINITY);
    return [...states].every(([id, { applied }]) => !reachesLeader(id) || applied >= committed);
  }

  /** Transfers leadership to `to`, through a third member if the leader is not linked with it. */
  async #handOver(
    servers: readonly RunningServer[],
    states: ReadonlyMap<string, GroupStatus>,
    to: string,
  ): Promise<void> {
    const isLinked = (a: string, b: string): boolean => this.#cluster.isLinked(a, b);
    for (const { id, admin } of servers) {
      if (id === to || leaderIn(states.get(id)) !== id) continue;
      const next = isLinked(id, to)
        ? to
        : [...states.keys()].find((other) => isLinked(id, other) && isLinked(other, to));
      const number = next === undefined ? null : (states.get(next)?.number ?? null);
      // It may have lost the leadership by now.
      if (number !== null) await this.#ask(admin, 'handOver', number, ROUND_MS).catch(() => undefined);
    }
  }

  async #statesOf(servers: readonly RunningServer[]): Promise<ReadonlyMap<string, GroupStatus>> {
    const members = servers.filter(({ id }) => this.#members.includes(id));
    const answers = await Promise.all(
      members.map(({ admin }) => this.#ask(admin, 'groupState', undefined, REPLY_MS).catch(() => null)),
    );
    return new Map(
      members.flatMap(({ id }, i) => {
        const state = answers[i] ?? null;
        // A server that restarted without its data is not a member.
        return state === null || state.id === null ? [] : [[id, state] as const];
      }),
    );
  }

  async #settleWith(id: string): Promise<RunningServer> {
    const server = this.#cluster.server(id);
    if (!(await this.#settle()).has(id)) this.#noMember(id);
    return server;
  }

  /** Returns the connections of a client once the group has settled, and how long a request may take. */
  async #settleFor(client: string): Promise<{
    readonly connections: ReadonlyMap<string, ScriptConnection>;
    readonly budgetMs: number;
  }> {
    const connections = this.#cluster.connectionsOf(client);
    const states = await this.#settle();
    const hasLeader = [...connections.keys()].some((id) => leaderIn(states.get(id)) !== null);
    return {
      connections,
      budgetMs: hasLeader ? this.#timeoutMs : Math.min(REFUSED_MS, this.#timeoutMs),
    };
  }

  #noMember(id: string): never {
    const advice = this.#members.includes(id)
      ? 'It restarted without its data. With --data-dir, restartServer keeps the data of a member.'
      : `Its members are ${this.#members.join(', ')}.`;
    throw new BaristaError('ERR_GROUP', `server ${id} is not a member of the group`, { advice });
  }

  /** Runs one failover round over the servers that a client is linked with. The group has settled, so one suffices. */
  async #askOneOf<Name extends 'agree' | 'readNode'>(
    client: string,
    connections: ReadonlyMap<string, ScriptConnection>,
    name: Name,
    request: GroupCalls[Name][0],
    onTimeout: (server: string) => void = () => undefined,
  ): Promise<GroupCalls[Name][1]> {
    type Reply = GroupCalls[Name][1];
    const retry = new GroupRetry<object, Reply>(name, request, { what: name });
    const failover = new Failover<[string, ScriptConnection], MemberResponse<Reply>>((response) =>
      retry.isEnough(response),
    );
    const running = new Set(this.#cluster.running().map(({ id }) => id));
    let step = failover.round([...connections], UNTIMED);
    while (step.kind === 'send') {
      const [id, connection] = step.to;
      const timeoutMs = running.has(id) ? this.#timeoutMs + ROUND_MS : Math.min(REFUSED_MS, this.#timeoutMs);
      const outcome = await this.#ask(
        connection,
        name,
        running.has(id) ? this.#budgeted(id, request) : request,
        timeoutMs,
      ).then(succeed, (thrown) => fail<Reply>(toBaristaError(thrown)));
      if (!outcome.ok && outcome.error.code === 'ERR_TIMEOUT') onTimeout(id);
      step = failover.after(retry.received(outcome), UNTIMED);
    }
    if (step.kind !== 'reply') throw step.kind === 'fail' ? step.error : (failover.lastError ?? unlinked(client));
    if ('refusal' in step.reply) throw step.reply.refusal;
    return step.reply.reply;
  }

  /** A member that reaches the settled leader can fail a request only by being slow, so it gets all the time there is. */
  #budgeted<Request>(id: string, request: Request): Request {
    const isLed = this.#leader !== null && this.#members.includes(id) && this.#canReach(id, this.#leader);
    return isLed && this.#world.isPatient === true ? { ...request, budgetMs: PATIENCE_MS - ROUND_MS } : request;
  }

  #ask<Name extends GroupCallName>(
    connection: GroupCaller,
    name: Name,
    request: GroupCalls[Name][0],
    timeoutMs: number,
  ): Promise<GroupCalls[Name][1]> {
    return this.#world.answer<GroupCalls[Name][1]>((done) => connection.call(name, request, timeoutMs, done));
  }
}

/** Builds the error for a request from a client that has no link. */
export function unlinked(client: string): BaristaError {
  const advice = `Nothing was done. Link it with a running server: createConnection ${client} SERVER`;
  return new BaristaError('ERR_CONN', `client ${client} is not linked with any server`, { advice });
}

/** Throws for an invalid path. A server rejects it too, but its advice is not sent over the wire. */
function checkPath(space: Space, path: string): void {
  const wrong = space === 'tree' ? pathError(path) : null;
  if (wrong !== null) throw wrong;
}

/** Returns the end of a member's log. */
function endOf(state: GroupStatus | undefined): Position {
  return { index: state?.last ?? 0, epoch: state?.lastEpoch ?? 0 };
}

function leaderIn(state: GroupStatus | undefined): string | null {
  return state?.members.find(({ number }) => number === state.leader)?.replica ?? null;
}

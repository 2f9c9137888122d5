import { randomInt } from 'node:crypto';
import type { Log } from '../../base/log.js';
import { promised } from '../../base/outcome.js';
import type { SecureDialer } from '../../net/secure-dialer.js';
import type { Symptom } from '../host/symptoms.js';
import { AccessComparison } from './access-comparison.js';
import { Agent, TICK_MS } from './failover/agent.js';
import type { MemberState, Upstream } from './failover/ports.js';
import type { GateState } from './failover/term.js';
import type { Peers } from './member-connections.js';
import type { MemberGroup } from './member-group.js';
import { PostgresSymptoms } from './postgres-symptoms.js';
import { PrimaryWatch } from './primary-watch.js';
import type { DirectOptions } from './proxy/direct-port.js';
import type { ProxyBackend } from './proxy/proxy.js';
import type { Primary } from './proxy/wal-relay.js';
import { LocalServer } from './server/local-server.js';
import type { Workspace } from './server/workspace.js';

/** The milliseconds between two polls while responses are held. */
const HELD_POLL_MS = 2;

export interface MemberParts {
  readonly group: MemberGroup;
  readonly workspace: Workspace;
  readonly direct: DirectOptions;
  readonly secure: SecureDialer | undefined;
  readonly log: Log;
  /** Ends all sessions with the primary. */
  readonly endSessions: () => void;
}

/** Runs the failover state machine of this replica on real time, and shows its state to the proxy. */
export class PostgresMember implements ProxyBackend {
  readonly server: LocalServer;
  readonly primaryWatch: PrimaryWatch;
  readonly #parts: MemberParts;
  readonly #comparison: AccessComparison;
  readonly #symptoms = new PostgresSymptoms();
  #agent: Agent | null = null;
  #timer: NodeJS.Timeout | undefined;
  #tickedAt = 0;
  #heldUntil = 0;

  constructor(parts: MemberParts) {
    this.#parts = parts;
    const locate = (upstream: Upstream): Primary | null => this.#primaryAt(upstream.member, upstream);
    this.#comparison = new AccessComparison(parts.group);
    this.primaryWatch = new PrimaryWatch(parts.group);
    const primaryState = (): MemberState | null => this.primaryWatch.state;
    const otherMembers = (): readonly number[] => {
      const { members = [], self } = this.#agent?.view ?? {};
      return members.filter((number) => number !== self);
    };
    const onUnreplicatedCommit = (): void => this.hold();
    this.server = new LocalServer({ ...parts, locate, primaryState, otherMembers, onUnreplicatedCommit });
  }

  /** Starts the state machine. `port` is that of the proxy. */
  start(port: number): void {
    const { group, log, endSessions, direct } = this.#parts;
    const clock = { now: () => performance.now() };
    const random = { below: (limit: number) => randomInt(limit) };
    this.#agent = new Agent({
      group,
      server: this.server,
      clock,
      random,
      log,
      port,
      hasDirectClients: direct.port !== null,
      endSessions,
    });
    this.#run();
  }

  /** Null until `start`. */
  get agent(): Agent | null {
    return this.#agent;
  }

  /** Stops PostgreSQL. The proxy must admit the standbys of a primary until this resolves. */
  async stop(): Promise<void> {
    const agent = this.#agent;
    if (agent !== null) await promised<void>((done) => agent.stop(done)).catch(() => undefined);
    clearTimeout(this.#timer);
    this.server.close();
  }

  /** Holds the responses of the primary until a quorum stores the WAL written so far. */
  hold(): void {
    if (this.#agent === null) return;
    this.#agent.hold();
    const now = performance.now();
    const wasSlow = now >= this.#heldUntil;
    this.#heldUntil = now + TICK_MS;
    if (wasSlow) this.#schedule(0);
  }

  #run(): void {
    const now = performance.now();
    if (now >= this.#tickedAt + TICK_MS - 1) {
      this.#tickedAt = now;
      this.#tick();
    } else this.#agent?.poll();
    this.#schedule(now < this.#heldUntil && this.gate === 'held' ? HELD_POLL_MS : this.#tickedAt + TICK_MS - now);
  }

  #tick(): void {
    this.#agent?.tick();
    const { record = null, view = null, writes = null } = this.#agent ?? {};
    const role = view === null ? null : (this.#agent?.state().role ?? null);
    const hasFault = this.server.fault !== null || this.server.hasReadDamage || this.server.cannotStart;
    this.#symptoms.sample({ role, primaryRole: this.primaryWatch.state?.role, hasFault, writes }, performance.now());
    if (record === null || view === null) return;
    this.primaryWatch.tick(record, view.self);
    const summary = this.server.access?.summary ?? null;
    if (summary !== null) this.#comparison.publish(summary, record, view);
  }

  #schedule(ms: number): void {
    clearTimeout(this.#timer);
    this.#timer = setTimeout(() => this.#run(), ms).unref();
  }

  state(): MemberState | null {
    const state = this.#agent?.state();
    if (state === undefined) return null;
    const { pendingRestart, directPort, archive, setAside, keptFrom, neededFrom } = this.server;
    const canCopy = this.primaryWatch.state?.role === 'serves';
    const { record = null, view = null } = this.#agent ?? {};
    const difference = record === null || view === null ? null : this.#comparison.problem(record, view);
    const problem = [this.server.problem(canCopy), state.problem, this.server.access?.loophole, difference]
      .filter((one) => one != null)
      .join('; ');
    return {
      ...state,
      ...(problem === '' ? {} : { problem }),
      ...(archive === undefined ? {} : { archive }),
      ...(keptFrom === undefined ? {} : { keptFrom }),
      ...(neededFrom === undefined ? {} : { neededFrom }),
      ...(setAside.length === 0 ? {} : { setAside }),
      ...(pendingRestart.length === 0 ? {} : { pendingRestart }),
      ...(this.#parts.direct.port === null || directPort === undefined ? {} : { directPort }),
    };
  }

  get symptoms(): readonly Symptom[] {
    return this.#symptoms.symptoms;
  }

  get isMember(): boolean {
    return (this.#parts.group.status?.number ?? null) !== null;
  }

  get hasDiskFault(): boolean {
    return this.#agent?.view?.hasFault === true;
  }

  get socket(): string {
    return this.server.socket;
  }

  get epoch(): number {
    return this.#agent?.epoch ?? 0;
  }

  get gate(): GateState {
    return this.#agent?.gate ?? 'lost';
  }

  get isPrimary(): boolean {
    return this.#agent?.isPrimary === true;
  }

  get isReadable(): boolean {
    return this.gate === 'open' || this.#agent?.isStreaming === true;
  }

  get primary(): Primary | null {
    const { record = null, view } = this.#agent ?? {};
    return record?.isReady !== true || record.primary === view?.self ? null : this.#primaryAt(record.primary, record);
  }

  get secret(): string | undefined {
    return this.#agent?.record?.secret;
  }

  readonly peers: Peers = {
    isMember: (number) => this.#agent?.view?.members.includes(number) === true,
    ping: (number, done) => this.#parts.group.ask(number, (reply) => done(typeof reply !== 'string')),
  };

  numberOf(replica: string): number | undefined {
    return this.#parts.group.status?.members.find((member) => member.replica === replica)?.number;
  }

  #primaryAt(
    number: number | null,
    { epoch, port }: { readonly epoch: number; readonly port: number },
  ): Primary | null {
    const member = this.#parts.group.member(number);
    const from = this.#agent?.view?.self;
    if (member === undefined || from === undefined) return null;
    const address = { host: member.address.host, port };
    return { epoch, member: member.number, replica: member.replica, address, from, secret: this.secret };
  }
}

import { randomBytes, randomInt } from 'node:crypto';
import { setTimeout as pause } from 'node:timers/promises';
import { BaristaError } from '../../../base/errors.js';
import type { Log } from '../../../base/log.js';
import { promised } from '../../../base/outcome.js';
import { checkPostgresVersions, type PostgresCommand } from '../../host/postgres-command.js';
import { type Agent, TICK_MS } from '../failover/agent.js';
import type { GroupView, MemberState, PeerReply } from '../failover/ports.js';
import { adopt, dropsPasswords, type PrimaryRecord } from '../failover/record.js';
import type { MemberGroup } from '../member-group.js';
import type { LocalServer } from './local-server.js';

/** The most attempts to change a record that others change at the same time. */
const WRITES_MAX = 10;
/** The most milliseconds that a switchover waits for a new voter to count. */
const COUNTED_MS = 3_000;
const GENERATIONS = 2 ** 31;

/** By number, the members that answered and run PostgreSQL. */
type States = ReadonlyMap<number, MemberState>;

/** Executes the commands of `barista postgres`. */
export class PostgresControl {
  readonly #group: MemberGroup;
  readonly #agent: Agent;
  readonly #server: LocalServer;
  readonly #log: Log;
  /** The restart in progress, which further requests join. */
  #restart: Promise<void> | null = null;

  constructor(group: MemberGroup, agent: Agent, server: LocalServer, log: Log) {
    this.#group = group;
    this.#agent = agent;
    this.#server = server;
    this.#log = log;
  }

  /** Resolves when the record has changed, or when the server has stopped for its restart. */
  async execute(command: PostgresCommand): Promise<void> {
    const view = this.#group.view();
    if (view === null) throw refusal('this replica is not a member that runs PostgreSQL');
    const states = command.action === 'withdraw' ? new Map() : await this.#states(view);
    checkPostgresVersions([...states].map(([number, state]) => [this.#nameOf(number), state]));
    if (command.action === 'restart') return this.#restartHere(command.member, view);
    if (command.action === 'adopt' && command.member === view.self) {
      // Once the record has changed, the current database is out of service.
      const obstacle = await this.#server.obstacleToAdoption();
      if (obstacle !== null) throw refusal(obstacle);
    }
    if (command.action === 'switchover' && states.get(command.member)?.role === 'follows')
      await this.#untilCounted(command.member);
    for (let writes = 0; writes < WRITES_MAX; writes++) {
      await promised<void>((done) => this.#group.confirm(done));
      const record = this.#group.read();
      const next = this.#apply(command, record, view, states);
      if (next === null) return;
      if (await promised<boolean>((done) => this.#group.write(record, next, done)))
        return this.#log.info({ ...command }, `PostgreSQL: an operator has requested: ${command.action}`);
    }
    throw refusal('the state of PostgreSQL keeps changing: try again');
  }

  /** A new voter that streams is added to the record a moment later. */
  async #untilCounted(member: number): Promise<void> {
    const until = performance.now() + COUNTED_MS;
    while (this.#group.read()?.voters.includes(member) === false && performance.now() < until) await pause(TICK_MS);
  }

  #restartHere(member: number, { self }: GroupView): Promise<void> {
    if (member !== self) throw refusal(`this replica is not member ${member}`);
    this.#log.info({}, 'PostgreSQL: an operator has requested: restart');
    this.#restart ??= promised<void>((done) => this.#agent.restart(done)).finally(() => {
      this.#restart = null;
    });
    return this.#restart;
  }

  /** Returns the next record; null if nothing needs to change. */
  #apply(
    command: Exclude<PostgresCommand, { action: 'restart' }>,
    record: PrimaryRecord | null,
    view: GroupView,
    states: States,
  ): PrimaryRecord | null {
    if (command.action === 'adopt') return this.#adopt(command.member, record, view, states);
    if (record === null) throw refusal('the group has no PostgreSQL database yet');
    switch (command.action) {
      case 'pause':
        return record.isPaused === true ? null : { ...record, isPaused: true };
      case 'resume':
        return record.isPaused === true ? { ...record, isPaused: undefined } : null;
      case 'withdraw':
        return record.switchTo === command.member ? { ...record, switchTo: undefined } : null;
      case 'switchover':
        return this.#switchOver(command.member, record, view, states);
    }
  }

  #switchOver(member: number, record: PrimaryRecord, view: GroupView, states: States): PrimaryRecord | null {
    if (record.isPaused === true) throw refusal('failover is paused: run barista postgres resume first');
    if (record.primary === member) return null;
    const { role, epoch, fault } = states.get(member) ?? {};
    if (!view.voters.includes(member) || role !== 'follows' || epoch !== record.epoch)
      throw refusal(`replica ${this.#nameOf(member)} is not a voter that streams from the primary`);
    if (fault !== undefined) throw refusal(`replica ${this.#nameOf(member)} cannot serve clients: ${fault}`);
    if (dropsPasswords(record, member))
      throw refusal(
        `replica ${this.#nameOf(member)} would admit clients without a password: give it the primary's pg_hba.conf, and reload it`,
      );
    if (!record.voters.includes(member))
      throw refusal(`replica ${this.#nameOf(member)} is not part of the commit quorum yet: try again`);
    if (record.switchTo !== undefined && record.switchTo !== member)
      throw refusal(`a switchover to replica ${this.#nameOf(record.switchTo)} is in progress`);
    return { ...record, switchTo: member };
  }

  #adopt(member: number, record: PrimaryRecord | null, view: GroupView, states: States): PrimaryRecord {
    if (!view.voters.includes(member) || states.get(member)?.hasData !== true)
      throw refusal(`replica ${this.#nameOf(member)} is not a running voter with a database`);
    let generation = randomInt(GENERATIONS);
    while (generation === record?.generation) generation = randomInt(GENERATIONS);
    return adopt(record ?? emptyRecord(view), member, generation);
  }

  async #states({ members }: GroupView): Promise<States> {
    const ask = async (number: number): Promise<readonly (readonly [number, MemberState])[]> => {
      const reply = await new Promise<PeerReply>((resolve) => this.#group.ask(number, resolve));
      return typeof reply === 'string' || reply.state === null ? [] : [[number, reply.state]];
    };
    return new Map((await Promise.all(members.map(ask))).flat());
  }

  #nameOf(number: number): string {
    return this.#group.member(number)?.replica ?? `number ${number}`;
  }
}

/** The record of a group that has not chosen a database. */
function emptyRecord({ voters, members }: GroupView): PrimaryRecord {
  const secret = { secret: randomBytes(32).toString('hex'), secretHolders: members };
  return {
    epoch: 1,
    primary: null,
    isFounded: false,
    leased: [],
    isReady: false,
    port: 0,
    history: [],
    voters,
    ...secret,
  };
}

function refusal(message: string): BaristaError {
  return new BaristaError('ERR_GROUP', message, { advice: 'See barista group status.' });
}

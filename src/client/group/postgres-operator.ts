import { setTimeout as pause } from 'node:timers/promises';
import type { Address } from '../../base/address.js';
import { BaristaError } from '../../base/errors.js';
import { printable } from '../../base/printable.js';
import type { PostgresCommand } from '../../group/host/postgres-command.js';
import type { GroupReport } from './group-report.js';
import { type PostgresPeer, postgresPeersOf } from './postgres-members.js';

/** The milliseconds between two polls of the members. */
const POLL_MS = 100;
/** The timeout for withdrawing a switchover, in milliseconds. */
const WITHDRAW_MS = 5_000;

export const SEE_STATUS = 'See barista group status.';

/** The connections to the members. */
interface Members {
  report(): Promise<GroupReport>;
  controlPostgres(address: Address, command: PostgresCommand, timeoutMs: number): Promise<void>;
}

/** Sends one command, and waits for its effect. */
export class PostgresOperator {
  readonly #members: Members;
  /** The members before the command. */
  readonly #peers: readonly PostgresPeer[];
  readonly #epoch: number;
  readonly #deadline: number;

  constructor(members: Members, peers: readonly PostgresPeer[], deadline: number) {
    this.#members = members;
    this.#peers = peers;
    this.#epoch = Math.max(0, ...peers.map(({ postgres }) => postgres.epoch));
    this.#deadline = deadline;
  }

  async setPaused(isPaused: boolean): Promise<readonly string[]> {
    const via = this.#peers.find(({ hasLeader }) => hasLeader);
    if (via === undefined) throw refusal('no responding member runs PostgreSQL');
    await this.#send(via, { action: isPaused ? 'pause' : 'resume' });
    await this.#until(via, 'not all members have applied the change', (peers) => {
      const connected = peers.filter(({ hasLeader }) => hasLeader);
      return connected.length > 0 && connected.every(({ postgres }) => (postgres.isPaused === true) === isPaused);
    });
    return [isPaused ? 'automatic failover is paused until barista postgres resume' : 'automatic failover is active'];
  }

  async switchOver(target: PostgresPeer): Promise<readonly string[]> {
    const { number: member, replica } = target;
    try {
      await this.#send(target, { action: 'switchover', member });
      await this.#until(target, `replica ${replica} has not become the primary`, (peers) => {
        const primary = peers.find(({ postgres }) => postgres.role === 'serves');
        if (primary === undefined || primary.number === member) return primary !== undefined;
        if (primary.postgres.epoch <= this.#epoch) return false;
        throw refusal(`replica ${primary.replica} has become the primary instead of ${replica}`);
      });
    } catch (thrown) {
      if (!(thrown instanceof BaristaError) || thrown.code === 'ERR_GROUP' || thrown.code === 'ERR_DENIED')
        throw thrown;
      const advice = (await this.#withdraw(member))
        ? 'The request was withdrawn, but a handover that has started will finish: see barista group status.'
        : 'The request could not be withdrawn, and may still take effect: see barista group status.';
      throw BaristaError.of(thrown.code, thrown.message, { advice, cause: thrown });
    }
    return [`replica ${replica} is the PostgreSQL primary`];
  }

  #withdraw(member: number): Promise<boolean> {
    const command = { action: 'withdraw', member } as const;
    const sent = this.#peers.map(({ address }) => this.#members.controlPostgres(address, command, WITHDRAW_MS));
    return Promise.any(sent).then(
      () => true,
      () => false,
    );
  }

  async restart(target: PostgresPeer): Promise<readonly string[]> {
    const { number: member, replica } = target;
    await this.#send(target, { action: 'restart', member });
    const peers = await this.#until(target, `the PostgreSQL of replica ${replica} is not ready yet`, (all) =>
      all.some(({ number, postgres: { role } }) => number === member && (role === 'serves' || role === 'follows')),
    );
    const isPrimary = peers.some(({ number, postgres }) => number === member && postgres.role === 'serves');
    return [`the PostgreSQL of replica ${replica} has restarted, and is ${isPrimary ? 'the primary' : 'a standby'}`];
  }

  async adopt(target: PostgresPeer, others: readonly string[], isConfirmed: boolean): Promise<readonly string[]> {
    const { number: member, replica, part, postgres } = target;
    if (part !== 'voter' || postgres.hasData !== true)
      throw refusal(`replica ${replica} is not a voter with a database`);
    const rest =
      others.length === 0
        ? []
        : [`${others.join(', ')}: set their data aside in DIR/postgres/data-before-TIME, and copy it`];
    if (!isConfirmed) {
      return [
        `${replica}: its data directory becomes the database of the group, without the commits that only others have`,
        ...rest,
        'All sessions will be closed. Nothing was changed. To proceed, run the command again with --yes.',
      ];
    }
    await this.#send(target, { action: 'adopt', member });
    await this.#until(target, `replica ${replica} does not serve the adopted database yet`, (peers) =>
      peers.some(({ postgres: { role, epoch } }) => role === 'serves' && epoch > this.#epoch),
    );
    return [`the group has adopted the database of replica ${replica}`, ...rest];
  }

  #send({ address }: PostgresPeer, command: PostgresCommand): Promise<void> {
    return this.#members.controlPostgres(address, command, Math.max(this.#deadline - Date.now(), 1));
  }

  /** Polls the members until `isDone`. A timeout reports the problem of `target`, if it has one. */
  async #until(
    target: PostgresPeer,
    message: string,
    isDone: (peers: readonly PostgresPeer[]) => boolean,
  ): Promise<readonly PostgresPeer[]> {
    for (; ; await pause(POLL_MS)) {
      const peers = postgresPeersOf(await this.#members.report());
      if (isDone(peers)) return peers;
      if (Date.now() < this.#deadline) continue;
      const problem = peers.find(({ number }) => number === target.number)?.postgres.problem;
      throw new BaristaError('ERR_TIMEOUT', problem === undefined ? message : `${message}: ${printable(problem)}`, {
        advice: 'It may still happen: see barista group status. To wait longer, use --timeout.',
      });
    }
  }
}

export function refusal(message: string): BaristaError {
  return new BaristaError('ERR_GROUP', message, { advice: SEE_STATUS });
}

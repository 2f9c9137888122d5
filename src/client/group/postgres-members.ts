import type { GroupMember, PostgresState } from '../../group/host/calls.js';
import { obeysCommands } from '../../group/host/postgres-command.js';
import type { GroupReport } from './group-report.js';

/** A responding member that runs PostgreSQL, with the address at which it responded. */
export interface PostgresPeer extends GroupMember {
  readonly postgres: PostgresState;
  readonly hasLeader: boolean;
}

export function postgresPeersOf({ state, answers, elsewhere }: GroupReport): readonly PostgresPeer[] {
  return state.members.flatMap((member) => {
    const own = answers.get(member.number);
    const isThere = own?.id === state.id && own.number === member.number;
    if (!isThere || own.postgres === undefined || member.part === 'witness') return [];
    const address = elsewhere?.get(member.number) ?? member.address;
    return [{ ...member, address, postgres: own.postgres, hasLeader: own.leader !== null }];
  });
}

/**
 * Returns the voters that must have the database before `replica` may be removed. A member that is down, has no database,
 * or is itself behind a serving primary can always be removed.
 */
export function awaitedBeforeRemoval(report: GroupReport, replica: string): readonly string[] {
  const { state, answers } = report;
  const peers = postgresPeersOf(report);
  const removed = peers.find((peer) => peer.replica === replica)?.postgres;
  if (removed === undefined) return [];
  // Members of version 1 do not report `hasData`.
  const hasData = removed.hasData ?? (removed.role !== 'prepares' || removed.position !== undefined);
  if (!hasData || (removed.role === 'prepares' && hasPrimary(report))) return [];
  return state.members
    .filter((member) => member.replica !== replica && member.part === 'voter')
    .filter(({ number }) => {
      const own = answers.get(number);
      return own?.id === state.id && own.number === number && (own.postgres?.role ?? 'prepares') === 'prepares';
    })
    .map((member) => member.replica);
}

/** Returns the standby to switch over to before `replica` is removed; undefined unless it is the primary and there is one. */
export function successorOf(peers: readonly PostgresPeer[], replica: string): PostgresPeer | undefined {
  const role = peers.find((peer) => peer.replica === replica)?.postgres.role;
  if ((role !== 'serves' && role !== 'leads') || !peers.every(({ postgres }) => obeysCommands(postgres)))
    return undefined;
  const lagOf = ({ postgres }: PostgresPeer): number => postgres.behind?.bytes ?? 0;
  return peers
    .filter(({ part, postgres }) => part === 'voter' && postgres.role === 'follows')
    .sort((a, b) => lagOf(a) - lagOf(b))[0];
}

export function hasPrimary(report: GroupReport): boolean {
  return postgresPeersOf(report).some(({ postgres }) => postgres.role === 'serves');
}

/** True if a primary serves whose quorum is not yet that of the group's voters. */
export function isQuorumChanging(report: GroupReport): boolean {
  const counted = postgresPeersOf(report).find(({ postgres }) => postgres.voters !== undefined)?.postgres.voters;
  const voters = report.state.members.filter(({ part }) => part === 'voter');
  return (
    counted !== undefined &&
    (counted.length !== voters.length || voters.some(({ number }) => !counted.includes(number)))
  );
}

export const QUORUM_CHANGING =
  'PostgreSQL has not applied the membership change yet, because new members are not standbys yet: do ' +
  'not stop another member until it has';

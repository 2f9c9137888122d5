import type { GroupMember, PostgresState } from '../group/calls.js';
import type { GroupReport } from './group-status.js';

/** A member that answered and runs PostgreSQL, with the address at which it answered. */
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

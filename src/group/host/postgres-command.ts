import { BaristaError } from '../../base/errors.js';
import type { MemberState } from '../postgres/failover/ports.js';
import type { MemberNumber } from '../raft/entry.js';

/** The first version of the failover protocol that obeys commands. */
const COMMANDS_VERSION = 2;

/** An operator's request about the PostgreSQL of a group. `withdraw` cancels a switchover that has not started. */
export type PostgresCommand =
  | { readonly action: 'pause' | 'resume' }
  | { readonly action: 'switchover' | 'withdraw'; readonly member: MemberNumber }
  | { readonly action: 'adopt'; readonly member: MemberNumber }
  | { readonly action: 'restart'; readonly member: MemberNumber };

export function obeysCommands({ version = 1 }: MemberState): boolean {
  return version >= COMMANDS_VERSION;
}

/** Throws if one of these replicas would ignore a command. */
export function checkPostgresVersions(states: readonly (readonly [replica: string, state: MemberState])[]): void {
  const old = states.filter(([, state]) => !obeysCommands(state)).map(([replica]) => replica);
  if (old.length === 0) return;
  throw new BaristaError('ERR_GROUP', `these members are too old for this command: ${old.join(', ')}`, {
    advice: 'Upgrade all members first.',
  });
}

import { formatAddress } from '../../base/address.js';
import { BaristaError } from '../../base/errors.js';
import type { GroupStatus } from '../../group/host/calls.js';
import { isBehind } from '../../group/raft/entry.js';
import { endOf, type GroupReport } from './group-report.js';

export interface RescuePlan {
  /** The group's current id. */
  readonly id: string;
  /** Output lines that describe the rescue and what may be lost. */
  readonly plan: readonly string[];
}

/** Presents a dormant copy as the member that it was copied from, so that a group can be rescued from it. */
export function asFormerMember(status: GroupStatus): GroupStatus {
  if (status.dormant === undefined || status.dormant.isBackup) return status;
  const { id, number, members, last, lastEpoch } = status.dormant;
  return { ...status, id, number, members, last, lastEpoch };
}

/** Plans a rescue from one member. Throws if the group needs none, or if another member is more up to date. */
export function rescuePlan(own: GroupStatus, { state, answers, rejections }: GroupReport): RescuePlan {
  const { group, id, number, members } = own;
  const refuse = (message: string, advice: string): never => {
    throw new BaristaError('ERR_GROUP', message, { advice: `Nothing was changed. ${advice}` });
  };
  const self = members.find((member) => member.number === number);
  if (id === null || self === undefined)
    return refuse(`this replica is not a member of group ${group}`, 'Specify a member with --at.');
  if (self.part === 'witness') return refuse('a witness holds no data', 'Specify another member with --at.');
  const present = members.filter((member) => answers.get(member.number)?.id === id);
  const counted = members.filter(({ part }) => part !== 'learner');
  if (state.leader !== null || present.filter(({ part }) => part !== 'learner').length > counted.length / 2) {
    return refuse(`group ${group} has a quorum and does not need a rescue`, 'See barista group status.');
  }
  const [rejection] = rejections?.values() ?? [];
  if (rejection !== undefined)
    return refuse(`a running member cannot be asked: ${rejection}`, 'Correct the certificate, or stop that member.');
  const last = endOf(own);
  const better = present.find(({ number: other, part }) => {
    const state = answers.get(other);
    return state !== undefined && part !== 'witness' && isBehind(last, endOf(state));
  });
  if (better !== undefined) {
    return refuse(
      `${better.replica} is more up to date than ${self.replica}`,
      `Use --at ${formatAddress(better.address)}`,
    );
  }
  const others = members.filter((member) => member !== self).map(({ replica }) => replica);
  return {
    id,
    plan: [
      `a rescue makes ${self.replica} the only member of group ${group}`,
      `  kept: all data of ${self.replica}, which is the log up to index ${last.index}`,
      `  lost: any writes that ${others.join(' and ')} committed without ${self.replica}`,
      `  removed members: ${others.join(', ')}. Stop any that still run: what they commit will be lost`,
    ],
  };
}

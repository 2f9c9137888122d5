import { Option } from 'commander';
import { BaristaError } from '../base/errors.js';
import { ORDER_NAMES } from '../group/raft/election-policy.js';
import { oneOf } from './option-values.js';

export function orderOption(): Option {
  const text = 'with --group, the leader election protocol, fixed at initialization: raft (the default), vr or paxos';
  return new Option('--order <protocol>', text).argParser(oneOf(ORDER_NAMES));
}

export function checkOrder(hasGroup: boolean): void {
  if (hasGroup) return;
  throw new BaristaError('ERR_OPTION', '--order requires --group', { advice: 'Add --group, or remove --order.' });
}

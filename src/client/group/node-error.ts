import { BaristaError } from '../../base/errors.js';
import type { NodeFault } from '../../group/machine/nodes.js';

const FAULTS: Readonly<Record<NodeFault, string>> = {
  exists: 'already exists',
  absent: 'does not exist',
  'no parent': 'has no parent node',
  'has children': 'has children',
  version: 'has a different version',
  'parent is ephemeral': 'cannot be created under an ephemeral node',
  'no session': 'is ephemeral and needs a session',
  full: 'cannot be stored: the group has reached its size limit',
  forgotten: 'belongs to a request whose outcome the group no longer remembers',
};

const ADVICE: Readonly<Partial<Record<NodeFault, string>>> = {
  exists: 'Nothing was changed. Set its value, or choose another path.',
  absent: 'Check the path, or create it first.',
  'no parent': 'Nothing was changed. Create its parent first.',
  'has children': 'Nothing was changed. Remove its children first.',
};

/** The group rejected a change to its tree or keys. Nothing was changed. */
export class NodeError extends BaristaError {
  readonly fault: NodeFault;
  /** The path or key that caused the failure. */
  readonly path: string;
  /** Its current version; 0 if it does not exist. */
  readonly version: number;
  /** The log index at which the change was rejected. */
  readonly index: number;

  constructor(path: string, fault: NodeFault, version: number, index: number) {
    const isAbsent = fault === 'version' && version === 0;
    const which = fault === 'version' && !isAbsent ? `, ${version}` : '';
    const advice = ADVICE[fault];
    const particulars = advice === undefined ? {} : { advice };
    super('ERR_NODE', `${path} ${FAULTS[isAbsent ? 'absent' : fault]}${which}`, particulars);
    this.fault = fault;
    this.path = path;
    this.version = version;
    this.index = index;
  }
}

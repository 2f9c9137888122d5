import { BaristaError } from '../../base/errors.js';
import type { NodeFault } from '../../group/machine/nodes.js';

const FAULTS: Readonly<Record<NodeFault, string>> = {
  exists: 'is there already',
  absent: 'is not there',
  'no parent': 'has no node above it',
  'has children': 'has nodes below it',
  version: 'has another version',
  'parent is ephemeral': 'would stand below a node that ends with its session',
  'no session': 'needs a session to end with',
  full: 'has no room: the group holds as much as it may',
  forgotten: 'is that of a request whose outcome the group has forgotten',
};

const ADVICE: Readonly<Partial<Record<NodeFault, string>>> = {
  exists: 'Nothing was changed. Set it, or choose another path.',
  absent: 'Check the path, or create it first.',
  'no parent': 'Nothing was changed. Create the nodes above it first.',
  'has children': 'Nothing was changed. Remove these first.',
};

/** Says that a change of a group cannot be made. Nothing was changed. */
export class NodeError extends BaristaError {
  readonly fault: NodeFault;
  /** The path or key that is in the way. */
  readonly path: string;
  /** Its present version; 0 if it is absent. */
  readonly version: number;
  /** The place in the log of the group at which this was so. */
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

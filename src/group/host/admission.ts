import { utf8Length } from '../../base/byte-codec.js';
import { BaristaError } from '../../base/errors.js';
import { DEFAULT_LIMITS, TTL_MS_MAX } from '../../base/limits.js';
import { fail, type Outcome, succeed } from '../../base/outcome.js';
import { type ClientCommand, encodeCommand, type Space } from '../machine/group-codec.js';
import { type NodeChange, NUMBER_DIGITS, pathError } from '../machine/nodes.js';

/** The most bytes of a command. A larger one would not fit the frame that replicates it, and would block the log. */
const COMMAND_BYTES_MAX = 16 * 1024 * 1024 - 1_024;

/** Validates and encodes a client's command. Callers in this process have not passed the checks of the wire. */
export function admit(command: ClientCommand): Outcome<Uint8Array> {
  const { action } = command;
  if (action.kind === 'change') {
    for (const change of action.changes) {
      const error = changeError(action.space, change);
      if (error !== null) return fail(error);
    }
  }
  const bytes = encodeCommand(command);
  if (bytes.length <= COMMAND_BYTES_MAX) return succeed(bytes);
  const message = `the changes take ${bytes.length} bytes, but the limit is ${COMMAND_BYTES_MAX}`;
  return fail(new BaristaError('ERR_FRAME_TOO_LARGE', message, { advice: 'Nothing was changed. Split the batch.' }));
}

function changeError(space: Space, change: NodeChange): BaristaError | null {
  if (change.kind === 'put' && change.ttlMs !== undefined) {
    if (space === 'tree') {
      return new BaristaError('ERR_OPTION', 'only keys have a time to live', { advice: 'Use an ephemeral node.' });
    }
    if (change.ttlMs < 1 || change.ttlMs > TTL_MS_MAX) {
      return new BaristaError('ERR_OPTION', `ttlMs must be between 1 and ${TTL_MS_MAX}, not ${change.ttlMs}`);
    }
  }
  if (space === 'keys') return null;
  const bytesMax = DEFAULT_LIMITS.keyBytesMax - NUMBER_DIGITS;
  if (change.kind === 'create' && change.isNumbered && utf8Length(change.path) > bytesMax) {
    return new BaristaError('ERR_INVALID_KEY', `the path of a sequential node takes at most ${bytesMax} bytes`);
  }
  return pathError(change.path);
}

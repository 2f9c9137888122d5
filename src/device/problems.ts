import { textOf } from '../base/byte-codec.js';
import { BaristaError } from '../base/errors.js';
import { promised } from '../base/outcome.js';
import { decodeOperation } from '../client/session/arguments.js';
import type { ValueCodec } from '../client/session/value-codec.js';
import { dismissal, isPatch } from '../kv/machine/kv-conflicts.js';
import type { DeviceWrite, Problem } from './api.js';
import { writeWire } from './calls.js';
import type { DeviceCore } from './core/device-core.js';
import type { StoredProblem } from './core/meta.js';
import type { WireOperation } from './protocol/messages.js';
import { fromWire, fromWireError, toWire } from './protocol/values.js';

const TEXT_OR_BYTES = { name: 'text', decode: (bytes) => textOf(bytes) ?? bytes } as ValueCodec<string | Uint8Array>;

/** The operation that restores a losing one, as `restore` of a session chooses it. */
export function restoring(operation: WireOperation): WireOperation {
  if (operation.kind === 'put' || operation.kind === 'putIfAbsent') return { kind: 'put', value: operation.value };
  if (operation.kind !== 'merge') return operation;
  const { value, procedure } = operation;
  return isPatch(fromWire(operation)) ? { kind: 'merge', value, procedure } : { kind: 'put', value };
}

/** Dismisses a conflict at the servers, and removes it from the device's problems. */
export async function dismissConflict(core: DeviceCore, key: string, stamp: string): Promise<DeviceWrite> {
  const write = await writeWire(core, [[key, toWire(dismissal(stamp))]], true);
  await promised((done) => core.forget(`${stamp} ${key}`, done));
  return write;
}

export function problemOf(core: DeviceCore, stored: StoredProblem): Problem {
  const { id, kind, parts, stamp, wonBy = null } = stored;
  /** False if the problem was settled before, perhaps in another tab. */
  const isOpen = async (): Promise<boolean> => {
    await promised((done) => core.refresh(done));
    return core.meta.problems.some((problem) => problem.id === id);
  };
  const remove = async (): Promise<void> => {
    if (stamp !== undefined && parts[0] !== undefined) await dismissConflict(core, parts[0][0], stamp);
    else await promised((done) => core.forget(id, done));
  };
  const retry = async (): Promise<DeviceWrite> => {
    if (parts.length === 0 || !(await isOpen())) {
      const why = parts.length === 0 ? 'the device no longer has the writes' : 'the problem was retried or dismissed';
      throw new BaristaError('ERR_GONE', why, { advice: 'Check the current values.' });
    }
    // The write comes first, so that an interruption loses nothing.
    const write = await writeWire(core, kind === 'lost' ? parts.map(([key, it]) => [key, restoring(it)]) : parts, true);
    await remove();
    return write;
  };
  let retried: Promise<DeviceWrite> | null = null;
  return {
    id,
    kind,
    writes: parts.map(([key, operation]) => ({ key, ...decodeOperation(TEXT_OR_BYTES, key, fromWire(operation)) })),
    error: fromWireError(stored),
    wonBy,
    // A double click must not write twice.
    retry: () => {
      retried ??= retry().finally(() => {
        retried = null;
      });
      return retried;
    },
    dismiss: async () => {
      if (await isOpen()) await remove();
    },
  };
}

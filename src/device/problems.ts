import { textOf } from '../base/byte-codec.js';
import { BaristaError } from '../base/errors.js';
import { promised } from '../base/outcome.js';
import { decodeOperation } from '../client/session/arguments.js';
import type { ValueCodec } from '../client/session/value-codec.js';
import { dismissal, isPatch } from '../kv/machine/kv-conflicts.js';
import { isWholeValue } from '../kv/machine/kv-restoring.js';
import type { DeviceWrite, Problem } from './api.js';
import { writeWire } from './calls.js';
import type { DeviceCore } from './core/device-core.js';
import type { StoredProblem } from './core/problem-list.js';
import type { WireOperation } from './protocol/messages.js';
import { fromWire, fromWireError, toWire } from './protocol/values.js';

const TEXT_OR_BYTES = { name: 'text', decode: (bytes) => textOf(bytes) ?? bytes } as ValueCodec<string | Uint8Array>;

/** The operation that restores a losing one, as `restore` of a session chooses it. */
export function restoring(operation: WireOperation): WireOperation {
  if (operation.kind === 'put' || operation.kind === 'putIfAbsent') return { ...operation, kind: 'put' };
  if (operation.kind !== 'merge') return operation;
  const { value, procedure } = operation;
  if (isPatch(fromWire(operation))) return { kind: 'merge', value, procedure };
  return isWholeValue(procedure, operation.expects !== undefined) ? { kind: 'put', value } : operation;
}

/** Dismisses a conflict at the servers, and removes it from the device's problems. */
export async function dismissConflict(core: DeviceCore, key: string, stamp: string): Promise<DeviceWrite> {
  const write = await writeWire(core, [[key, toWire(dismissal(stamp))]], true);
  await promised((done) => core.changeProblems([], [`${stamp} ${key}`], done));
  return write;
}

/** Removes the listed problems with these IDs in one commit, after dismissing their conflicts at the servers. */
export async function dismissProblems(core: DeviceCore, ids: readonly string[]): Promise<void> {
  // Another tab may have settled some.
  await promised((done) => core.refresh(done));
  const conflicts = [...new Set(ids)].flatMap((id) => {
    const { stamp, parts: [part] = [] } = core.problems.get(id) ?? {};
    return stamp === undefined || part === undefined ? [] : [[part[0], toWire(dismissal(stamp))] as const];
  });
  await Promise.all(conflicts.map((part) => writeWire(core, [part], true)));
  await promised((done) => core.changeProblems([], ids, done));
}

/** Keeps the public form of a device's problems. */
export class Problems {
  readonly #core: DeviceCore;
  #byId: Map<string, Problem> | null = null;
  #list: readonly Problem[] | null = null;

  constructor(core: DeviceCore) {
    this.#core = core;
    core.problems.listeners.add((stored, isAdded) => {
      this.#list = null;
      if (isAdded) this.#byId?.set(stored.id, problemOf(core, stored));
      else this.#byId?.delete(stored.id);
    });
  }

  /** The same array until it changes. */
  get list(): readonly Problem[] {
    this.#byId ??= new Map(this.#core.problems.all().map((stored) => [stored.id, problemOf(this.#core, stored)]));
    this.#list ??= [...this.#byId.values()];
    return this.#list;
  }
}

function problemOf(core: DeviceCore, stored: StoredProblem): Problem {
  const { id, kind, parts, wonBy = null, fields } = stored;
  /** False if the problem was settled before, perhaps in another tab. */
  const isOpen = async (): Promise<boolean> => {
    await promised((done) => core.refresh(done));
    return core.problems.has(id);
  };
  const dismiss = (): Promise<void> => dismissProblems(core, [id]);
  const retry = async (): Promise<DeviceWrite> => {
    if (parts.length === 0 || !(await isOpen())) {
      const why = parts.length === 0 ? 'the device no longer has the writes' : 'the problem was retried or dismissed';
      throw new BaristaError('ERR_GONE', why, { advice: 'Check the current values.' });
    }
    // The write comes first, so that an interruption loses nothing. It keeps its condition, or a failed booking would
    // take the room from its guest.
    const write = await writeWire(core, parts, id);
    await dismiss();
    return write;
  };
  let retried: Promise<DeviceWrite> | null = null;
  return {
    id,
    kind,
    writes: parts.map(([key, operation]) => ({ key, ...decodeOperation(TEXT_OR_BYTES, key, fromWire(operation)) })),
    error: fromWireError(stored),
    wonBy,
    ...(fields && { fields }),
    // A double click must not write twice.
    retry: () => {
      retried ??= retry().finally(() => {
        retried = null;
      });
      return retried;
    },
    dismiss,
  };
}

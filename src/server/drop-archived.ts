import { setTimeout as pause } from 'node:timers/promises';
import { checkKey } from '../base/checks.js';
import { BaristaError, toBaristaError } from '../base/errors.js';
import { withExtraAdvice } from '../base/extra-advice.js';
import { binary } from '../client/session/binary-codec.js';
import type { Session } from '../client/session/session.js';
import { HELD_KEYS_MAX } from '../hub/limits.js';
import { digestOfValue, type HubCalls } from '../hub/protocol.js';
import { monotonicMs } from '../net/system.js';

/** The size of the values that one batch checks, unless it has only one. */
const CHECKED_BYTES_MAX = 512 * 1024;

/** A drop gives up on an unreachable hub after this time, and this number of attempts. */
const RETRIES_MS_MAX = 10_000;
const ATTEMPTS_MIN = 3;
const RETRY_PAUSE_MS = 100;

export interface DropOptions {
  /** Only keys with this prefix are dropped. It must not be empty. */
  readonly prefix: string;
  /** Only keys before this full key are dropped, such as `sale/2027-03-01`. It must begin with `prefix`. */
  readonly before: string;
  /** True to count the keys, and delete nothing. */
  readonly dryRun?: boolean;
}

export interface Dropped {
  /** The number of deleted keys. The hub moves their values to its archive. */
  readonly dropped: number;
  /** The number of keys in the range that stay, because the hub does not have their present values. */
  readonly kept: number;
}

interface Entry {
  readonly key: string;
  readonly value: Uint8Array;
}

/** Throws ERR_OPTION unless the options name a range. A date without its prefix would match no key, or all. */
export function checkRange({ prefix, before }: DropOptions): void {
  const isKey = (key: unknown): boolean => typeof key === 'string' && checkKey(key) === null;
  if (isKey(prefix) && isKey(before) && before.startsWith(prefix)) return;
  const advice = 'For example, use the prefix sale/ and the bound sale/2027-03-01.';
  throw new BaristaError('ERR_OPTION', 'a drop needs a prefix, and an upper bound that begins with it', { advice });
}

/**
 * Deletes the keys of a range whose present values the hub has and archives. It compares the values themselves, so it
 * relies on no date, cursor or clock, whichever replica has written or sent them. `onKey` gets each key's outcome.
 */
export async function dropArchived(
  store: { session(options: { readonly codec: typeof binary }): Session<Uint8Array> },
  hub: HubCalls,
  { prefix, before, dryRun = false }: DropOptions,
  onKey: (key: string, isDropped: boolean) => void = () => undefined,
): Promise<Dropped> {
  const session = store.session({ codec: binary });
  const total = { dropped: 0, kept: 0 };
  // On a slow link, the hub's answers may take longer than a replica keeps a snapshot.
  for await (const group of groupsOf(session.collection('').scan({ prefix, before, snapshot: false }))) {
    const held = await heldAmong(hub, group);
    const dropped = new Set(dryRun ? held : await deleteUnchanged(session, held));
    for (const entry of group) onKey(entry.key, dropped.has(entry));
    total.dropped += dropped.size;
    total.kept += group.length - dropped.size;
  }
  return total;
}

async function* groupsOf(entries: AsyncIterable<Entry>): AsyncGenerator<readonly Entry[]> {
  let group: Entry[] = [];
  let bytes = 0;
  for await (const entry of entries) {
    const size = Buffer.byteLength(entry.key) + entry.value.length;
    if (group.length === HELD_KEYS_MAX || (group.length > 0 && bytes + size > CHECKED_BYTES_MAX)) {
      yield group;
      [group, bytes] = [[], 0];
    }
    group.push(entry);
    bytes += size;
  }
  if (group.length > 0) yield group;
}

async function heldAmong(hub: HubCalls, entries: readonly Entry[]): Promise<readonly Entry[]> {
  const digests = entries.map(({ key, value }) => ({ key, value: digestOfValue(value), stamp: '', expires: null }));
  const end = monotonicMs() + RETRIES_MS_MAX;
  for (let attempt = 1; ; attempt++) {
    try {
      const { head } = await hub.call({ call: 'holds' }, digests);
      return entries.filter((_, i) => head.held[i] === true);
    } catch (thrown) {
      const error = toBaristaError(thrown);
      if (error.code === 'ERR_PROTOCOL')
        throw withExtraAdvice(error, 'Workers of release 0.6.0 cannot confirm values: upgrade them.');
      // The next attempt goes to the next worker.
      if (error.code !== 'ERR_CONN') throw error;
      if (attempt >= ATTEMPTS_MIN && monotonicMs() > end)
        throw new BaristaError('ERR_CONN', error.message, {
          cause: error,
          advice: 'Check the link to the hub, and try again.',
        });
      await pause(RETRY_PAUSE_MS);
    }
  }
}

/** Returns the entries that were deleted. A key that has changed since it was read stays. */
async function deleteUnchanged(session: Session<Uint8Array>, entries: readonly Entry[]): Promise<readonly Entry[]> {
  if (entries.length === 0) return [];
  const { part } = session.collection('');
  try {
    await session.batch(entries.flatMap(({ key, value }) => [part.check(key, value), part.delete(key)]));
    return entries;
  } catch (thrown) {
    if (!(thrown instanceof BaristaError && thrown.code === 'ERR_NODE')) throw thrown;
    if (entries.length === 1) return [];
    const half = entries.length >> 1;
    return [
      ...(await deleteUnchanged(session, entries.slice(0, half))),
      ...(await deleteUnchanged(session, entries.slice(half))),
    ];
  }
}

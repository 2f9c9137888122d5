import { BaristaError, toBaristaError } from '../../base/errors.js';
import { BATCH_PARTS_MAX } from '../../base/limits.js';
import type { BatchPart } from '../../kv/core/messages/messages.js';
import { nameStamp, nameWrite } from '../../kv/core/model/write.js';
import type { KvOperation } from '../../kv/machine/kv.js';
import { dismissal } from '../../kv/machine/kv-conflicts.js';
import { checkOptions } from './call-options.js';
import type { ConflictSelection, Dismissed, LoserName, Stamp, WriteProgress } from './calls.js';
import { checkPrefix, checkText } from './key-checks.js';
import { checkedStamp } from './stamp.js';

/** The most requests that are in flight at once. */
const REQUESTS_MAX = 32;
/** A replica examines all its conflicts for each listing, so more keys than this share one. */
const SEARCHED_KEYS_MAX = 256;

type Page = { readonly conflicts: readonly LoserName[] };
/** Writes the dismissals of conflicts on different keys as one batch. */
type Submit = (losers: readonly LoserName[]) => Promise<WriteProgress & { readonly stamp: Stamp }>;

/** True if the first argument of `dismiss` selects several conflicts. Anything else is taken for a key. */
export function isSelection(which: string | ConflictSelection): which is ConflictSelection {
  return typeof which === 'object' && which !== null;
}

/** The prefix of a selection that is not a list. It has no default, so that a mistake does not dismiss everything. */
export function checkedPrefix(selection: { readonly prefix: string }): string {
  checkOptions(selection, { prefix: true }, 'dismiss');
  if (typeof selection.prefix !== 'string') {
    const advice = "Pass an array of conflicts, or { prefix: '' } to dismiss all.";
    throw new BaristaError('ERR_OPTION', 'dismiss takes a key and a stamp, several conflicts, or a prefix', { advice });
  }
  checkPrefix(selection.prefix);
  return selection.prefix;
}

/** Validates the conflicts that a program passes, so that none is dismissed if one is invalid. */
export function checkedLosers(conflicts: Iterable<LoserName>): readonly LoserName[] {
  return Array.from(conflicts, (conflict) => {
    if (typeof conflict?.key !== 'string')
      throw new BaristaError(
        'ERR_OPTION',
        'dismiss takes conflicts as `conflicts` lists them, each with `key` and `lost`',
      );
    checkText(conflict.key);
    const lost = { stamp: checkedStamp(conflict.lost?.stamp, 'lost.stamp must be a stamp') };
    return { key: conflict.key, lost, ...(Array.isArray(conflict.fields) && { fields: conflict.fields }) };
  });
}

export function dismissalOf({ key, lost }: LoserName): BatchPart<KvOperation> {
  return { key, operation: dismissal(nameStamp(lost.stamp)) };
}

/**
 * Yields those of the conflicts that the replica lists, so that a wrong key or a repeated entry writes nothing, and is not counted.
 * `pagesUnder` lists the conflicts of a prefix.
 */
export async function* listedOf(
  conflicts: readonly LoserName[],
  pagesUnder: (prefix: string) => AsyncIterable<Page>,
): AsyncGenerator<Page, undefined> {
  const nameOf = ({ key, lost }: LoserName): string => nameWrite({ key, ...lost.stamp });
  const wanted = new Map(conflicts.map((it) => [nameOf(it), it.fields]));
  const keys = [...new Set(conflicts.map(({ key }) => key))];
  const listed: LoserName[] = [];
  const search = async (key: string): Promise<void> => {
    for await (const page of pagesUnder(key)) {
      for (const { key, lost, fields = [] } of page.conflicts) {
        const seen = wanted.get(nameOf({ key, lost })) ?? fields;
        // A write that has lost a further field since the program listed it stays listed.
        if (wanted.delete(nameOf({ key, lost })) && fields.every((it) => seen.includes(it))) listed.push({ key, lost });
      }
    }
  };
  const searchEach = async (): Promise<void> => {
    for (let at = 0; at < keys.length && wanted.size > 0; at += REQUESTS_MAX)
      await Promise.all(keys.slice(at, at + REQUESTS_MAX).map(search));
  };
  if (keys.length <= SEARCHED_KEYS_MAX) await searchEach();
  else {
    // The user may be allowed to read each key, but not their common prefix.
    await search(commonPrefixOf(keys)).catch((thrown: unknown) =>
      toBaristaError(thrown).code === 'ERR_DENIED' ? searchEach() : Promise.reject(thrown),
    );
  }
  yield { conflicts: listed };
  return undefined;
}

function commonPrefixOf(keys: readonly string[]): string {
  // By code points, since half of a surrogate pair is no valid prefix.
  const prefix = [...(keys[0] ?? '')];
  for (const key of keys) while (!key.startsWith(prefix.join(''))) prefix.pop();
  return prefix.join('');
}

/** Dismisses the conflicts of each page in batches, before it takes the next page. */
export async function dismissAll(pages: AsyncIterable<Page> | Iterable<Page>, submit: Submit): Promise<Dismissed> {
  let count = 0;
  let last: Dismissed['last'] = null;
  for await (const { conflicts } of pages) {
    const batches = batchesOf(conflicts);
    for (let at = 0; at < batches.length; at += REQUESTS_MAX) {
      const written = await Promise.all(batches.slice(at, at + REQUESTS_MAX).map(submit));
      for (const write of written) if (write.stamp.acceptTime >= (last?.stamp.acceptTime ?? 0)) last = write;
    }
    count += conflicts.length;
  }
  return { count, last };
}

/** A batch has at most one write on each key, so the n-th dismissal on a key goes into the n-th layer of batches. */
export function batchesOf(conflicts: readonly LoserName[]): readonly (readonly LoserName[])[] {
  const layers: LoserName[][][] = [];
  const counts = new Map<string, number>();
  for (const { key, lost } of conflicts) {
    const depth = counts.get(key) ?? 0;
    counts.set(key, depth + 1);
    const layer = layers[depth] ?? [];
    layers[depth] = layer;
    if (layer.length === 0 || layer.at(-1)?.length === BATCH_PARTS_MAX) layer.push([]);
    layer.at(-1)?.push({ key, lost });
  }
  return layers.flat();
}

import { BaristaError } from '../base/errors.js';
import { formatCount } from '../base/printable.js';
import type { Scan, Session } from '../client/library.js';
import { untilOf } from './entry-json.js';
import type { EntryLayout } from './entry-text.js';

/** The size, in characters, at which text is written. */
const CHUNK_CHARS = 64 * 1024;

/** Entries in a file format. */
interface Chunk {
  readonly text: string;
  readonly entries: number;
  readonly lastKey: string;
  /** The cursor of the scan after the last entry. */
  readonly cursor: string;
}

/**
 * Yields the entries of a scan as text. If the replica drops the scan's snapshot because too much has changed, the rest
 * comes from a later one.
 */
export async function* chunksOf(
  session: Pick<Session<Uint8Array>, 'scan'>,
  scan: Scan<Uint8Array>,
  layout: EntryLayout,
  form: { readonly after: string | null; readonly partial?: boolean },
  warn: (text: string) => void,
): AsyncGenerator<Chunk> {
  let text = '';
  let entries = 0;
  let lastKey = '';
  let undumpedExpiries = 0;
  for (let rest: Scan<Uint8Array> | null = scan; rest !== null;) {
    const current: Scan<Uint8Array> = rest;
    rest = null;
    try {
      for await (const { key, value, expires } of current) {
        if (key === form.after) continue;
        text += layout.text(key, value, expires);
        entries += 1;
        lastKey = key;
        if (expires !== undefined && (!layout.hasExpiry || untilOf(expires) === null)) undumpedExpiries += 1;
        if (text.length < CHUNK_CHARS) continue;
        yield { text, entries, lastKey, cursor: current.cursor };
        text = '';
        entries = 0;
      }
    } catch (thrown) {
      if (!(thrown instanceof BaristaError) || thrown.code !== 'ERR_SNAPSHOT') throw thrown;
      const next = await session.scan({ cursor: current.cursor, complete: !form.partial });
      if (next.kind === 'missing') throw thrown;
      warn('the snapshot expired because too much changed: the rest of the dump shows current values');
      rest = next;
    }
    if (entries > 0) yield { text, entries, lastKey, cursor: current.cursor };
    text = '';
    entries = 0;
  }
  if (undumpedExpiries > 0) {
    const why = layout.hasExpiry ? 'the cluster uses a logical clock' : 'the columns are those of the records';
    warn(`${formatCount(undumpedExpiries)} entries have an expiry that cannot be dumped, because ${why}`);
  }
}

import { BLOCK_BYTES, Hasher } from '../../attachments/hashing.js';
import { Pace } from '../../attachments/pace.js';
import { isContent } from '../../attachments/reference.js';
import { BaristaError } from '../../base/errors.js';
import { parseLimited } from '../../base/json-scanner.js';
import { quoted } from '../../base/printable.js';
import { type Bundle, readSection } from '../../client/bundle/bundle.js';
import type { AttachmentName, ReadAttachmentRequest } from '../../kv/core/messages/attachment.js';
import type { SectionChunk } from '../../kv/core/messages/bundle.js';
import type { Write } from '../../kv/core/model/write.js';
import { type KvOperation, kvMachine } from '../../kv/machine/kv.js';
import { type ContentStore, claimOf } from '../attachments/content-store.js';
import { nameIn, namesInRevision } from '../attachments/references.js';
import { ATTACHMENTS_SECTION, unusable } from './sections.js';

/* The section that holds the content of attachments. docs/internals/formats/backup.md describes it. */

/** A key of 4 KiB may take six times as much in JSON. */
const LINE_BYTES_MAX = 32 * 1024;
/** How often the section is restarted without a content that became unreadable while it was being copied. */
const RESTARTS_MAX = 10;

interface Entry extends AttachmentName {
  /** `follows` this line, came `earlier` under another key, or is `missing` because the replica did not have it. */
  readonly content: 'follows' | 'earlier' | 'missing';
}

export interface AttachmentContents {
  /** The number and the size of the distinct contents. */
  readonly count: number;
  readonly bytes: number;
  /** The number of current references whose content the replica did not have. */
  readonly missing: number;
}

/** Copies the content that the exported writes refer to. The grace period keeps it if a key changes meanwhile. */
export class AttachmentExport {
  readonly #names = new Map<string, AttachmentName>();
  /** The last claim of each key, unless it was overwritten. */
  readonly #current = new Map<string, string>();

  /** The hashes of the contents that became unreadable. */
  readonly #lost = new Set<string>();

  /** Takes the writes of a key in their order. */
  note(write: Write<KvOperation>): void {
    for (const past of namesInRevision(write)) this.#names.set(claimOf(past), past);
    const name = nameIn(write);
    if (name !== null) {
      this.#names.set(claimOf(name), name);
      this.#current.set(name.key, claimOf(name));
    } else if (this.#current.size > 0 && kvMachine.isBlind(write.operation)) this.#current.delete(write.key);
  }

  /** Yields nothing if there are no attachments, so that earlier releases can restore the backup. */
  async *chunks(
    read: (request: ReadAttachmentRequest) => Promise<Uint8Array | null>,
    onProgress: (done: number, total: number) => void,
  ): AsyncGenerator<SectionChunk, void> {
    let offset = 0;
    for (let lost = -1; lost < this.#lost.size;) {
      [lost, offset] = [this.#lost.size, 0];
      for await (const bytes of this.#bytes(read, onProgress)) {
        yield { name: ATTACHMENTS_SECTION, length: 0, offset, bytes };
        offset += bytes.length;
      }
    }
    if (offset > 0 || this.#lost.size > 0)
      yield { name: ATTACHMENTS_SECTION, length: offset, offset, bytes: new Uint8Array() };
  }

  /** Ends early if it adds a content to `#lost`. */
  async *#bytes(...[read, onProgress]: Parameters<AttachmentExport['chunks']>): AsyncGenerator<Uint8Array> {
    const pace = new Pace();
    const written = new Set<string>();
    const total = [...this.#names.values()].reduce((sum, { size }) => sum + size, 0);
    let done = 0;
    for (const [claim, name] of this.#names) {
      const piece = (offset: number): Promise<Uint8Array | null> =>
        pace.run(async (bytesMax) => {
          const bytes = await read({ name, offset, bytesMax, replicates: true });
          return [bytes, bytes?.length ?? 0];
        });
      let bytes = this.#lost.has(name.hash) ? null : await piece(0);
      const content = bytes === null ? 'missing' : written.has(name.hash) ? 'earlier' : 'follows';
      if (content !== 'missing' || this.#current.get(name.key) === claim) {
        yield Buffer.from(`${JSON.stringify({ ...name, content } satisfies Entry)}\n`);
      }
      for (let offset = 0; content === 'follows' && offset < name.size;) {
        bytes ??= await piece(offset);
        if (bytes === null || bytes.length === 0) {
          if (this.#lost.add(name.hash).size <= RESTARTS_MAX) return;
          const message = `the content of ${quoted(name.key)} was removed or found corrupt during the backup`;
          throw new BaristaError('ERR_NO_CONTENT', message, { advice: 'No backup was written. Start it again.' });
        }
        yield bytes;
        offset += bytes.length;
        bytes = null;
        onProgress(done + offset, total);
      }
      if (content === 'follows') written.add(name.hash);
      done += name.size;
    }
  }
}

/** Checks the attachments of a backup against their hashes, and adds them to `store` if it is given. Null: it has none. */
export async function readAttachments(
  bundle: Bundle,
  store?: ContentStore,
  onProgress?: (done: number, total: number) => void,
): Promise<AttachmentContents | null> {
  const section = bundle.sections.get(ATTACHMENTS_SECTION);
  if (section === undefined) return null;
  const reader = new SectionReader(readSection(bundle, section));
  const contents = { count: 0, bytes: 0, missing: 0 };
  while (reader.position < section.length) {
    const { content, ...name } = entryOf(await reader.line());
    if (content === 'missing') contents.missing += 1;
    if (content === 'earlier') await store?.adopt(name);
    if (content !== 'follows') continue;
    const hasher = new Hasher();
    do {
      const offset = hasher.size;
      const bytes = await reader.take(Math.min(BLOCK_BYTES, name.size - offset));
      await Promise.all([
        hasher.add(bytes),
        store?.write({ key: name.key, upload: null, content: name, offset, bytes }),
      ]);
      onProgress?.(reader.position, section.length);
    } while (hasher.size < name.size);
    if ((await hasher.content()).hash !== name.hash) throw invalid(`has corrupt content for ${quoted(name.key)}`);
    contents.count += 1;
    contents.bytes += name.size;
  }
  return contents;
}

function entryOf(line: string): Entry {
  try {
    const { key, hash, size, content } = parseLimited(line) as Entry;
    const isValid = typeof key === 'string' && ['follows', 'earlier', 'missing'].includes(content);
    if (isValid && isContent({ hash, size })) return { key, hash, size, content };
  } catch {
    // Reported below.
  }
  throw invalid('has an invalid entry');
}

function invalid(what: string): BaristaError {
  return unusable(
    ATTACHMENTS_SECTION,
    what,
    undefined,
    'Use another backup, or the version of Barista that made this one.',
  );
}

/** Reads lines and runs of bytes, whatever the chunks of the section are. */
class SectionReader {
  readonly #chunks: AsyncIterator<Uint8Array>;
  #held: Buffer = Buffer.alloc(0);
  position = 0;

  constructor(chunks: AsyncIterator<Uint8Array>) {
    this.#chunks = chunks;
  }

  async line(): Promise<string> {
    while (!this.#held.includes('\n')) {
      if (this.#held.length > LINE_BYTES_MAX) throw invalid('has an invalid entry');
      await this.#hold(this.#held.length + 1);
    }
    return (await this.take(this.#held.indexOf('\n') + 1)).toString();
  }

  async take(length: number): Promise<Buffer> {
    await this.#hold(length);
    const taken = this.#held.subarray(0, length);
    this.#held = this.#held.subarray(length);
    this.position += length;
    return taken;
  }

  async #hold(length: number): Promise<void> {
    const pieces: Uint8Array[] = [this.#held];
    for (let held = this.#held.length; held < length;) {
      const next = await this.#chunks.next();
      if (next.done) throw invalid('is truncated');
      pieces.push(next.value);
      held += next.value.length;
    }
    if (pieces.length > 1) this.#held = Buffer.concat(pieces);
  }
}

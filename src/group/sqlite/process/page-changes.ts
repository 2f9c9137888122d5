import { closeSync, fstatSync, openSync, readSync } from 'node:fs';
import { crc32 } from 'node:zlib';
import { ByteReader, ByteWriter } from '../../../base/byte-codec.js';
import { PAGE_BYTES, type PageFile } from './page-file.js';

/*
 * The changes of a commit, as an entry of the log has them: the bytes that differ from the last content of each page.
 *
 *     changes = (page ranges)* 0 pages checksum
 *     ranges  = (equal-words words bytes)* end, where `end` is more equal words than a page has
 *
 * `pages` is the number of pages after the commit, and the checksum is that of all changed pages, so that a member whose
 * database differs notices. A large commit is divided into parts, of which the last one ends with 0.
 */

const WORDS = PAGE_BYTES / 4;
/** Ranges that are at most this many equal words apart are merged, which is cheaper than a new range. */
const GAP_WORDS = 3;
/** The size at which a commit is split into parts. */
export const PART_BYTES = 256 * 1024;

const NOTHING = Buffer.alloc(PAGE_BYTES);
/** The file format version that marks WAL mode in a database header. */
const WAL_MODE = 2;

/** Shared by all commits, to amortize allocation. */
const WRITER = new ByteWriter(PART_BYTES);

function resetWriter(): ByteWriter {
  // Discard what a failed read of a commit may have left.
  WRITER.take();
  return WRITER;
}

/** Returns the changes that SQLite has committed since the last call, in parts; none if there are none. */
export function takeChanges(file: PageFile, partBytes = PART_BYTES): readonly Uint8Array[] {
  const parts: Uint8Array[] = [];
  const writer = resetWriter();
  let checksum = 0;
  const isChanged = file.take((page, before, after) => {
    if (writer.length >= partBytes) parts.push(writer.cut());
    writer.number(page);
    writeRanges(writer, before ?? NOTHING, after);
    checksum = crc32(after, checksum);
  });
  if (!isChanged) return [];
  endCommit(writer, file.count, checksum);
  parts.push(writer.cut());
  return parts;
}

/**
 * Replaces all pages with those of another database. Returns the changes in parts, and the page count that the caller
 * must commit.
 */
export function replaceAll(
  file: PageFile,
  path: string,
  partBytes = PART_BYTES,
): { readonly parts: readonly Uint8Array[]; readonly pages: number } {
  const other = openSync(path, 'r');
  try {
    const pages = fstatSync(other).size / PAGE_BYTES;
    const parts: Uint8Array[] = [];
    const writer = resetWriter();
    const before = Buffer.alloc(PAGE_BYTES);
    let checksum = 0;
    for (let page = 1; page <= pages; page++) {
      const after = Buffer.alloc(PAGE_BYTES);
      readSync(other, after, 0, PAGE_BYTES, (page - 1) * PAGE_BYTES);
      const isThere = file.read(page, before) !== null;
      if (page === 1) takeOverHeader(after, isThere ? before : NOTHING);
      if (isThere && before.equals(after)) continue;
      if (writer.length >= partBytes) parts.push(writer.cut());
      writer.number(page);
      writeRanges(writer, isThere ? before : NOTHING, after);
      checksum = crc32(after, checksum);
      file.put(page, after);
    }
    endCommit(writer, pages, checksum);
    parts.push(writer.cut());
    return { parts, pages };
  } finally {
    closeSync(other);
  }
}

/** Sets WAL mode in the replacement's header, and a new schema cookie so that connections reload the schema. */
function takeOverHeader(header: Buffer, before: Buffer): void {
  header.fill(WAL_MODE, 18, 20);
  header.writeUInt32BE((before.readUInt32BE(40) + 1) >>> 0, 40);
}

function endCommit(writer: ByteWriter, pages: number, checksum: number): void {
  writer.number(0);
  writer.number(pages);
  writer.word(checksum);
}

/** Stages the changes of a commit, or of a part of one. `checksum` covers the earlier parts. */
export function putChanges(
  file: PageFile,
  changes: Uint8Array,
  checksum: number,
  onPage?: (page: number) => void,
): ChangesPut {
  const reader = new ByteReader(changes);
  let sum = checksum;
  while (reader.remaining > 0) {
    const page = reader.number();
    if (page === 0) {
      const pages = reader.number();
      return { pages, isValid: reader.word() === sum, checksum: 0 };
    }
    onPage?.(page);
    const content = file.edit(page);
    readRanges(reader, content);
    sum = crc32(content, sum);
  }
  return { pages: null, isValid: true, checksum: sum };
}

interface ChangesPut {
  /** The page count after the commit; null if another part follows. */
  readonly pages: number | null;
  /** False on a checksum mismatch: the changes were made in a database with different content. */
  readonly isValid: boolean;
  readonly checksum: number;
}

function writeRanges(writer: ByteWriter, before: Buffer, after: Buffer): void {
  const [old, now] = [wordsOf(before), wordsOf(after)];
  let last = 0;
  for (let at = 0; at < WORDS;) {
    if (old[at] === now[at]) {
      at += 1;
      continue;
    }
    const from = at;
    let end = at + 1;
    for (at = end; at < WORDS && at - end <= GAP_WORDS; at++) if (old[at] !== now[at]) end = at + 1;
    at = end;
    writer.number(from - last);
    writer.number(end - from);
    writer.raw(after.subarray(4 * from, 4 * end));
    last = end;
  }
  writer.number(WORDS + 1);
}

function readRanges(reader: ByteReader, content: Buffer): void {
  for (let at = 0; ;) {
    const equal = reader.number();
    if (equal > WORDS) return;
    const words = reader.number();
    at += equal;
    if (at + words > WORDS) throw new RangeError('a change extends past the end of its page');
    reader.into(content, 4 * at, 4 * words);
    at += words;
  }
}

function wordsOf(page: Buffer): Int32Array {
  return new Int32Array(page.buffer, page.byteOffset, WORDS);
}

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
/** Equal words between two ranges that cost less than a new range. */
const GAP_WORDS = 3;
/** The bytes at which a part of a commit ends. */
export const PART_BYTES = 256 * 1024;

const NOTHING = Buffer.alloc(PAGE_BYTES);
/** How the header of a database says that it has a write-ahead log. */
const WAL_MODE = 2;

/** Changes are written one after the other, into memory that is allocated for many. */
const WRITER = new ByteWriter(PART_BYTES);

function begunWriter(): ByteWriter {
  // A commit that could not be read to its end may have left a part of it.
  WRITER.take();
  return WRITER;
}

/** Returns the changes that SQLite has committed since the last call, in parts; none if there are none. */
export function takeChanges(file: PageFile, partBytes = PART_BYTES): readonly Uint8Array[] {
  const parts: Uint8Array[] = [];
  const writer = begunWriter();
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
 * Replaces all pages by those of another database. Returns the changes in parts. The caller commits them with the number
 * of pages.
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
    const writer = begunWriter();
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

/** Gives the first page of another database the mode of this one, and a schema that connections notice to be new. */
function takeOverHeader(header: Buffer, before: Buffer): void {
  header.fill(WAL_MODE, 18, 20);
  header.writeUInt32BE((before.readUInt32BE(40) + 1) >>> 0, 40);
}

function endCommit(writer: ByteWriter, pages: number, checksum: number): void {
  writer.number(0);
  writer.number(pages);
  writer.word(checksum);
}

/** Puts the changes of a commit, or of a part of one, into the file. `checksum` is that of the parts before. */
export function putChanges(file: PageFile, changes: Uint8Array, checksum: number): ChangesPut {
  const reader = new ByteReader(changes);
  let sum = checksum;
  while (reader.remaining > 0) {
    const page = reader.number();
    if (page === 0) {
      const pages = reader.number();
      return { pages, isRight: reader.word() === sum, checksum: 0 };
    }
    const content = file.edit(page);
    readRanges(reader, content);
    sum = crc32(content, sum);
  }
  return { pages: null, isRight: true, checksum: sum };
}

interface ChangesPut {
  /** The pages that the database has after the commit; null if another part follows. */
  readonly pages: number | null;
  /** False if the database was another one than that which the changes were made in. */
  readonly isRight: boolean;
  readonly checksum: number;
}

function writeRanges(writer: ByteWriter, before: Buffer, after: Buffer): void {
  const [old, now] = [wordsOf(before), wordsOf(after)];
  let last = 0;
  for (let at = 0; at < WORDS; ) {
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
  for (let at = 0; ; ) {
    const equal = reader.number();
    if (equal > WORDS) return;
    const words = reader.number();
    at += equal;
    if (at + words > WORDS) throw new RangeError('a change beyond the end of its page');
    reader.into(content, 4 * at, 4 * words);
    at += words;
  }
}

function wordsOf(page: Buffer): Int32Array {
  return new Int32Array(page.buffer, page.byteOffset, WORDS);
}

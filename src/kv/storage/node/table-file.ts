import { closeSync, fstatSync, openSync, readSync } from 'node:fs';
import { endianness } from 'node:os';
import { join } from 'node:path';
import { codeOf } from '../../../disk/node/file-failure.js';

/*
 * Validates the file before LMDB opens it, because LMDB crashes on a foreign file. The file begins with two meta pages,
 * each with the page size and the tree roots. On a 64-bit, little-endian machine:
 *
 *     page = number(8) txn(8) padding(2) flags(2) bounds(4) ...
 *     meta = magic(4) version(4) address(8) mapSize(8) freeTree(48) mainTree(48) lastPage(8) ...
 *     tree = pageSize(4) flags(2) depth(2) pages(24) entries(8) rootPage(8)
 */

const FLAGS = 18;
const META_FLAG = 0x08;
const MAGIC = 24;
const VERSION = 28;
const PAGE_SIZE = 48;
const FREE_ROOT = 88;
const MAIN_ROOT = 136;
const META_END = 160;
/** The distance from the root of a tree back to its number of entries. */
const ROOT_AFTER_ENTRIES = 8;

const MAGIC_NUMBER = 0xbeefc0de;
const DATA_VERSION = 2;
const NO_PAGE = 2n ** 64n - 1n;

/** Describes why the table's file is not a valid LMDB file. Null if it looks valid, does not exist, or is empty. */
export function tableFileFault(folder: string): string | null {
  const is64Bit = process.arch === 'x64' || process.arch === 'arm64';
  if (!is64Bit || endianness() !== 'LE') return null;
  let descriptor: number;
  try {
    descriptor = openSync(join(folder, 'data.mdb'), 'r');
  } catch (thrown) {
    if (codeOf(thrown) === 'ENOENT') return null;
    throw thrown;
  }
  try {
    const { size } = fstatSync(descriptor);
    if (size === 0) return null;
    const first = metaAt(descriptor, 0, size);
    if (typeof first === 'string') return first;
    const second = metaAt(descriptor, first.pageSize, size);
    if (typeof second === 'string') return second;
    return first.pageSize === second.pageSize ? null : 'its meta pages disagree on the page size';
  } finally {
    closeSync(descriptor);
  }
}

function metaAt(descriptor: number, offset: number, size: number): { readonly pageSize: number } | string {
  const bytes = Buffer.alloc(META_END);
  const where = `data.mdb, offset ${offset}`;
  if (readSync(descriptor, bytes, 0, META_END, offset) < META_END) return `${where}: unexpected end of file`;
  const version = bytes.readUInt32LE(VERSION) & 0xffff;
  const isMeta = (bytes.readUInt16LE(FLAGS) & META_FLAG) !== 0 && bytes.readUInt32LE(MAGIC) === MAGIC_NUMBER;
  if (!isMeta || version !== DATA_VERSION) return `${where}: not an LMDB meta page`;
  const pageSize = bytes.readUInt32LE(PAGE_SIZE);
  if (pageSize < 512 || pageSize > 65_536 || (pageSize & (pageSize - 1)) !== 0) {
    return `${where}: invalid page size ${pageSize}`;
  }
  for (const tree of [FREE_ROOT, MAIN_ROOT]) {
    const root = bytes.readBigUInt64LE(tree);
    // LMDB would recreate such a tree over the existing data.
    if (root === NO_PAGE && bytes.readBigUInt64LE(tree - ROOT_AFTER_ENTRIES) !== 0n) {
      return `${where}: a tree has entries but no root page`;
    }
    if (root !== NO_PAGE && (root + 1n) * BigInt(pageSize) > BigInt(size)) {
      return `${where}: a root page is beyond the end of the file`;
    }
  }
  return { pageSize };
}

import { closeSync, openSync, readSync } from 'node:fs';
import type { Lsn } from '../failover/timeline.js';

/** The offsets of `xlp_pageaddr` in the header of each page, and of `xlp_xlog_blcksz` in that of a segment's first page. */
const PAGE_ADDRESS_AT = 8;
const PAGE_BYTES_AT = 36;

/**
 * True if the WAL in a segment file certainly ends before the record at `lsn`. `start` is the position of the file's first
 * byte. Beyond its WAL, a file has zeros, or the pages of the older segment from which it was recycled.
 */
export function endsBefore(path: string, start: Lsn, lsn: Lsn): boolean {
  const file = openSync(path, 'r');
  // PostgreSQL uses the byte order of the machine, as typed arrays do.
  const read = (into: Uint32Array | BigUint64Array, offset: number): number => {
    readSync(file, into, 0, into.byteLength, offset);
    return Number(into[0]);
  };
  try {
    const pageBytes = read(new Uint32Array(1), PAGE_BYTES_AT);
    if (pageBytes === 0) return true;
    for (let page = start; page <= lsn; page += pageBytes)
      if (read(new BigUint64Array(1), page - start + PAGE_ADDRESS_AT) !== page) return true;
    // A record starts with its length.
    return read(new Uint32Array(1), lsn - start) === 0;
  } finally {
    closeSync(file);
  }
}

import { closeSync, openSync, readSync } from 'node:fs';
import type { Lsn } from '../failover/timeline.js';

/** The offsets of `xlp_pageaddr` in the header of each page, and of `xlp_xlog_blcksz` in that of a segment's first page. */
const PAGE_ADDRESS_AT = 8;
const PAGE_BYTES_AT = 36;
/** The sizes of the header of a page, and of a segment's first page. */
const HEADER_BYTES = 24;
const FIRST_HEADER_BYTES = 40;
const PAGE_BYTES_MIN = 1_024;

type Read = (into: Uint32Array | BigUint64Array, offset: number) => number;

/**
 * True if the WAL in a segment file certainly ends before the record at `lsn`. `start` is the position of the file's first
 * byte. Beyond its WAL, a file has zeros, or the pages of the older segment from which it was recycled.
 */
export function endsBefore(path: string, start: Lsn, lsn: Lsn): boolean {
  return reading(path, (read) => {
    const pageBytes = read(new Uint32Array(1), PAGE_BYTES_AT);
    if (pageBytes === 0) return true;
    for (let page = start; page <= lsn; page += pageBytes)
      if (read(new BigUint64Array(1), page - start + PAGE_ADDRESS_AT) !== page) return true;
    // A record starts with its length.
    return read(new Uint32Array(1), lsn - start) === 0;
  });
}

/** True if a segment file has WAL in its last page. */
export function isFilled(path: string, start: Lsn, segmentBytes: number): boolean {
  return reading(path, (read) => {
    const lastPage = segmentBytes - read(new Uint32Array(1), PAGE_BYTES_AT);
    return lastPage >= 0 && read(new BigUint64Array(1), lastPage + PAGE_ADDRESS_AT) === start + lastPage;
  });
}

/** Returns where the record that follows `lsn` ends, according to its length. The file must have WAL beyond `lsn`. */
export function endOfRecord(path: string, start: Lsn, segmentBytes: number, lsn: Lsn): Lsn {
  return reading(path, (read) => {
    const pageBytes = read(new Uint32Array(1), PAGE_BYTES_AT);
    if (pageBytes < PAGE_BYTES_MIN) return lsn;
    const afterHeader = (at: Lsn): Lsn =>
      at + (at % segmentBytes === 0 ? FIRST_HEADER_BYTES : at % pageBytes === 0 ? HEADER_BYTES : 0);

    let end = afterHeader(lsn);
    for (let left = read(new Uint32Array(1), end - start); left > 0;) {
      end = afterHeader(end);
      const bytes = Math.min(left, pageBytes - (end % pageBytes));
      end += bytes;
      left -= bytes;
    }
    return end;
  });
}

function reading<T>(path: string, examine: (read: Read) => T): T {
  const file = openSync(path, 'r');
  try {
    // PostgreSQL uses the byte order of the machine, as typed arrays do.
    return examine((into, offset) => {
      readSync(file, into, 0, into.byteLength, offset);
      return Number(into[0]);
    });
  } finally {
    closeSync(file);
  }
}

import { createHash } from 'node:crypto';
import { textOf } from '../../base/byte-codec.js';
import { kindOf, lagOf, type RowKind } from '../engine.js';
import type { SitePage } from './commit-queue.js';
import { isStorableJson } from './json.js';

/** An entry of a B-tree holds about 2,700 bytes, of which the site's name takes up to 256. */
const KEY_BYTES_MAX = 2_000;
/** How many characters of an abbreviated key are kept, so that queries by prefix still find it. */
const KEPT_CHARACTERS = 400;
/** Precedes the hash in an abbreviated key. Keys that contain it are abbreviated too, so no two keys collide. */
const ABBREVIATED = '\uffff';

export const TEXT = 25;
export const BYTEA = 17;

/** The column `key`: the key itself, or an abbreviation if PostgreSQL cannot index it or hold it as text. */
export function keyColumnOf(key: string): string {
  const isShort = key.length * 3 <= KEY_BYTES_MAX || Buffer.byteLength(key) <= KEY_BYTES_MAX;
  if (isShort && !key.includes('\0') && !key.includes(ABBREVIATED)) return key;
  return prefixColumnOf(key) + ABBREVIATED + createHash('sha256').update(key).digest('hex');
}

/** The beginning of the column `key` for all keys with this prefix. */
export function prefixColumnOf(prefix: string): string {
  return [...prefix].slice(0, KEPT_CHARACTERS).join('').replaceAll('\0', '\ufffd');
}

type Element = string | Uint8Array | null;

/** The columns `key` and `key_bytes`, as arrays. */
export function keyArraysOf(keys: readonly string[]): readonly Buffer[] {
  const columns = keys.map(keyColumnOf);
  const exact = keys.map((key, i) => (key === columns[i] ? null : key));
  return [arrayOf(TEXT, columns), arrayOf(BYTEA, exact)];
}

/** The parameters of the function `commit_pages`: 8 arrays for the sites, 9 for the values, and 9 for the other rows. */
export function pageArraysOf(pages: readonly SitePage[]): readonly Buffer[] {
  const sites = new Table(8);
  const values = new Table(9);
  const others = new Table(9);
  for (const { site, page } of pages) {
    const { follows, position, report, rows } = page;
    const contact = report === null ? [null, null] : [JSON.stringify(report), `${lagOf(report) === 0}`];
    sites.add([site, follows, position.page, position.cursor, `${position.copy}`, `${position.isWhole}`, ...contact]);
    for (const row of rows) {
      const { key, value, stamp, expires, state = null, isDropped } = row;
      const column = keyColumnOf(key);
      const kind = kindOf(row);
      const form = value === null ? 'bytes' : formOf(value);
      const isText = form !== 'bytes';
      (kind === 'value' ? values : others).add([
        site,
        column,
        column === key ? null : key,
        isText ? value : null,
        isText ? null : value,
        kindParameterOf(kind, form, isDropped),
        stamp,
        expires === null ? null : `${expires}`,
        state,
      ]);
    }
  }
  return [...sites.arrays(), ...values.arrays([2, 4, 8]), ...others.arrays([2, 4, 8])];
}

type Form = 'json' | 'text' | 'bytes';

/** The workers of all revisions pass the same arrays, so this parameter also carries the column `is_dropped`. */
function kindParameterOf(kind: RowKind, form: Form, isDropped: boolean | undefined): string {
  if (kind === 'deleted' && isDropped !== undefined) return isDropped ? 'dropped' : 'removed';
  return kind === 'value' && form === 'json' ? 'json' : kind;
}

function formOf(value: Uint8Array): Form {
  const text = textOf(value);
  if (text === null || text.includes('\0')) return 'bytes';
  return isStorableJson(text) ? 'json' : 'text';
}

/** Turns rows into columns. */
class Table {
  readonly #columns: Element[][];

  constructor(width: number) {
    this.#columns = Array.from({ length: width }, () => []);
  }

  add(row: readonly Element[]): void {
    for (let i = 0; i < row.length; i++) this.#columns[i]?.push(row[i] ?? null);
  }

  /** `binary` lists the columns of type bytea. The others are text. */
  arrays(binary: readonly number[] = []): readonly Buffer[] {
    return this.#columns.map((column, i) => arrayOf(binary.includes(i) ? BYTEA : TEXT, column));
  }
}

/** Encodes a one-dimensional array parameter in PostgreSQL's binary format, which needs no escaping. */
export function arrayOf(type: typeof TEXT | typeof BYTEA, elements: readonly Element[]): Buffer {
  let size = 20 + 4 * elements.length;
  for (const element of elements) {
    if (typeof element === 'string') size += 3 * element.length;
    else if (element !== null) size += element.length;
  }
  const array = Buffer.allocUnsafe(size);
  const words = new DataView(array.buffer, array.byteOffset, size);
  // The number of dimensions, "may have nulls", the element type, the length and the lower bound.
  for (const [i, word] of [1, 1, type, elements.length, 1].entries()) words.setInt32(4 * i, word);
  let at = 20;
  for (const element of elements) {
    let length = 0;
    if (typeof element === 'string') length = writeText(array, element, at + 4);
    else if (element !== null) {
      array.set(element, at + 4);
      length = element.length;
    }
    words.setInt32(at, element === null ? -1 : length);
    at += 4 + length;
  }
  return array.subarray(0, at);
}

/** Like `Buffer.write`, whose native call costs more than copying a short ASCII string. */
function writeText(to: Buffer, text: string, at: number): number {
  if (text.length > 64) return to.write(text, at);
  for (let i = 0; i < text.length; i++) {
    const unit = text.charCodeAt(i);
    if (unit > 0x7f) return to.write(text, at);
    to[at + i] = unit;
  }
  return text.length;
}

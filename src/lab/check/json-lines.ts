import { BaristaError, messageOf } from '../../base/errors.js';
import { isObject } from '../../base/is-object.js';
import type { Header, HistoryEvent } from './history.js';
import { type Fields, LINES, type LineType, wrongField } from './line-fields.js';

/*
 * Reads and writes a history as text: one JSON object per line, the header first. Each line is validated completely, so
 * that the checks can rely on the types. An error names the line.
 */

export function formatLine(line: Header | HistoryEvent): string {
  return JSON.stringify(line);
}

/** Advice for a file that has no history. */
const RECORD =
  '`barista sim --record FILE` records one; docs/internals/formats/recorded-history.md says how to record your own.';

const OF_GROUP: ReadonlySet<string> = new Set(['fault', 'groupChange', 'groupRead', 'transaction']);
/** The lines that only a complete history has. */
const INNER: ReadonlySet<string> = new Set([
  'accept',
  'compaction',
  'fold',
  'drop',
  'gap',
  'move',
  'loss',
  'revert',
  'fork',
  'skip',
]);

/** Reads a history line by line. */
export class HistoryReader {
  #header: Header | null = null;
  #lines = 0;
  /** True if the header lacks the fields of the key-value store. */
  #isOfGroup = false;

  /** Reads the next line, without its line break. Returns null for the header and for blank lines. */
  take(text: string): HistoryEvent | null {
    this.#lines += 1;
    if (text.trim() === '') return null;
    const object = this.#parse(text);
    const { type } = object;
    if (this.#header === null) {
      if (type !== 'history') throw this.#error('is not the header: the first line says {"type":"history", …}');
      const { tieBreak, retryWindow, ...limits } = this.#checked<Partial<Header>>(object, 'history');
      this.#isOfGroup = tieBreak === undefined || retryWindow === undefined;
      const ofStore = { tieBreak: tieBreak ?? 'higher', retryWindow: retryWindow ?? 0 };
      this.#header = { type: 'history', version: 1, ...ofStore, ...limits };
      return null;
    }
    if (type === 'history') throw this.#error('is a second header: a file holds one history');
    const isAllowed = (known: string): boolean => this.#header?.complete === true || !INNER.has(known);
    if (typeof type !== 'string' || !isLineType(type)) {
      const types = Object.keys(LINES).filter((known) => known !== 'history' && isAllowed(known));
      throw this.#error(`has the unknown type ${JSON.stringify(type)}; the types are ${types.join(', ')}`);
    }
    if (this.#isOfGroup && !OF_GROUP.has(type)) {
      throw this.#error(
        `(${type}) needs tieBreak and retryWindow in the header: only histories of a group may omit them`,
      );
    }
    if (!isAllowed(type)) throw this.#error(`(${type}) needs "complete":true in the header`);
    return this.#checked<HistoryEvent>(object, type);
  }

  /** The header; null until its line was read. */
  get header(): Header | null {
    return this.#header;
  }

  /** Returns the header after the last line. Throws if there was none. */
  end(): Header {
    if (this.#header !== null) return this.#header;
    throw new BaristaError('ERR_HISTORY', 'the history is empty', { advice: RECORD });
  }

  #parse(text: string): Readonly<Record<string, unknown>> {
    let value: unknown;
    try {
      value = JSON.parse(text);
    } catch (thrown) {
      throw this.#error(`is not JSON, or is truncated: ${messageOf(thrown)}`, thrown);
    }
    if (isObject(value)) return value;
    throw this.#error('is not an object');
  }

  #checked<Line extends Partial<Header> | HistoryEvent>(
    object: Readonly<Record<string, unknown>>,
    type: LineType,
  ): Line {
    const fields: Fields = LINES[type];
    const wrong = wrongField(object, fields);
    if (wrong !== null) throw this.#error(`(${type}): ${wrong}`);
    return object as unknown as Line;
  }

  #error(what: string, cause?: unknown): BaristaError {
    const advice =
      this.#header === null
        ? RECORD
        : 'Fix the line, or record the history again: docs/internals/formats/recorded-history.md describes each line.';
    return new BaristaError('ERR_HISTORY', `line ${this.#lines} ${what}`, { cause, advice });
  }
}

function isLineType(type: string): type is LineType {
  return Object.hasOwn(LINES, type);
}

import { BaristaError } from '../../base/errors.js';
import { splitSql } from '../../client/library.js';
import { decodedText } from '../../formats/text-encoding.js';

/** A statement of a script, or a dot command such as `.tables`. */
export interface TextPart {
  readonly text: string;
  /** The line at which it begins. */
  readonly line: number;
  readonly isCommand: boolean;
}

/** A buffer up to this length is rescanned for each new chunk. A longer one is rescanned only when it has doubled. */
const SHORT = 1024 * 1024;
/** The maximum statement length in characters, which exceeds that of any value. */
const STATEMENT_MAX = 256 * 1024 * 1024;
const LINE_FEED = 0x0a;
const HIDING = /--[^\n]*\r[^\r\n]/;
const SQLITE_FILE = 'SQLite format 3\0';

/** Splits a script into statements and commands as it arrives. Throws ERR_SYNTAX if the input is not text. */
export async function* partsOf(chunks: AsyncIterable<Uint8Array>): AsyncGenerator<readonly TextPart[], undefined> {
  const splitter = new Splitter();
  try {
    for await (const text of decodedText(withoutDatabase(chunks))) {
      const parts = splitter.add(text);
      if (parts.length > 0) yield parts;
    }
  } catch (thrown) {
    const isBadByte = thrown instanceof BaristaError && thrown.reason === 'not-utf8';
    throw isBadByte ? thrown.told(`line ${splitter.lastLine} is not UTF-8`) : thrown;
  }
  yield splitter.end();
  return undefined;
}

/** Throws if the input is an SQLite database file. */
export async function* withoutDatabase(chunks: AsyncIterable<Uint8Array>): AsyncGenerator<Uint8Array> {
  let isFirst = true;
  for await (const chunk of chunks) {
    if (isFirst && Buffer.from(chunk.subarray(0, SQLITE_FILE.length)).toString('latin1') === SQLITE_FILE) {
      const advice = 'To replace the whole database with it: barista sql DATABASE -c ".restore FILE"';
      throw new BaristaError('ERR_SYNTAX', 'it is an SQLite database, not an SQL script', { advice });
    }
    isFirst = false;
    yield chunk;
  }
}

class Splitter {
  #text = '';
  /** The length at which the buffer is rescanned. */
  #enough = 0;
  /** The line at which the buffer starts. */
  #line = 1;

  /** The line at which the buffer ends. */
  get lastLine(): number {
    return this.#line + this.#text.split('\n').length - 1;
  }

  add(text: string): readonly TextPart[] {
    this.#text += text;
    if (this.#text.length < this.#enough) return [];
    const parts = this.#split();
    this.#enough = this.#text.length > SHORT ? Math.min(2 * this.#text.length, STATEMENT_MAX + 1) : 0;
    if (this.#text.length <= STATEMENT_MAX) return parts;
    const advice = 'A closing quote may be missing.';
    throw new BaristaError('ERR_SYNTAX', `the statement in line ${this.#line} is not terminated`, { advice });
  }

  /** Returns the last statement, which may lack its semicolon. */
  end(): readonly TextPart[] {
    const parts = this.#split();
    this.#refuseHidden(this.#text);
    const [last] = splitSql(this.#text);
    return last === undefined
      ? parts
      : [...parts, { text: last.text, line: this.#line, isCommand: isCommand(last.text) }];
  }

  #split(): readonly TextPart[] {
    const parts: TextPart[] = [];
    for (;;) {
      let isCut = false;
      let at = 0;
      for (const { text, offset, isComplete } of splitSql(this.#text)) {
        this.#refuseHidden(this.#text.slice(at, offset));
        this.#pass(at, offset);
        at = offset;
        // Quotes in a command may have confused the splitter, so restart it after the line.
        const end = isCommand(text) ? this.#text.indexOf('\n', offset) : -1;
        if (end !== -1) {
          parts.push({ text: this.#text.slice(offset, end).trimEnd(), line: this.#line, isCommand: true });
          at = end;
          this.#pass(offset, end);
          isCut = true;
          break;
        }
        if (!isComplete || isCommand(text)) break;
        parts.push({ text, line: this.#line, isCommand: false });
        at += text.length;
        this.#pass(offset, at);
      }
      // If no statement remains, the rest is white space or an unterminated comment.
      this.#text = this.#text.slice(at);
      if (!isCut) return parts;
    }
  }

  /**
   * Throws for a bare carriage return in a line comment. It ends the line in the file but not the comment, so SQLite
   * would skip what follows.
   */
  #refuseHidden(blank: string): void {
    if (!blank.includes('\r') || !HIDING.test(blank.replace(/\/\*[\s\S]*?\*\//g, ''))) return;
    const advice = 'Save the file with LF or CRLF line endings.';
    throw new BaristaError('ERR_SYNTAX', `line ${this.#line}: a comment ends with a bare carriage return`, { advice });
  }

  #pass(from: number, to: number): void {
    for (let at = from; at < to; at++) if (this.#text.charCodeAt(at) === LINE_FEED) this.#line++;
  }
}

function isCommand(text: string): boolean {
  return text.startsWith('.');
}

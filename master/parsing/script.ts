import { utf8Length } from '../../src/base/byte-codec.js';
import { BaristaError } from '../../src/base/errors.js';

/** Returns, for the first words of a line, the index of the word that takes the rest of the line; -1 if none does. */
export type RestAt = (words: readonly string[]) => number;

const TAB = 0x09;
const CARRIAGE_RETURN = 0x0d;
const SPACE = 0x20;
const DOUBLE_QUOTE = 0x22;
const HASH = 0x23;
const SINGLE_QUOTE = 0x27;
const BACKSLASH = 0x5c;

/**
 * Splits a line of a script into words. Returns none for a blank line or a comment.
 *
 * - White space separates words. That includes all Unicode white space, so that a pasted no-break space does no harm,
 *   and a byte order mark.
 * - A word that begins with `"` is a JSON string. A word that begins with `'` is literal up to the next `'`. Quotes and
 *   `#` inside a word have no meaning.
 * - `#` at the beginning of a word starts a comment.
 * - The word at `restAt` is the rest of the line, trimmed and otherwise unchanged, with quotes and `#`. If that is a
 *   single quoted word it is unquoted, so that a value can be empty or have spaces at its ends.
 */
export function lexLine(line: string, restAt: RestAt): string[] {
  const words: string[] = [];
  let rest = -1;
  let at = skipSpace(line, 0);
  while (at < line.length) {
    if (words.length === rest) {
      words.push(restOfLine(line, at));
      break;
    }
    const first = line.charCodeAt(at);
    if (first === HASH) {
      checkComment(line, at);
      break;
    }
    let end: number;
    let word: string;
    if (first === DOUBLE_QUOTE || first === SINGLE_QUOTE) {
      const close = closingQuote(line, at);
      if (close < 0) throw syntaxError(line, at, `the quote ${line.charAt(at)} is never closed`);
      end = close + 1;
      if (end < line.length && !isSpace(line.charCodeAt(end))) {
        throw syntaxError(line, end, 'a closing quote must be followed by white space');
      }
      word = unquote(line, at, close);
    } else {
      end = wordEnd(line, at);
      word = line.slice(at, end);
    }
    words.push(word);
    rest = restAt(words);
    at = skipSpace(line, end);
  }
  return words;
}

/** Returns a word as it must be typed: quoted if the lexer would read it as something else. */
export function asWord(word: string): string {
  return /^["'#]|\s/.test(word) ? JSON.stringify(word) : word;
}

/**
 * Throws if a carriage return hides a line behind a comment. That happens if some lines end with a carriage return
 * alone and others do not.
 */
function checkComment(line: string, start: number): void {
  const at = line.indexOf('\r', start);
  if (at >= 0 && skipSpace(line, at) < line.length) {
    throw syntaxError(line, at, 'a comment contains a carriage return: use consistent line endings');
  }
}

function restOfLine(line: string, start: number): string {
  let end = line.length;
  while (end > start && isSpace(line.charCodeAt(end - 1))) end--;
  const first = line.charCodeAt(start);
  const quoted = first === DOUBLE_QUOTE || first === SINGLE_QUOTE;
  if (quoted && closingQuote(line, start) === end - 1) return unquote(line, start, end - 1);
  return line.slice(start, end);
}

function closingQuote(line: string, open: number): number {
  const quote = line.charCodeAt(open);
  if (quote === SINGLE_QUOTE) return line.indexOf("'", open + 1);
  for (let at = open + 1; at < line.length; at++) {
    const unit = line.charCodeAt(at);
    if (unit === quote) return at;
    if (unit === BACKSLASH) at++;
  }
  return -1;
}

const ESCAPES: ReadonlyMap<string, string> = new Map([
  ['"', '"'],
  ['\\', '\\'],
  ['/', '/'],
  ['b', '\b'],
  ['f', '\f'],
  ['n', '\n'],
  ['r', '\r'],
  ['t', '\t'],
]);

function unquote(line: string, open: number, close: number): string {
  const body = line.slice(open + 1, close);
  if (line.charCodeAt(open) === SINGLE_QUOTE || !body.includes('\\')) return body;
  const text = body.replace(
    /\\(?:u([0-9a-fA-F]{4})|(.))/gsu,
    (written, hex: string | undefined, letter: string, at: number) => {
      const meant = hex === undefined ? ESCAPES.get(letter) : String.fromCharCode(Number.parseInt(hex, 16));
      if (meant === undefined) throw syntaxError(line, open + 1 + at, `${written} is not a valid JSON escape`);
      return meant;
    },
  );
  // Such text has no UTF-8 form and would be stored as something else.
  if (utf8Length(text) < 0) throw syntaxError(line, open, 'the string contains an unpaired surrogate');
  return text;
}

function skipSpace(line: string, start: number): number {
  let at = start;
  while (at < line.length && isSpace(line.charCodeAt(at))) at++;
  return at;
}

function wordEnd(line: string, start: number): number {
  let at = start;
  while (at < line.length && !isSpace(line.charCodeAt(at))) at++;
  return at;
}

function isSpace(unit: number): boolean {
  if (unit < 0x80) return unit === SPACE || (unit >= TAB && unit <= CARRIAGE_RETURN);
  return isWideSpace(unit);
}

function isWideSpace(unit: number): boolean {
  if (unit >= 0x2000 && unit <= 0x200a) return true;
  switch (unit) {
    case 0x85: // next line
    case 0xa0: // no-break space
    case 0x1680: // Ogham space mark
    case 0x2028: // line separator
    case 0x2029: // paragraph separator
    case 0x202f: // narrow no-break space
    case 0x205f: // medium mathematical space
    case 0x3000: // ideographic space
    case 0xfeff: // byte order mark
      return true;
    default:
      return false;
  }
}

/** Makes a syntax error. Columns count characters from 1, as in editors. */
function syntaxError(line: string, at: number, message: string): BaristaError {
  const column = Array.from(line.slice(0, at)).length + 1;
  const advice =
    'Quote an argument that contains spaces: "a b" or \'a b\'. In double quotes, a backslash starts a JSON escape.';
  return new BaristaError('ERR_SYNTAX', `column ${column}: ${message}`, { advice });
}

/*
 * Scans JSON text without parsing it. `JSON.parse` and `JSON.stringify` would round long numbers, reorder numeric field
 * names and drop repeated ones.
 *
 * Except for `parseLimited`, the caller must have validated the text: an unterminated string is scanned for ever. The results of merge procedures
 * depend on these functions, so all releases must find the same positions.
 *
 * These readers of JSON have other needs, and scan for themselves:
 *
 * - `gateways/barista-sql/message-splitter.ts` finds the end of an unvalidated message while its bytes arrive.
 * - `client/session/json-codec.ts` marks long integers before `JSON.parse` has validated the text.
 * - `console/page/json-layout.ts` also lays out values that are not JSON.
 * - `console/page/json-sections.ts` reads the lines and indentation of a known layout.
 */

/** The deepest nesting that is parsed. `JSON.parse` has no limit, and needs about 100 bytes for each level. */
export const NESTING_MAX = 1_000;

const SPACE = 0x20;
const QUOTE = 0x22;
const COMMA = 0x2c;
const BACKSLASH = 0x5c;
const TOKEN = /"[^"\\]*(?:\\.[^"\\]*)*"|[^\s"[\]{},:]+|[[\]{}]/g;

/**
 * The first position at or after `from` that is not white space. In valid JSON, every character up to U+0020 outside of
 * strings is white space.
 */
export function afterSpace(text: string, from: number): number {
  let at = from;
  while (text.charCodeAt(at) <= SPACE) at++;
  return at;
}

/** The position after the string whose opening quote is at `open`. */
export function endOfString(text: string, open: number): number {
  let at = open + 1;
  for (let unit = text.charCodeAt(at); unit !== QUOTE; unit = text.charCodeAt(at)) at += unit === BACKSLASH ? 2 : 1;
  return at + 1;
}

/** The position after the value that begins at `from`. */
export function endOfValue(text: string, from: number): number {
  let depth = 0;
  let at = from;
  do {
    const unit = text.charCodeAt(at);
    if (unit === QUOTE) at = endOfString(text, at);
    else if (isOpening(unit)) {
      depth++;
      at++;
    } else if (isClosing(unit)) {
      depth--;
      at++;
    } else at = depth === 0 ? endOfWord(text, at) : at + 1;
  } while (depth > 0);
  return at;
}

/**
 * Splits JSON into brackets, strings and other scalars. Commas and colons are omitted. For a whole text, a regular
 * expression is faster than a loop over the functions above.
 */
export function tokensOf(json: string): readonly string[] {
  return json.match(TOKEN) ?? [];
}

/** Removes the white space outside of strings. */
export function compactJson(json: string): string {
  let compact = '';
  let from = 0;
  for (let at = 0; at < json.length;) {
    const unit = json.charCodeAt(at);
    if (unit <= SPACE) {
      compact += json.slice(from, at);
      from = at + 1;
    }
    at = unit === QUOTE ? endOfString(json, at) : at + 1;
  }
  return compact + json.slice(from);
}

/** The deepest nesting of arrays and objects. */
export function depthOf(json: string): number {
  let depth = 0;
  let deepest = 0;
  for (let at = 0; at < json.length;) {
    const unit = json.charCodeAt(at);
    if (isOpening(unit)) deepest = Math.max(deepest, ++depth);
    else if (isClosing(unit)) depth--;
    at = unit === QUOTE ? endOfString(json, at) : at + 1;
  }
  return deepest;
}

/** `JSON.parse` for text from outside. Throws a SyntaxError, before it builds anything, if the text is nested too deeply. */
export function parseLimited(text: string): unknown {
  let depth = 0;
  for (let at = 0; at < text.length && text.length > NESTING_MAX; at++) {
    const unit = text.charCodeAt(at);
    if (unit === QUOTE) at = closingQuote(text, at);
    else if (isClosing(unit)) depth--;
    else if (isOpening(unit) && ++depth > NESTING_MAX)
      throw new SyntaxError(`nested deeper than ${NESTING_MAX} levels`);
  }
  return JSON.parse(text);
}

/** The length of the text if the string never ends. Strings are most of a large message, and `indexOf` skips them fastest. */
function closingQuote(text: string, open: number): number {
  for (let at = text.indexOf('"', open + 1); at >= 0; at = text.indexOf('"', at + 1)) {
    let escapes = 0;
    while (text.charCodeAt(at - escapes - 1) === BACKSLASH) escapes++;
    if (escapes % 2 === 0) return at;
  }
  return text.length;
}

/** The end of a number, or of true, false or null. */
function endOfWord(text: string, from: number): number {
  let at = from;
  for (let unit = text.charCodeAt(at); unit > SPACE && unit !== COMMA && !isClosing(unit); unit = text.charCodeAt(at))
    at++;
  return at;
}

/** True for [ and {. */
function isOpening(unit: number): boolean {
  return unit === 0x5b || unit === 0x7b;
}

/** True for ] and }. */
function isClosing(unit: number): boolean {
  return unit === 0x5d || unit === 0x7d;
}

/** One statement of an SQL script. */
export interface SqlPart {
  /** The statement, with the semicolon at its end if it has one. */
  readonly text: string;
  /** Its offset in the script, after whitespace and comments. */
  readonly offset: number;
  /** False for a last statement without a semicolon, or with an unterminated quotation or comment. */
  readonly isComplete: boolean;
}

/** String and BLOB literals, and the comments and quoted names that could be mistaken for them. */
export const QUOTED = /--.*|\/\*[\s\S]*?\*\/|"[^"]*"|`[^`]*`|\[[^\]]*\]|x'[\da-f]*'|'[^']*(?:''[^']*)*'/gi;

/** Whitespace, byte-order marks, or a comment. An unterminated comment extends to the end of the script. */
const BLANK = /[ \t\r\n\f\ufeff]+|--[^\n]*|\/\*[\s\S]*?(?:\*\/|$)/y;
/** A semicolon, or the start of a quotation or comment that may hide one. */
const STOP = /[;'"`[]|--|\/\*/g;
const CLOSING: Readonly<Record<string, string>> = { '[': ']', '--': '\n', '/*': '*/' };
/** The first letters of `create` and `explain`. */
const TRIGGER_BEGINNINGS = 'CcEe';
const WORD = /[a-z_]\w*/iy;

/** Splits a script into statements as SQLite does: a trigger ends with the `;` after its `end`. */
export function splitSql(text: string): readonly SqlPart[] {
  return [...statementsOf(text)];
}

/** Yields the same statements one at a time. */
export function* statementsOf(text: string): Generator<SqlPart, undefined> {
  for (let from = nextStatementStart(text, 0); from < text.length;) {
    const end = endOfStatement(text, from);
    yield { text: text.slice(from, end ?? undefined), offset: from, isComplete: end !== null };
    if (end === null) break;
    from = nextStatementStart(text, end);
  }
  return undefined;
}

/** Returns the first word of a script's first statement in upper case; empty if it does not start with a word. */
export function firstWordOf(text: string): string {
  return wordAt(text, nextStatementStart(text, 0)).name;
}

/** The offset of the next statement, after whitespace, comments and empty statements. */
function nextStatementStart(text: string, from: number): number {
  let at = pastBlank(text, from);
  while (text[at] === ';') at = pastBlank(text, at + 1);
  return at;
}

/** The offset after the semicolon that ends a statement; null if there is none. */
function endOfStatement(text: string, from: number): number | null {
  const isTrigger = beginsTrigger(text, from);
  for (let at = from; ;) {
    const end = nextSemicolon(text, at);
    if (end === null || !isTrigger) return end;
    const word = wordAt(text, end);
    if (word.name !== 'END') {
      at = end;
      continue;
    }
    const behind = pastBlank(text, word.end);
    if (text[behind] === ';') return behind + 1;
    at = word.end;
  }
}

/** The offset after the next semicolon outside quotations and comments. */
function nextSemicolon(text: string, from: number): number | null {
  STOP.lastIndex = from;
  for (let stop = STOP.exec(text); stop !== null; stop = STOP.exec(text)) {
    const [sign] = stop;
    if (sign === ';') return stop.index + 1;
    const closing = CLOSING[sign] ?? sign;
    // An escaped (doubled) quote can be treated as two adjacent quotations.
    const end = text.indexOf(closing, stop.index + sign.length);
    if (end < 0) return null;
    STOP.lastIndex = end + closing.length;
  }
  return null;
}

function beginsTrigger(text: string, from: number): boolean {
  if (!TRIGGER_BEGINNINGS.includes(text[from] as string)) return false;
  let word = wordAt(text, from);
  const next = (...names: readonly string[]): boolean => {
    if (!names.includes(word.name)) return false;
    word = wordAt(text, word.end);
    return true;
  };
  if (next('EXPLAIN') && next('QUERY')) next('PLAN');
  if (!next('CREATE')) return false;
  next('TEMP', 'TEMPORARY');
  return word.name === 'TRIGGER';
}

/** The word after whitespace and comments, in upper case; empty if there is none. */
function wordAt(text: string, from: number): { readonly name: string; readonly end: number } {
  WORD.lastIndex = pastBlank(text, from);
  const [word = ''] = WORD.exec(text) ?? [];
  return { name: word.toUpperCase(), end: word === '' ? from : WORD.lastIndex };
}

function pastBlank(text: string, from: number): number {
  let end = from;
  for (BLANK.lastIndex = from; BLANK.test(text);) end = BLANK.lastIndex;
  return end;
}

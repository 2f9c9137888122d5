/** A statement of a text. */
export interface SqlPart {
  /** The statement, with the semicolon at its end if it has one. */
  readonly text: string;
  /** The place in the whole text at which it begins, behind spaces and comments. */
  readonly offset: number;
  /** False for a last statement without its semicolon, or within a quotation or comment that goes on. */
  readonly isComplete: boolean;
}

/** Texts and BLOBs, and all that could be taken for one. */
export const QUOTED = /--.*|\/\*[\s\S]*?\*\/|"[^"]*"|`[^`]*`|\[[^\]]*\]|x'[\da-f]*'|'[^']*(?:''[^']*)*'/gi;

/** Spaces, byte-order marks, or a comment. One that is not closed goes up to the end of the text. */
const BLANK = /[ \t\r\n\f\ufeff]+|--[^\n]*|\/\*[\s\S]*?(?:\*\/|$)/y;
/** All at which a statement may end, or within which a semicolon is none. */
const STOP = /[;'"`[]|--|\/\*/g;
const CLOSING: Readonly<Record<string, string>> = { '[': ']', '--': '\n', '/*': '*/' };
/** The first letters of `create` and `explain`. */
const TRIGGER_BEGINNINGS = 'CcEe';
const WORD = /[a-z_]\w*/iy;

/** Cuts a text into its statements, where SQLite sees their ends: a trigger ends with the `;` behind its `end`. */
export function splitSql(text: string): readonly SqlPart[] {
  return [...statementsOf(text)];
}

/** Yields the same statements one at a time. */
export function* statementsOf(text: string): Generator<SqlPart, undefined> {
  for (let from = beginningBehind(text, 0); from < text.length; ) {
    const end = endOfStatement(text, from);
    yield { text: text.slice(from, end ?? undefined), offset: from, isComplete: end !== null };
    if (end === null) break;
    from = beginningBehind(text, end);
  }
  return undefined;
}

/** Returns the first word of the first statement of a text, in capitals; empty if it begins with something else. */
export function firstWordOf(text: string): string {
  return wordAt(text, beginningBehind(text, 0)).name;
}

/** The place of the next statement, behind spaces, comments and semicolons that end nothing. */
function beginningBehind(text: string, from: number): number {
  let at = pastBlank(text, from);
  while (text[at] === ';') at = pastBlank(text, at + 1);
  return at;
}

/** The place behind the semicolon that ends a statement; null if there is none. */
function endOfStatement(text: string, from: number): number | null {
  const isTrigger = beginsTrigger(text, from);
  for (let at = from; ; ) {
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

/** The place behind the next semicolon that is no part of a quotation or comment. */
function nextSemicolon(text: string, from: number): number | null {
  STOP.lastIndex = from;
  for (let stop = STOP.exec(text); stop !== null; stop = STOP.exec(text)) {
    const [sign] = stop;
    if (sign === ';') return stop.index + 1;
    const closing = CLOSING[sign] ?? sign;
    // A doubled quote within a quotation ends one and begins the next, which comes to the same.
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

/** The word behind spaces and comments, in capitals; empty if something else stands there. */
function wordAt(text: string, from: number): { readonly name: string; readonly end: number } {
  WORD.lastIndex = pastBlank(text, from);
  const [word = ''] = WORD.exec(text) ?? [];
  return { name: word.toUpperCase(), end: word === '' ? from : WORD.lastIndex };
}

function pastBlank(text: string, from: number): number {
  let end = from;
  for (BLANK.lastIndex = from; BLANK.test(text); ) end = BLANK.lastIndex;
  return end;
}

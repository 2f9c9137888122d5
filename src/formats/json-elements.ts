import { badLine, type TextLine } from './entry.js';

/** The maximum length of an element, in characters. */
const ELEMENT_CHARS_MAX = 8 * 1024 * 1024;
/** What may precede the elements: a bracket, or the beginning of a response to CouchDB's `_all_docs`. */
const OPENING = /^\s*(?:\[|\{(?:\s*"(?:total_rows|offset|update_seq)"\s*:\s*(?:"[^"]*"|\w+)\s*,)*\s*"rows"\s*:\s*\[)/;
const OPENING_CHARS_MAX = 64 * 1024;
const OF_SEVERAL_LINES = 'Each line must be one object. Convert multi-line objects with `jq -c . FILE`.';
const TOKEN = /"[^"\\]*(?:\\.[^"\\]*)*"?|[[\]{},]/g;

/** True if a file that begins with this line is one JSON text, and not a text on each line. */
export function beginsArray(line: string): boolean {
  return /^\s*(?:\[|\{\s*$|\{\s*"(?:total_rows|offset)".*"rows"\s*:\s*\[)/.test(line) && !isEntry(line);
}

/** A line with a key is an entry, even if it has the fields of a response. */
function isEntry(line: string): boolean {
  try {
    return Object.hasOwn(JSON.parse(line), 'key');
  } catch {
    return false;
  }
}

/** Splits a JSON array into the texts of its elements, as its lines arrive. The caller parses them. */
export class JsonElements {
  #state: 'before' | 'within' | 'after' = 'before';
  /** The unfinished opening, element or closing. */
  #text = '';
  /** The line at which that text begins. */
  #from = 0;
  #depth = 0;
  #isWrapped = false;

  *add({ number, text }: TextLine): Generator<TextLine> {
    let rest = `${text}\n`;
    if (this.#state === 'before') {
      this.#append(number, rest);
      const [opening] = OPENING.exec(this.#text) ?? [];
      if (opening === undefined) {
        if (this.#text.length > OPENING_CHARS_MAX) this.end();
        return;
      }
      this.#isWrapped = opening.includes('{');
      rest = this.#take().text.slice(opening.length);
      this.#state = 'within';
    }
    let at = 0;
    for (const { 0: token, index } of this.#state === 'within' ? rest.matchAll(TOKEN) : []) {
      if (token === '{' || token === '[') this.#depth++;
      else if (this.#depth > 0 && (token === '}' || token === ']')) this.#depth--;
      else if (this.#depth === 0 && (token === ',' || token === ']')) {
        this.#append(number, rest.slice(at, index));
        at = index + 1;
        if (this.#text !== '') yield this.#take();
        if (token === ',') continue;
        this.#state = 'after';
        break;
      }
    }
    this.#append(number, rest.slice(at));
    if (this.#state === 'within' && this.#text === '') this.#from = number;
  }

  /** Throws unless the file was one whole array. */
  end(): void {
    if (this.#state === 'before') throw badLine(this.#from, 'it is not valid JSON', OF_SEVERAL_LINES);
    if (this.#state === 'within')
      throw badLine(this.#from, 'the array is not closed', 'Check that the file is complete.');
    const closing = this.#isWrapped ? /^\s*(?:,[^[\]{}]*)?\}\s*$/ : /^$/;
    if (!closing.test(this.#text))
      throw badLine(this.#from, 'the file does not end after its array', 'Load one array at a time.');
  }

  #append(line: number, text: string): void {
    if (this.#text === '') {
      if (text.trim() === '') return;
      this.#from = line;
    }
    this.#text += text;
    if (this.#text.length > ELEMENT_CHARS_MAX)
      throw badLine(
        this.#from,
        `it is longer than ${ELEMENT_CHARS_MAX} characters`,
        'A closing bracket may be missing.',
      );
  }

  #take(): TextLine {
    const taken = { number: this.#from, text: this.#text };
    this.#text = '';
    return taken;
  }
}

/*
 * Slices valid JSON text without parsing it. `JSON.parse` and `JSON.stringify` would round long numbers and reorder
 * numeric field names.
 */

/** Removes the whitespace outside of strings. */
export function compactJson(text: string): string {
  let compact = '';
  let from = 0;
  for (let at = 0; at < text.length; at++) {
    if (text[at] === '"') at = closingQuote(text, at);
    else if (text.charCodeAt(at) <= 0x20) {
      compact += text.slice(from, at);
      from = at + 1;
    }
  }
  return compact + text.slice(from);
}

/** Returns the compact text of a field that the JSON object has. If the name is repeated, the last one counts. */
export function fieldSource(object: string, name: string): string {
  let source = '';
  let depth = 0;
  let nameAt = 0;
  /** The start of the wanted value, while it is being scanned. */
  let valueAt: number | null = null;
  for (let at = 0; at < object.length; at++) {
    const character = object[at];
    if (character === '"') {
      nameAt = at;
      at = closingQuote(object, at);
    } else if (depth === 1 && character === ':') {
      if (JSON.parse(object.slice(nameAt, at)) === name) valueAt = at + 1;
    } else if (depth === 1 && (character === ',' || character === '}')) {
      if (valueAt !== null) source = object.slice(valueAt, at);
      valueAt = null;
    } else if (character === '{' || character === '[') depth++;
    else if (character === '}' || character === ']') depth--;
  }
  return compactJson(source);
}

function closingQuote(text: string, opening: number): number {
  let at = opening + 1;
  while (at < text.length && text[at] !== '"') at += text[at] === '\\' ? 2 : 1;
  return at;
}

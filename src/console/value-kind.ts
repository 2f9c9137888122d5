import { compareKeys } from '../base/ids.js';

export type ValueKind = 'json' | 'text' | 'bytes' | 'counter' | 'set' | 'attachment';

/** True for the integers that an increment accepts: no sign but a minus, no leading zero, and no white space. */
export function isCounter(text: string): boolean {
  return /^(?:0|-?[1-9]\d*)$/.test(text) && Number.isSafeInteger(Number(text));
}

/** Infers the kind of a value that is UTF-8. An attachment's reference counts as JSON. */
export function kindOfText(text: string): 'json' | 'text' | 'counter' | 'set' {
  if (isCounter(text)) return 'counter';
  // Formatting would hide the white space that keeps a number from being a counter.
  if (!/^\s*[[{"]|^(?:true|false|null|-?\d[\d.eE+-]*)$/.test(text)) return 'text';
  try {
    const parsed: unknown = JSON.parse(text);
    const isNext = (one: unknown, at: number, all: readonly string[]): boolean =>
      typeof one === 'string' && (at === 0 || compareKeys(all[at - 1] ?? '', one) < 0);
    return Array.isArray(parsed) && parsed.every(isNext) ? 'set' : 'json';
  } catch {
    return 'text';
  }
}

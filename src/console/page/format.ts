import { formatCount, printable } from '../../base/printable.js';
import type { ValueView } from '../calls.js';

/** Characters that are invisible, or that reorder the text around them. */
const DECEPTIVE = /[\u200b\u200e\u200f\u202a-\u202e\u2066-\u2069\ufeff]/g;
/** JSON is not indented deeper than this, so that nesting cannot multiply its size. */
const INDENT_MAX = 16;
const JSON_TOKEN = /"[^"\\]*(?:\\.[^"\\]*)*"|\{\s*\}|\[\s*\]|[[\]{},:]|\s+/g;

/** Escapes what would hide or disguise a part of a key or a name. */
export function visible(text: string): string {
  return printable(text).replace(DECEPTIVE, (one) => `\\u${one.charCodeAt(0).toString(16)}`);
}

export function plural(number: number, noun: string): string {
  return `${formatCount(number)} ${noun}${number === 1 ? '' : 's'}`;
}

export function duration(ms: number): string {
  if (ms < 1_000) return `${Math.round(ms)} ms`;
  if (ms < 120_000) return `${Math.round(ms / 1_000)} s`;
  if (ms < 7_200_000) return `${Math.floor(ms / 60_000)} min`;
  return ms < 172_800_000 ? `${Math.floor(ms / 3_600_000)} h` : `${Math.floor(ms / 86_400_000)} days`;
}

export function size(bytes: number): string {
  if (bytes < 1_024) return plural(bytes, 'byte');
  return bytes < 1_024 ** 2 ? `${(bytes / 1_024).toFixed(1)} KiB` : `${(bytes / 1_024 ** 2).toFixed(1)} MiB`;
}

export function moment(time: number | null): string {
  return time === null
    ? 'logical time'
    : new Date(time).toLocaleString([], { dateStyle: 'medium', timeStyle: 'medium' });
}

/** Lists the first few names. */
export function some(names: readonly string[], most = 6): string {
  return names.slice(0, most).map(visible).join(', ') + (names.length > most ? ` and ${names.length - most} more` : '');
}

/** Lays out a value on several lines. */
export function layOut({ kind, text, isCut }: ValueView): string {
  if (kind === 'bytes') return text.replace(/../g, '$& ').replace(/(.{47}) /g, '$1\n');
  const lines = kind === 'text' || kind === 'counter' || isCut ? text : indented(text);
  return lines.replace(/[^\n\t]+/g, visible);
}

/** Changes only whitespace. Parsing would round large numbers, and drop repeated fields. */
function indented(json: string): string {
  let depth = 0;
  const line = (change: number): string => {
    depth += change;
    return `\n${'  '.repeat(Math.min(depth, INDENT_MAX))}`;
  };
  return json.replace(JSON_TOKEN, (token) => {
    if (token === '{' || token === '[') return token + line(1);
    if (token === '}' || token === ']') return line(-1) + token;
    return token === ',' ? token + line(0) : token === ':' ? ': ' : token.trim();
  });
}

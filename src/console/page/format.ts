import { plural, printable } from '../../base/printable.js';
import type { Stored, ValueView } from '../calls.js';
import { indented } from './json-layout.js';

/** Characters that are invisible, or that reorder the text around them. */
const DECEPTIVE = /[\u200b\u200e\u200f\u202a-\u202e\u2066-\u2069\ufeff]/g;
/** Other spaces, characters without a glyph, and the sign for a space. */
const BLANK = /(?! |\u200c|\u200d|\ufe0f)[\p{Zs}\p{Cf}\p{Default_Ignorable_Code_Point}\u2800␣]/gu;
/** Scripts and emoji need joiners between their letters, and U+FE0F turns a symbol into an emoji. Elsewhere they are blank. */
const STRAY =
  /(?<!\P{ASCII})[\u200c\u200d]|[\u200c\u200d](?!\P{ASCII})|(?<!(?!\p{Emoji_Presentation})\p{Extended_Pictographic})\ufe0f/gu;
/** Backslashes that would read as the beginning of an escape, or may precede one. */
const ESCAPE_LIKE = /(?<!\\)\\+(?=[bfnrt]|u[\da-f{]|[^ -~])/g;

/** Escapes what would hide or disguise a part of a key or a name. */
export function visible(text: string): string {
  return printable(text).replace(DECEPTIVE, escaped);
}

/** Like `visible`, and also shows leading, trailing and repeated spaces, so that different keys look different. */
export function spelled(text: string): string {
  return visible(text.replace(ESCAPE_LIKE, '$&$&'))
    .replace(BLANK, escaped)
    .replace(STRAY, escaped)
    .replace(/ {2,}|^ | $/g, (spaces) => '␣'.repeat(spaces.length));
}

function escaped(character: string): string {
  const hex = (character.codePointAt(0) ?? 0).toString(16);
  return hex.length > 4 ? `\\u{${hex}}` : `\\u${hex.padStart(4, '0')}`;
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

export function expiry(expires: NonNullable<Stored['expires']>): string {
  return expires === 'logical' ? 'by the logical clock' : moment(expires);
}

/** Lists the first few names. */
export function some(names: readonly string[], most = 6): string {
  return names.slice(0, most).map(visible).join(', ') + (names.length > most ? ` and ${names.length - most} more` : '');
}

/** Lays out a value on several lines. */
export function layOut({ kind, text, isCut }: ValueView): string {
  if (kind === 'bytes') return text.replace(/../g, '$& ').replace(/(.{47}) /g, '$1\n');
  if (isCut) return visibleLines(text);
  if (kind !== 'text') return visibleLines(indented(text));
  const body = text.trimEnd();
  return visibleLines(body) + spelled(text.slice(body.length));
}

export function visibleLines(lines: string): string {
  return lines.replace(/[^\n\t]+/g, visible);
}

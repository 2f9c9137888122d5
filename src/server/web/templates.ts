import { isWellFormed } from '../../base/byte-codec.js';
import { BaristaError } from '../../base/errors.js';
import { quoted } from '../../base/printable.js';
import { GRANTED_PREFIXES_MAX } from './limits.js';

type Claims = Readonly<Record<string, unknown>>;

/** A key prefix with claims in braces, such as `user/{sub}/`. Literal text is at the even positions, and claims between. */
export type Template = readonly string[];

/** Parses a template; `*` stands for all keys. Throws ERR_OPTION. */
export function parseTemplate(text: string): Template {
  const wrong = (why: string): BaristaError => new BaristaError('ERR_OPTION', `the template ${quoted(text)} ${why}`);
  if (text === '*') return [''];
  // Probably an unset variable.
  if (text === '') throw wrong('is empty; use "*" for all keys');
  if (text.endsWith('*')) throw wrong('is a prefix, and needs no "*"');
  const parts = text.split(/\{([^{}]+)\}/);
  for (const [at, part] of parts.entries()) {
    if (at % 2 === 1) continue;
    if (/[{}]/.test(part)) throw wrong('has a brace without a claim');
    if (at > 0 && !part.startsWith('/')) {
      throw wrong(`needs a "/" after {${parts[at - 1]}}, or else "ana" would also get the keys of "anabel"`);
    }
  }
  return parts;
}

/**
 * Returns the prefixes that templates grant. An array claim yields one for each member. A template yields none if a
 * claim is missing, empty, or neither a string nor an integer. Throws ERR_DENIED if there are too many.
 */
export function expandTemplates(templates: readonly Template[], claims: Claims): readonly string[] {
  const granted: string[] = [];
  for (const template of templates) {
    const choices = template.map((part, at) => (at % 2 === 0 ? [part] : segmentsOf(claimOf(claims, part))));
    const count = choices.reduce((product, { length }) => product * length, 1);
    if (granted.length + count > GRANTED_PREFIXES_MAX) {
      throw new BaristaError('ERR_DENIED', `the token grants more than ${GRANTED_PREFIXES_MAX} prefixes`);
    }
    if (count > 0)
      granted.push(...choices.reduce((heads, tails) => heads.flatMap((head) => tails.map((tail) => head + tail))));
  }
  return granted;
}

/** A name with dots is a path into nested claims. A step may itself have dots, as a URL does; the longest one wins. */
function claimOf(claims: unknown, name: string): unknown {
  if (typeof claims !== 'object' || claims === null) return undefined;
  if (Object.hasOwn(claims, name)) return (claims as Claims)[name];
  for (let dot = name.lastIndexOf('.'); dot > 0; dot = name.lastIndexOf('.', dot - 1)) {
    const step = name.slice(0, dot);
    const value = Object.hasOwn(claims, step) ? claimOf((claims as Claims)[step], name.slice(dot + 1)) : undefined;
    if (value !== undefined) return value;
  }
  return undefined;
}

/** Escapes so that different claims give different segments, and none contains a slash or begins a reserved key. */
function segmentsOf(claim: unknown): readonly string[] {
  return (Array.isArray(claim) ? claim : [claim])
    .filter(
      (value) => Number.isSafeInteger(value) || (typeof value === 'string' && value !== '' && isWellFormed(value)),
    )
    .map((value) => String(value).replace(/[%/\p{Cc}]/gu, encodeURIComponent));
}

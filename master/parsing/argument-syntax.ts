import { parseChoices } from '../../src/base/choice-list.js';
import { parseDuration } from '../../src/base/duration.js';
import { BaristaError } from '../../src/base/errors.js';
import { quoted } from '../../src/base/printable.js';
import { GUARANTEES, type Guarantee } from '../../src/kv/core/sessions/session.js';

/* Parsers for the arguments of script commands. Each throws ERR_SYNTAX with advice on what is valid. */

/** The longest delay of a timer in milliseconds, about 25 days. */
const SLEEP_MS_MAX = 2 ** 31 - 1;
/** Within this error a clock counts as set, so both worlds treat it alike. */
const CLOCK_OFFSET_DAYS_MAX = 1_000;
/** Each ID may start a process, so a mistyped range must not name thousands. */
const RANGE_IDS_MAX = 200;

export function sleepMsOf(text: string): number {
  const ms = /^\d{1,10}$/.test(text) ? Number(text) : Number.NaN;
  if (ms <= SLEEP_MS_MAX) return ms;
  const advice = `Expected an integer number of milliseconds, up to ${SLEEP_MS_MAX}.`;
  throw new BaristaError('ERR_SYNTAX', `invalid sleep duration ${quoted(text)}`, { advice });
}

/** Parses a signed duration. A number without a unit is milliseconds, as everywhere in a script. */
export function clockOffsetOf(text: string): number {
  const size = text.replace(/^[+-]/, '');
  const ms = parseDuration(/^\d+$/.test(size) ? `${size}ms` : size);
  if (ms !== null && ms <= CLOCK_OFFSET_DAYS_MAX * 86_400_000) return text.startsWith('-') ? -ms : ms;
  const advice = `Expected a duration such as +2h, -90s or 0, up to ${CLOCK_OFFSET_DAYS_MAX}d.`;
  throw new BaristaError('ERR_SYNTAX', `invalid clock offset ${quoted(text)}`, { advice });
}

/** Parses a list of guarantees, in which `causal` stands for all four. For an invalid one, returns why. */
export function parseGuarantees(text: string): readonly Guarantee[] | string {
  const chosen = parseChoices(text, [...GUARANTEES, 'causal']);
  return typeof chosen === 'string'
    ? chosen
    : GUARANTEES.filter((it) => chosen.includes(it) || chosen.includes('causal'));
}

export function guaranteesOf(text: string): readonly Guarantee[] {
  const chosen = parseGuarantees(text);
  if (typeof chosen !== 'string') return chosen;
  throw new BaristaError('ERR_SYNTAX', `invalid guarantees ${quoted(text)}`, { advice: chosen });
}

/** Returns the IDs that the words name. A word such as `s1..s5` or `01..12` is a range. */
export function idsOf(words: readonly string[]): readonly string[] {
  return words.flatMap((word) => {
    const [from = '', to = '', ...more] = word.split('..');
    if (from === word) return [word];
    const [start = ''] = /(?<!\d)\d{1,9}$/.exec(from) ?? [];
    const prefix = from.slice(0, from.length - start.length);
    const end = to.startsWith(prefix) ? to.slice(prefix.length) : to;
    const isValid = start !== '' && /^\d{1,9}$/.test(end) && more.length === 0;
    const length = isValid ? Number(end) - Number(start) + 1 : 0;
    if (length < 1 || length > RANGE_IDS_MAX) {
      const advice = `Expected an ascending range of up to ${RANGE_IDS_MAX} IDs, such as s1..s5.`;
      throw new BaristaError('ERR_SYNTAX', `invalid range ${quoted(word)}`, { advice });
    }
    return Array.from({ length }, (_, i) => prefix + String(Number(start) + i).padStart(start.length, '0'));
  });
}

/** Parses the sides of a partition, which `|` separates. */
export function sidesOf(words: readonly string[]): readonly (readonly string[])[] {
  const sides: string[][] = [[]];
  for (const word of words.flatMap((text) => text.split(/(\|)/))) {
    if (word === '|') sides.push([]);
    else if (word !== '') sides.at(-1)?.push(word);
  }
  if (sides.every((side) => side.length > 0)) return sides.map(idsOf);
  throw new BaristaError('ERR_SYNTAX', 'a side of the partition is empty', { advice: 'Usage: partition a b | c d' });
}

/*
 * Converts PostgreSQL's text format to cell bytes. Clients expect numbers, times and binary data as Go prints them,
 * since the original servers were written in Go.
 */

/** Type OIDs from pg_type. */
const Type = {
  bool: 16,
  bytea: 17,
  float4: 700,
  float8: 701,
  date: 1082,
  time: 1083,
  timestamp: 1114,
  timestamptz: 1184,
  timetz: 1266,
} as const;

export const BYTEA = Type.bytea;

/** Numbers use exponent notation from EXPONENT_MAX up, and below EXPONENT_MIN. */
const EXPONENT_MAX = 6;
const EXPONENT_MIN = -4;

/** PostgreSQL's ISO style: year, month and day, time of day, zone, era. */
const TIME = /^(\d{4,})(-\d\d-\d\d)(?: (\d\d:\d\d:\d\d(?:\.\d+)?)(?:([+-]\d\d)(:\d\d)?(?::\d\d)?)?)?( BC)?$/;

/** Returns a string, or bytes for binary data. `type` is the column's type OID; null is SQL NULL. */
export function cellOf(type: number, text: string | null): string | Buffer {
  if (text === null) return '';
  switch (type) {
    case Type.bool:
      return text === 't' ? 'true' : 'false';
    case Type.bytea:
      return text.startsWith('\\x') ? Buffer.from(text.slice(2), 'hex') : unescaped(text);
    case Type.float4:
      return floatText(Math.fround(Number(text)));
    case Type.float8:
      return floatText(Number(text));
    case Type.time:
    case Type.timetz:
      return text.startsWith('24') ? timeText(`0000-01-02 00${text.slice(2)}`) : timeText(`0000-01-01 ${text}`);
    case Type.date:
    case Type.timestamp:
    case Type.timestamptz:
      return timeText(text);
    default:
      return text;
  }
}

/** The shortest representation that round-trips. */
function floatText(number: number): string {
  if (Number.isNaN(number)) return 'NaN';
  if (!Number.isFinite(number)) return number > 0 ? '+Inf' : '-Inf';
  if (Object.is(number, -0)) return '-0';
  const [digits = '', exponent = ''] = number.toExponential().split('e');
  const power = Number(exponent);
  if (power >= EXPONENT_MIN && power < EXPONENT_MAX) return `${number}`;
  return `${digits}e${power < 0 ? '-' : '+'}${`${Math.abs(power)}`.padStart(2, '0')}`;
}

/** Converts a time to RFC 3339, allowing years before 0 and after 9999. Infinity is unchanged. */
function timeText(text: string): string {
  const parts = TIME.exec(text);
  if (parts === null) return text;
  const [, year = '', day, time = '00:00:00', hours = '+00', minutes = ':00', era] = parts;
  const zone = `${hours}${minutes}`;
  const date = era === undefined ? year : `-${`${Number(year) - 1}`.padStart(4, '0')}`;
  return `${date}${day}T${time}${zone === '+00:00' ? 'Z' : zone}`;
}

/** Decodes the legacy escape format of bytea (`bytea_output`). */
function unescaped(text: string): Buffer {
  const parts = text.match(/\\\\|\\[0-7]{3}|[^\\]+/g) ?? [];
  return Buffer.concat(
    parts.map((part) => {
      if (part === '\\\\') return Buffer.from('\\');
      return part.startsWith('\\') ? Buffer.from([Number.parseInt(part.slice(1), 8)]) : Buffer.from(part);
    }),
  );
}

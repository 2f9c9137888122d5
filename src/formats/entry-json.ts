import { isUtf8 } from 'node:buffer';
import { millisecondsOf } from '../client/session/stamp.js';
import { HYBRID_TICKS_PER_MS } from '../kv/core/time/clock.js';

/** Decodes UTF-8, and keeps a byte-order mark at the beginning of a value. */
const decoder = new TextDecoder('utf-8', { ignoreBOM: true });

/** The accept time that hybrid clocks passed in 2001. A logical clock, which counts writes, never reaches it. */
const HYBRID_FROM = 1e12 * HYBRID_TICKS_PER_MS;

/** A value in JSON: `value` for UTF-8 text, `base64` for other bytes. */
export type ValueFields = { readonly value: string } | { readonly base64: string };

/**
 * A key with its value, as `keys`, `get`, `store` and `dump` print it and `load` reads it. docs/reference/command-line.md
 * documents it.
 */
export type EntryFields = { readonly key: string } & ValueFields & { readonly until?: string };

/** Returns the fields of an entry. `expires` is the time of day at which the value expires; undefined to omit it. */
export function entryFields(key: string, value: Uint8Array, expires?: number): EntryFields {
  const until = expires === undefined ? null : untilOf(expires);
  return { key, ...valueFields(value), ...(until === null ? {} : { until }) };
}

export function valueFields(value: Uint8Array): ValueFields {
  if (isUtf8(value)) return { value: decoder.decode(value) };
  return { base64: Buffer.from(value.buffer, value.byteOffset, value.byteLength).toString('base64') };
}

/** Returns `base64` for bytes that are not UTF-8 text. It supplements JSON in which `value` is always text. */
export function exactFields(value: Uint8Array | undefined): { readonly base64?: string } {
  if (value === undefined) return {};
  const fields = valueFields(value);
  return 'base64' in fields ? fields : {};
}

/** Returns the expiry as an ISO timestamp; null for a logical clock. */
export function untilOf(expires: number): string | null {
  return expires < HYBRID_FROM ? null : new Date(millisecondsOf(expires)).toISOString();
}

import { formatCount } from '../base/printable.js';

/*
 * Formats the figures of the report.
 */

const MINUTE_MS = 60_000;

export function percent(part: number): string {
  const value = 100 * part;
  return `${value < 10 ? Number(value.toFixed(1)) : Math.round(value)} %`;
}

export function duration(ms: number): string {
  if (Number.isNaN(ms)) return 'timed out';
  if (ms < 1_000) return `${Math.round(ms)} ms`;
  return ms < 2 * MINUTE_MS ? `${Number((ms / 1_000).toFixed(1))} s` : `${Number((ms / MINUTE_MS).toFixed(1))} min`;
}

export function count(value: number): string {
  return Number.isNaN(value) ? '' : formatCount(value);
}

export function bytes(value: number): string {
  if (Number.isNaN(value)) return '';
  if (value < 1_000) return `${Math.round(value)} B`;
  return value < 1e6 ? `${Number((value / 1e3).toFixed(1))} kB` : `${Number((value / 1e6).toFixed(1))} MB`;
}

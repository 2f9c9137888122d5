import { CALL_OPTIONS, type OptionNames } from './arguments.js';
import type { ConflictsOptions, HistoryOptions, ReadManyOptions, ScanOptions, WatchOptions } from './calls.js';

/* The options of the reads that only sessions have. Web pages import arguments.ts, and do not need these. */

export const READ_MANY_OPTIONS: OptionNames<ReadManyOptions> = { onInvalid: true, ...CALL_OPTIONS };
export const SCAN_OPTIONS: OptionNames<ScanOptions> = {
  prefix: true,
  from: true,
  before: true,
  reverse: true,
  limit: true,
  cursor: true,
  snapshot: true,
  ...READ_MANY_OPTIONS,
};
export const WATCH_OPTIONS: OptionNames<WatchOptions> = { from: true, ...READ_MANY_OPTIONS };
export const HISTORY_OPTIONS: OptionNames<HistoryOptions> = { after: true, limit: true, ...READ_MANY_OPTIONS };
export const CONFLICTS_OPTIONS: OptionNames<ConflictsOptions> = { since: true, prefix: true, ...READ_MANY_OPTIONS };

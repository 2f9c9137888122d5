import type { OptionNames } from './call-options.js';
import type {
  CallOptions,
  ConflictsOptions,
  GetOptions,
  HistoryOptions,
  MergeOptions,
  PutOptions,
  ReadManyOptions,
  ScanOptions,
  SessionOptions,
  WatchOptions,
} from './calls.js';

/* The option names of each session call. Any other name is rejected. */

export const SESSION_OPTIONS: OptionNames<SessionOptions> = {
  guarantees: true,
  token: true,
  codec: true,
  retryAt: true,
  user: true,
  timeoutMs: true,
  onMissing: true,
  waitMs: true,
};

export const CALL_OPTIONS: OptionNames<CallOptions> = { timeoutMs: true, signal: true, onMissing: true, waitMs: true };
export const GET_OPTIONS: OptionNames<GetOptions> = { asOf: true, ...CALL_OPTIONS };
export const PUT_OPTIONS: OptionNames<PutOptions> = { ttlMs: true, ...CALL_OPTIONS };
export const MERGE_OPTIONS: OptionNames<MergeOptions<unknown>> = {
  create: true,
  expects: true,
  expectsAbsent: true,
  reads: true,
  ...CALL_OPTIONS,
};
export const READ_MANY_OPTIONS: OptionNames<ReadManyOptions> = { onInvalid: true, ...CALL_OPTIONS };
export const SCAN_OPTIONS: OptionNames<ScanOptions> = {
  prefix: true,
  from: true,
  before: true,
  reverse: true,
  limit: true,
  cursor: true,
  snapshot: true,
  complete: true,
  ...READ_MANY_OPTIONS,
};
export const WATCH_OPTIONS: OptionNames<WatchOptions> = { from: true, ...READ_MANY_OPTIONS };
export const HISTORY_OPTIONS: OptionNames<HistoryOptions> = { after: true, limit: true, ...READ_MANY_OPTIONS };
export const CONFLICTS_OPTIONS: OptionNames<ConflictsOptions> = { since: true, prefix: true, ...READ_MANY_OPTIONS };

/**
 * How a client's pragma is treated.
 *
 * - `query`: reads the database or a setting.
 * - `write`: may change the database, so only the leader executes it.
 * - `setting`: changes the results of later statements on the same connection.
 * - `tuning`: changes only the speed or storage of later statements on the same connection.
 * - `ignored`: controls files, locks or the whole process, which the group manages. Unknown pragmas are ignored too, as in SQLite.
 * - `forbidden`: reads or sets a path of the server.
 */
export type PragmaKind = 'query' | 'write' | 'setting' | 'tuning' | 'ignored' | 'forbidden';

export const words = (text: string): ReadonlySet<string> => new Set(text.trim().split(/\s+/));

/** Pragmas that only read, also with an argument. */
const QUERIES = words(`collation_list compile_options data_version foreign_key_check foreign_key_list freelist_count
  function_list index_info index_list index_xinfo integrity_check module_list page_count pragma_list quick_check
  table_info table_list table_xinfo`);
/** Pragmas that write, also without an argument. */
const ACTIONS = words('incremental_vacuum optimize');
/** Fields of the database header. */
const HEADER = words('application_id schema_version user_version');
/** Boolean settings. All are off in a new connection, except `foreign_keys` and those of `ON_BY_DEFAULT`. */
const SETTINGS = words(`case_sensitive_like count_changes defer_foreign_keys empty_result_callbacks foreign_keys
  full_column_names ignore_check_constraints legacy_alter_table query_only recursive_triggers
  reverse_unordered_selects secure_delete short_column_names trusted_schema writable_schema`);
const ON_BY_DEFAULT = words('short_column_names trusted_schema');
const TUNING = words('analysis_limit auto_vacuum automatic_index cell_size_check read_uncommitted');
/** Settings of the group for which SQLite returns the resulting value when they are set. */
const ECHOED = words(`busy_timeout hard_heap_limit journal_mode journal_size_limit locking_mode max_page_count mmap_size
  soft_heap_limit threads wal_autocheckpoint`);
/** The other settings of the group. */
const SILENT = words('cache_size cache_spill checkpoint_fullfsync encoding fullfsync page_size synchronous temp_store');
const PATHS = words('data_store_directory lock_proxy_file temp_store_directory');

/** Classifies a pragma by its lowercase name. A pragma that is not listed here never executes. */
export function pragmaKindOf(name: string, hasValue: boolean): PragmaKind {
  if (PATHS.has(name)) return 'forbidden';
  if (QUERIES.has(name)) return 'query';
  if (ACTIONS.has(name)) return 'write';
  if (HEADER.has(name)) return hasValue ? 'write' : 'query';
  if (SETTINGS.has(name)) return hasValue ? 'setting' : 'query';
  if (TUNING.has(name)) return hasValue ? 'tuning' : 'query';
  return !hasValue && (ECHOED.has(name) || SILENT.has(name)) ? 'query' : 'ignored';
}

/** Returns the query whose rows are the result of an ignored pragma; null if it has no rows. */
export function substituteFor(name: string): string | null {
  if (name === 'database_list') return `select 0 as seq, 'main' as name, '' as file`;
  return ECHOED.has(name) ? `pragma ${name}` : null;
}

/** True if a setting has this value in a new connection. */
export function isDefault(name: string, value: string, foreignKeys: boolean): boolean {
  return isOn(value) === (name === 'foreign_keys' ? foreignKeys : ON_BY_DEFAULT.has(name));
}

export function isOn(value: string): boolean {
  return /^(?:on|yes|true|fast|0*[1-9]|0x0*[1-9a-f])/i.test(value);
}

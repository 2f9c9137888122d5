import { DatabaseSync } from 'node:sqlite';
import { words } from './pragmas.js';

/*
 * The build of SQLite changes with the release of Node.js, and with its packager. Another may have functions or virtual
 * tables that reach files, raw pages or other clients' statements, such as sqlite_dbpage and sqlite_stmt. So a statement may
 * use only those that are listed here. Review each name that you add.
 */

const FUNCTIONS =
  words(`-> ->> abs acos acosh asin asinh atan atan2 atanh avg bm25 ceil ceiling changes char coalesce concat concat_ws
  cos cosh count cume_dist current_date current_time current_timestamp date datetime degrees dense_rank exp
  first_value floor format fts5 fts5_get_locale fts5_insttoken fts5_locale fts5_source_id geopoly_area
  geopoly_bbox geopoly_blob geopoly_ccw geopoly_contains_point geopoly_debug geopoly_group_bbox geopoly_json
  geopoly_overlap geopoly_regular geopoly_svg geopoly_within geopoly_xform glob group_concat hex highlight if
  ifnull iif instr json json_array json_array_insert json_array_length json_error_position json_extract
  json_group_array json_group_object json_insert json_object json_patch json_pretty json_quote json_remove
  json_replace json_set json_type json_valid jsonb jsonb_array jsonb_array_insert jsonb_extract jsonb_group_array
  jsonb_group_object jsonb_insert jsonb_object jsonb_patch jsonb_remove jsonb_replace jsonb_set julianday lag
  last_insert_rowid last_value lead length like likelihood likely ln log log10 log2 lower ltrim match matchinfo
  max median min mod nth_value ntile nullif octet_length offsets optimize percent_rank percentile percentile_cont
  percentile_disc pi pow power printf quote radians random randomblob rank replace round row_number rtreecheck
  rtreedepth rtreenode rtrim sign sin sinh snippet soundex sqlite_compileoption_get sqlite_compileoption_used
  sqlite_log sqlite_source_id sqlite_version sqrt strftime string_agg substr substring subtype sum tan tanh time
  timediff total total_changes trim trunc typeof unhex unicode unistr unistr_quote unixepoch unlikely upper
  zeroblob`);

const MODULES =
  words(`dbstat fts3 fts3tokenize fts4 fts4aux fts5 fts5vocab geopoly json_each json_tree jsonb_each jsonb_tree
  rtree rtree_i32`);

/** The functions and virtual tables of a connection that no statement may use. */
export interface Unlisted {
  readonly functions: ReadonlySet<string>;
  readonly modules: ReadonlySet<string>;
}

export function unlistedIn(db: DatabaseSync): Unlisted {
  const namesBeyond = (known: ReadonlySet<string>, pragma: string): Set<string> =>
    new Set(
      db
        .prepare(`pragma ${pragma}`)
        .all()
        .map(({ name }) => `${name}`.toLowerCase()),
    ).difference(known);
  return { functions: namesBeyond(FUNCTIONS, 'function_list'), modules: namesBeyond(MODULES, 'module_list') };
}

/** Those of this build. */
export const UNLISTED = ((): Unlisted => {
  using db = new DatabaseSync(':memory:');
  return unlistedIn(db);
})();

/** True if some of them are not among the words for which a long script is searched (script-plan.ts). */
export const HAS_SURPLUS =
  UNLISTED.modules.size + UNLISTED.functions.difference(words('fts3_tokenizer load_extension')).size > 0;

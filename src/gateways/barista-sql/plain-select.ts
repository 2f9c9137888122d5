/** Functions without side effects, and keywords that can precede a parenthesis. */
const HARMLESS = new Set(
  `abs all and any array_agg array_length as avg avg between bit_length bool_and bool_or btrim by case ceil char_length
  coalesce concat concat_ws count cume_dist date_part date_trunc decimal dense_rank distinct else every except exists
  extract filter first_value floor format from greatest having if ilike in initcap intersect interval join json_agg
  jsonb_agg lag last_value lead least left length like limit lower lpad ltrim max md5 min mod not now ntile nullif
  numeric octet_length offset on or over overlay partition percent_rank position power rank regexp_replace repeat replace
  reverse right round row row_number rpad rtrim select sign some split_part sqrt string_agg strpos substr substring sum
  then to_char to_date to_number to_timestamp translate trim trunc union upper using values varchar when where within`.split(
    /\s+/,
  ),
);

const BEFORE_PARENTHESIS = /([^\s(),;=<>+\-*/%|&^~!@#?:[\]']*)\s*\(/g;

/**
 * True for a single `select` that calls only side-effect-free functions. Any other function may write, or behave
 * differently in a read-only transaction.
 */
export function isPlainSelect(text: string): boolean {
  if (!/^\s*select\b[^;]*;?\s*$/i.test(text) || /--|\/\*/.test(text)) return false;
  return [...text.matchAll(BEFORE_PARENTHESIS)].every(
    ([, word = '']) => word === '' || HARMLESS.has(word.toLowerCase()),
  );
}

/** Shorter scripts execute one statement at a time, which costs little. */
const LENGTH_MIN = 4096;
/** All words that the patterns below look for. A script is searched for them once, since it may be long. */
const NOTABLE =
  /\b(?:pragma|vacuum|savepoint|release|rollback|attach|detach|defer|changes|total_changes|last_insert_rowid|temp|fts3_tokenizer|load_extension|begin|commit|end)\w*/gi;
/** Words of statements that behave differently inside a savepoint, or when they execute again after a rollback. */
const STEPWISE =
  /\b(?:pragma|vacuum|savepoint|release|rollback|attach|detach|changes|total_changes|last_insert_rowid)\b/i;
/** A deferred foreign key is checked at each commit, so statements in autocommit mode cannot share one. */
const DEFERRED = /\bdeferred\b/i;
/** A script that is one transaction, from its first statement to its last. */
const BEGINNING = /^\s*begin\b/i;
const ENDING = /\W(?:commit|end)(?:\s+transaction)?\s*;?\s*$/i;
const ENDS = /\b(?:commit|end)\b/gi;
/** The characters at the end of a script within which its last statement is looked for. */
const TAIL_LENGTH = 1024;
/** Words of the statements that the authorizer must see, beside those of `STEPWISE`. */
const AUTHORIZED = /\b(?:temp|pragma_|fts3_tokenizer|load_extension)/i;
const CONTROL = /\b(?:begin|commit|end)\b/i;

/** How to execute a whole script in one call. */
export interface ScriptPlan {
  /** True if the script begins and commits a transaction. Otherwise it needs a savepoint. */
  readonly hasTransaction: boolean;
  /** False if the authorizer has nothing to decide. It takes longer than most statements. */
  readonly needsAuthorizer: boolean;
}

/** Returns the words of a text that decide how statements may be grouped, separated by spaces. */
export function notableWordsOf(text: string): string {
  return text.match(NOTABLE)?.join(' ') ?? '';
}

/**
 * Returns a plan for a script whose failure can be undone completely, so that the failing statement can be found in a
 * second pass; null if it must execute one statement at a time. `schemaWords` returns the notable words of the schema.
 */
export function planScript(text: string, isWithin: boolean, schemaWords: () => string): ScriptPlan | null {
  if (text.length < LENGTH_MIN) return null;
  const words = notableWordsOf(text);
  if (STEPWISE.test(words)) return null;
  const all = `${words} ${schemaWords()}`;
  if (STEPWISE.test(all)) return null;
  const hasTransaction = !isWithin && BEGINNING.test(text);
  if (!hasTransaction && !isWithin && DEFERRED.test(all)) return null;
  // The only end is the last statement, so nothing is committed if one before it fails.
  if (hasTransaction && (!ENDING.test(text.slice(-TAIL_LENGTH)) || words.match(ENDS)?.length !== 1)) return null;
  return { hasTransaction, needsAuthorizer: AUTHORIZED.test(all) || (!hasTransaction && CONTROL.test(words)) };
}

/** True if statements of different calls can share a transaction on a schema with these notable words. */
export function allowsSharing(schemaWords: string): boolean {
  return !DEFERRED.test(schemaWords) && !/\btotal_changes\b/i.test(schemaWords);
}

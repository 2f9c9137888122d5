import { BaristaError } from '../../base/errors.js';
import { QUOTED, splitSql } from '../../group/machine/split-sql.js';

export interface Statement {
  readonly text: string;
  /** Its first line in the script, counted from 1. */
  readonly line: number;
}

/** A script as one transaction. */
export interface Script {
  /** Settings of foreign keys, which take effect only before a transaction begins. */
  readonly settings: readonly Statement[];
  readonly statements: readonly Statement[];
  /** How the transaction ends; null for a single statement, which needs none. Some, such as `vacuum`, allow none. */
  readonly end: 'commit' | 'rollback' | null;
  /** True if no statement can change what another one reads. */
  readonly isRepeatable: boolean;
}

/** The advice for every script that failed before its commit. */
export const UNCHANGED = 'Nothing was changed.';

/** A parameter, in a statement without its quotations. A name may contain `$`, but not begin with it. */
const PARAMETER = /\?\d*|(?:[:@#]|(?<![\w$\P{ASCII}])\$)[\w$\P{ASCII}]+/u;
/** A statement that certainly only reads. */
const QUERY = /^(?:select|values|with(?!.*\b(?:insert|update|delete|into)\b))\b/is;

/** Separates a script's own `begin`, `commit` and `rollback` from its work. Throws if one transaction cannot honour them. */
export function scriptOf(text: string): Script {
  const [settings, statements]: [Statement[], Statement[]] = [[], []];
  const parts = splitSql(text);
  let [line, counted, isOpen, isCommitted, isRolledBack, hasWork] = [1, 0, false, false, false, false];
  let isOnlyQueries = true;
  for (const [at, part] of parts.entries()) {
    line += text.slice(counted, part.offset).split('\n').length - 1;
    counted = part.offset;
    const statement = { text: part.text, line };
    const bare = part.text.replace(QUOTED, (quoted) =>
      /^(?:--|\/\*)/.test(quoted) ? ' ' : quoted.replace(/\W/g, ' '),
    );
    const setting = /^pragma\s+(?:\w+\s*\.\s*)?foreign_keys\s*[=(]\s*\+?(\w+)/i.exec(bare)?.[1];
    // A word that follows `begin` without a semicolon is a statement, which must not be dropped with it.
    const control =
      /^(begin|commit|end|rollback)(?:\s+(?:deferred|immediate|exclusive))?(?:\s+transaction(?:\s+\w+)?)?\s*;?\s*$/i
        .exec(bare)?.[1]
        ?.toLowerCase();
    if (setting !== undefined) {
      // SQLite would ignore it, and a following `drop table` would cascade.
      if (hasWork && !/^(?:on|yes|true|1)$/i.test(setting) && at < parts.length - 1)
        throw refusal(
          `line ${line}: foreign keys cannot be turned off within a transaction`,
          'Move the pragma to the top.',
        );
      if (!hasWork) settings.push(statement);
    } else if (isRolledBack) {
      throw refusal(
        `line ${line}: a statement follows the rollback`,
        'A script is one transaction: run the rest separately.',
      );
    } else if (control === 'begin') {
      if (isOpen) throw refusal(`line ${line}: the transaction has already begun`, 'Remove this begin.');
      isOpen = true;
    } else if (control === 'rollback' && isCommitted) {
      throw refusal(
        `line ${line}: the rollback would also undo the earlier commit`,
        'A script is one transaction: run its parts separately.',
      );
    } else if (control !== undefined) {
      [isOpen, isCommitted, isRolledBack] = [false, control !== 'rollback', control === 'rollback'];
    } else if (/^(?:begin|commit|end|rollback(?!\s+(?:transaction\s+)?to\b))\b/i.test(bare)) {
      throw refusal(`line ${line}: syntax error after ${/^\w+/.exec(bare)?.[0]}`, 'End it with a semicolon.');
    } else {
      // SQLite would bind NULL. The arguments of a virtual table are not SQL, and a last comment needs no end.
      const parameter = /^create\s+virtual\b/i.test(bare) ? null : PARAMETER.exec(bare.replace(/\/\*.*/s, ''));
      if (parameter !== null)
        throw refusal(`line ${line}: the parameter ${parameter[0]} has no value`, 'Write the value in its place.');
      statements.push(statement);
      isOnlyQueries &&= QUERY.test(bare);
      hasWork ||= !/^pragma\b/i.test(bare);
    }
  }
  const together = 'No transaction or setting outlasts a run, so put all statements in one script.';
  if (isOpen) throw refusal('the script has a begin, but no commit', `End it with commit or rollback. ${together}`);
  if (statements.length === 0) throw refusal('the script has no statement to execute', together);
  const isAlone = statements.length === 1 && !/^savepoint\b/i.test(statements[0]?.text ?? '');
  const end = isRolledBack ? 'rollback' : isAlone ? null : 'commit';
  return { settings, statements, end, isRepeatable: isOnlyQueries || statements.length === 1 };
}

function refusal(message: string, advice: string): BaristaError {
  return new BaristaError('ERR_SQL', message, { advice: `${UNCHANGED} ${advice}` });
}

import { constants } from 'node:sqlite';
import { logicError, type SqlFailure } from '../../machine/sql-values.js';
import type { Unlisted } from './build-features.js';
import { isDefault, isOn, pragmaKindOf } from './pragmas.js';
import { READ_ONLY } from './sqlite-failure.js';

/**
 * The context in which statements execute.
 *
 * - `own`: Barista's own statements. Everything is allowed.
 * - `call`: a client's call outside a transaction.
 * - `pragmas`: the same, for a call that has only pragmas and whose connection is reset afterwards.
 * - `transaction`: a client's statements inside a transaction that they must not end.
 */
export type Scope = 'own' | 'call' | 'pragmas' | 'transaction';

const { SQLITE_OK, SQLITE_DENY, SQLITE_IGNORE } = constants;
const ROW_ACTIONS = [constants.SQLITE_READ, constants.SQLITE_INSERT, constants.SQLITE_UPDATE, constants.SQLITE_DELETE];
const NO_FILES = 'a statement cannot open other files';
const NO_PATHS = 'a statement cannot read or set paths of the server';

/**
 * The authorizer of one connection. It keeps statements inside their database, and records the state that they leave in
 * the connection. SQLite consults it only while it compiles a statement.
 */
export class StatementGuard {
  scope: Scope = 'own';
  /** True once a statement may have created a temporary object, attached a database or changed a setting. */
  isTouched = false;
  /** The settings that differ from those of a new connection. */
  readonly settings = new Set<string>();
  /** Says how a statement has bypassed SQLite's own schema versioning: by editing `sqlite_schema`, or by setting the version. */
  schemaEdit: 'rows' | 'version' | null = null;
  /** The name of the last pragma that was ignored. */
  ignored: string | null = null;
  /** The value of the option `foreignKeys` for the current call. */
  foreignKeys: boolean;
  /** True while SQLite's own `total_changes()` includes rows of other calls. */
  isTotalShifted = false;
  readonly #isReader: boolean;
  readonly #unlisted: Unlisted;
  #refusal: SqlFailure | null = null;

  constructor(foreignKeys: boolean, isReader: boolean, unlisted: Unlisted) {
    this.#unlisted = unlisted;
    this.foreignKeys = foreignKeys;
    this.#isReader = isReader;
  }

  /** Returns the reason for the last denial, once. */
  takeRefusal(): SqlFailure | null {
    const refusal = this.#refusal;
    this.#refusal = null;
    return refusal;
  }

  /** `source` names the trigger or view that contains the action. */
  readonly authorize = (
    action: number,
    first: string | null,
    second: string | null,
    schema: string | null,
    source: string | null,
  ): number => {
    if (this.scope === 'own') return SQLITE_OK;
    const table = action === constants.SQLITE_CREATE_VTABLE ? second : ROW_ACTIONS.includes(action) ? first : null;
    if (table !== null && this.#unlisted.modules.has(table.toLowerCase()))
      return this.#deny(`${table} is not available`);
    switch (action) {
      case constants.SQLITE_INSERT:
      case constants.SQLITE_UPDATE:
      case constants.SQLITE_DELETE:
        // Every way to create a temporary object inserts a row into the schema table of `temp`.
        if (action === constants.SQLITE_INSERT && schema !== 'main') this.isTouched = true;
        if (first === 'sqlite_master' && this.settings.has('writable_schema')) this.schemaEdit = 'rows';
        return SQLITE_OK;
      case constants.SQLITE_READ:
        return first?.toLowerCase() === 'pragma_database_list' ? this.#deny(NO_PATHS) : SQLITE_OK;
      case constants.SQLITE_TRANSACTION:
        if (this.scope !== 'transaction') return SQLITE_OK;
        return this.#deny('a transaction ends with its commit() or rollback(), and no other begins within it');
      case constants.SQLITE_ATTACH:
        // `vacuum` attaches a file without a name. A name that is an expression arrives as null.
        if (first !== '' && first !== ':memory:') return this.#deny(NO_FILES);
        this.isTouched = true;
        return SQLITE_OK;
      case constants.SQLITE_FUNCTION:
        return this.#function(second?.toLowerCase() ?? '', source);
      case constants.SQLITE_PRAGMA:
        return this.#pragma(first?.toLowerCase() ?? '', second);
      default:
        return SQLITE_OK;
    }
  };

  #function(name: string, source: string | null): number {
    if (name === 'load_extension') return this.#deny(NO_FILES);
    // Such as fts3_tokenizer, which registers a tokenizer by its address in memory.
    if (this.#unlisted.functions.has(name)) return this.#deny(`${name}() is not available`);
    if (name !== 'total_changes' || source === null || !this.isTotalShifted) return SQLITE_OK;
    return this.#deny(`${source} calls total_changes(), which works only after its definition is committed`);
  }

  #pragma(name: string, value: string | null): number {
    const kind = pragmaKindOf(name, value !== null);
    if (kind === 'query') return SQLITE_OK;
    if (kind === 'forbidden') return this.#deny(NO_PATHS);
    if (kind === 'ignored') {
      this.ignored = name;
      return SQLITE_IGNORE;
    }
    // On this error the client sends the statement to the leader.
    if (this.#isReader) return this.#deny(READ_ONLY);
    if (kind === 'setting') return this.#setting(name, value ?? '');
    if (kind === 'tuning') {
      this.isTouched = true;
      this.settings.add(name);
    }
    if (name === 'schema_version') this.schemaEdit = 'version';
    return SQLITE_OK;
  }

  #setting(name: string, value: string): number {
    const isChange = !isDefault(name, value, this.foreignKeys);
    const pragma = `pragma ${name} = ${value}`;
    const option = `pass the option { foreignKeys: ${isOn(value)} } to transaction(), begin() or the call that needs it`;
    if (isChange && this.scope === 'pragmas') {
      const instead = 'send it in the same exec() or transaction as the statements that need it';
      return this.#deny(`${pragma} would last only for this call: ${name === 'foreign_keys' ? option : instead}`);
    }
    if (name === 'foreign_keys' && this.scope === 'transaction') {
      // SQLite would ignore it silently, and a following `drop table` would cascade.
      const isUnsafe = isChange && !isOn(value);
      return isUnsafe ? this.#deny(`${pragma} has no effect inside a transaction: ${option}`) : SQLITE_IGNORE;
    }
    this.isTouched = true;
    // SQLite resets `defer_foreign_keys` at the end of each transaction.
    if (isChange && name !== 'defer_foreign_keys') this.settings.add(name);
    else this.settings.delete(name);
    return SQLITE_OK;
  }

  #deny(reason: string | SqlFailure): number {
    this.#refusal = typeof reason === 'string' ? logicError(reason) : reason;
    return SQLITE_DENY;
  }
}

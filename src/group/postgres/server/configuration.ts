import { existsSync, readFileSync } from 'node:fs';
import { join } from 'node:path';
import { BaristaError, messageOf } from '../../../base/errors.js';
import { OWN_ROLE } from './control-connection.js';
import { EditedFile } from './edited-file.js';
import type { Workspace } from './workspace.js';

/*
 * The server reads `barista-main.conf`, which includes the user's `postgresql.conf` between Barista's defaults and the
 * pinned settings of `barista.conf`. `alter system` would override those, so its lines for them are removed. The server's
 * access rules are `barista-hba.conf`: Barista's own, followed by the user's `pg_hba.conf`.
 *
 * If the TCP port requires credentials, Barista's own rules end with one that rejects every TCP client. So nothing that a
 * user writes, includes or reloads can open that port. The user's `host` rules apply only as copies above that rule,
 * which access-review.ts makes after PostgreSQL has read the originals.
 */

const MAIN_FILE = 'barista-main.conf';
export const PINNED_FILE = 'barista.conf';
export const RULES_FILE = 'barista-hba.conf';
const SYSTEM_FILE = 'postgresql.auto.conf';

/** The files that users write, and that Barista must read again when they change. */
export const USER_FILES: readonly string[] = ['postgresql.conf', 'pg_hba.conf', SYSTEM_FILE];

/** The files that belong to this member's configuration, and survive a rebuild. */
export const OWN_FILES: RegExp = /^(?!barista|postgresql\.auto\.conf$).*\.(?:conf|crt|key|pem|d)$/;

/** Users may override these. */
export const DEFAULT_SETTINGS = `# A standby that was away for less than this much WAL follows again without a new copy.
wal_keep_size = 256MB
hot_standby_feedback = on
max_wal_senders = 20
`;

const READ_ONLY_SETTINGS = 'default_transaction_read_only = on\nautovacuum = off\n';

const PINNED_LINE =
  /^[ \t]*(?:synchronous_standby_names|primary_conninfo|synchronous_commit(?![ \t=']+(?:on|remote_apply)\b))\b.*\n?/gim;
const REMOTE_APPLY = /^[ \t]*synchronous_commit[ \t=']+remote_apply/im;
/** The last line of Barista's own access rules. */
const USER_RULES = '# From pg_hba.conf:';

/** The part of the configuration that changes while a server runs. */
export interface Pinned {
  /** The value of `synchronous_standby_names`. */
  readonly standbyNames: string;
  /** The value of `primary_conninfo`. */
  readonly source: string;
  /** Whether standbys, and whether clients, may use the TCP port. */
  readonly admitsStandbys: boolean;
  readonly admitsClients: boolean;
  /** The copies of the user's `host` rules, if the TCP port requires credentials. */
  readonly hostRules: readonly string[];
  /** True at a new primary until it has skipped transaction IDs. A background worker's commit would reuse one. */
  readonly isReadOnly: boolean;
}

/** The configuration files of a member's PostgreSQL. */
export class Configuration {
  /** When the user saved access rules that take effect at the next reload, in milliseconds since 1970; null if none wait. */
  rulesSavedAt: number | null = null;
  /** True if the TCP port requires TLS and credentials. */
  readonly isSecure: boolean;
  readonly #workspace: Workspace;
  readonly #userSettings: EditedFile;
  readonly #userRules: EditedFile;

  constructor(workspace: Workspace, isSecure: boolean) {
    this.#workspace = workspace;
    this.isSecure = isSecure;
    this.#userSettings = new EditedFile(join(workspace.data, 'postgresql.conf'));
    this.#userRules = new EditedFile(join(workspace.data, 'pg_hba.conf'));
  }

  /** The settings of the command line that make a server read these files. */
  get files(): Readonly<Record<string, string>> {
    const data = `${this.#workspace.childPath}/data`;
    return {
      config_file: `${data}/${MAIN_FILE}`,
      data_directory: data,
      hba_file: `${data}/${RULES_FILE}`,
      ident_file: `${data}/pg_ident.conf`,
      external_pid_file: `${this.#workspace.sockets}/external.pid`,
    };
  }

  /** The text of the access rules that the server reads. */
  get rules(): string {
    return this.#read(RULES_FILE);
  }

  /** The settings that `alter system` has made. */
  get systemSettings(): string {
    return this.#read(SYSTEM_FILE).replaceAll(PINNED_LINE, '');
  }

  /** Replaces the settings of `alter system`. Returns true if the server must reload. */
  takeSystemSettings(text: string): boolean {
    return this.#change(SYSTEM_FILE, text.replaceAll(PINNED_LINE, ''), true);
  }

  /** Writes the main file. `defaults` are further settings that users may override. */
  prepare(defaults: Readonly<Record<string, string>>): void {
    const lines = Object.entries(defaults).map(([name, value]) => `${name} = ${quoted(value)}\n`);
    const includes = `include_if_exists 'postgresql.conf'\ninclude '${PINNED_FILE}'\n`;
    this.#change(
      MAIN_FILE,
      `# Written by Barista. Edit postgresql.conf instead.\n${DEFAULT_SETTINGS}${lines.join('')}${includes}`,
    );
  }

  /** Brings the files in line with `pinned` and with the user's files. Returns true if the server must reload. */
  pin({ standbyNames, source, admitsStandbys, admitsClients, hostRules, isReadOnly }: Pinned): boolean {
    const commit = REMOTE_APPLY.test(this.#userSettings.read()) ? 'remote_apply' : 'on';
    const settings = `synchronous_standby_names = ${quoted(standbyNames)}\nprimary_conninfo = ${quoted(source)}\nsynchronous_commit = ${commit}\n${isReadOnly ? READ_ONLY_SETTINGS : ''}`;
    const own = this.#userRules.read();
    const rules = [
      '# Written by Barista. Edit pg_hba.conf instead.',
      `local all,replication ${OWN_ROLE} trust`,
      ...(this.isSecure ? ['hostnossl all,replication all all reject'] : []),
      ...(admitsStandbys ? [`host replication ${OWN_ROLE} all scram-sha-256`] : []),
      `host all,replication ${admitsClients ? OWN_ROLE : 'all'} all reject`,
      ...(this.isSecure ? [...hostRules, 'host all,replication all all reject'] : []),
      USER_RULES,
      '',
    ].join('\n');
    const haveRulesChanged = !this.rules.startsWith(rules);
    if (this.#changeRules(rules + own)) this.rulesSavedAt = haveRulesChanged ? null : this.#userRules.savedAt;
    const changes = [haveRulesChanged, this.#change(PINNED_FILE, settings), this.#removePinnedLines()];
    return changes.includes(true);
  }

  /** Rewrites the file only if it has pinned settings, because a rewrite can overwrite a concurrent `alter system`. */
  #removePinnedLines(): boolean {
    const text = this.#read(SYSTEM_FILE);
    return text.search(PINNED_LINE) >= 0 && this.takeSystemSettings(text);
  }

  #changeRules(text: string): boolean {
    try {
      return this.#change(RULES_FILE, text);
    } catch (cause) {
      const message = `the earlier access rules stay in force, because the new ones cannot be written: ${messageOf(cause)}`;
      throw new BaristaError('ERR_STORAGE', message, { cause });
    }
  }

  /** Barista's own files are written again before each start, so only the user's need a flush. */
  #change(name: string, text: string, isFlushed = false): boolean {
    if (this.#read(name) === text) return false;
    this.#workspace.write(join(this.#workspace.data, name), text, isFlushed);
    return true;
  }

  #read(name: string): string {
    const path = join(this.#workspace.data, name);
    return existsSync(path) ? readFileSync(path, 'latin1') : '';
  }
}

/** Returns the number of lines that precede the user's `pg_hba.conf` in the server's access rules. */
export function userRulesOffset(rules: string): number {
  return rules.split('\n').indexOf(USER_RULES) + 1;
}

/** Quotes a value for a configuration file or a connection string. */
export function quoted(value: string): string {
  return `'${value.replaceAll(/['\\]/g, '\\$&')}'`;
}

import { basename, join } from 'node:path';
import { setTimeout as pause } from 'node:timers/promises';
import { messageOf } from '../../../base/errors.js';
import type { Log } from '../../../base/log.js';
import type { AccessSummary } from '../failover/record.js';
import { auditRules, type MatchingRule } from './access-audit.js';
import { type AccessRule, selectHostRules } from './access-rules.js';
import { type Configuration, RULES_FILE, userRulesOffset } from './configuration.js';
import { type ControlConfig, ControlConnection } from './control-connection.js';

/** The milliseconds after which a failed review is repeated. */
const RETRY_MS = 250;
/** A review that has failed for this many milliseconds is reported. A promotion, for example, ends one attempt. */
const REPORTED_MS = 1_000;

/** Returns the rules in their order, and their files in Base64. The view names the file from PostgreSQL 16 on. */
const RULES_QUERY = `with rules as (
    select coalesce(to_jsonb(r) ->> 'file_name', current_setting('hba_file')) as file, line_number as line, type,
      database as databases, user_name as users, address, netmask, options,
      auth_method as method, error, row_number() over () as position from pg_hba_file_rules r)
  select (select json_agg(rules order by position) from rules),
    (select json_object_agg(file, encode(pg_read_binary_file(file), 'base64')) from (select distinct file from rules) files)`;

export interface AccessReviewParts {
  readonly address: ControlConfig;
  readonly configuration: Configuration;
  /** The data directory, as the user knows it. */
  readonly data: string;
  readonly hasDirectClients: boolean;
  readonly log: Log;
  /** Puts these rules in force on the TCP port. */
  readonly apply: (hostRules: readonly string[]) => void;
}

/**
 * Asks one run of the server how it reads the user's access rules. It reports errors and loopholes. If the TCP port
 * requires credentials, it also selects the rules that apply there (configuration.ts).
 */
export class AccessReview {
  /** Why the user's rules are not in force; null if they are. */
  problem: string | null = null;
  /** Names the rules that bypass the passwords which other rules require; null if there are none. */
  loophole: string | null = null;
  /** Null until valid rules have been reviewed. */
  summary: AccessSummary | null = null;
  readonly #parts: AccessReviewParts;
  #isDue = false;
  #isRunning = false;
  #isClosed = false;
  /** The ignored rules that were last logged. */
  #ignored = '';

  constructor(parts: AccessReviewParts) {
    this.#parts = parts;
  }

  /** Call it when the server has opened, and after each reload. */
  request(): void {
    this.#isDue = true;
    if (!this.#isRunning) void this.#run();
  }

  close(): void {
    this.#isClosed = true;
  }

  async #run(): Promise<void> {
    this.#isRunning = true;
    const begun = performance.now();
    // The shared connection may be busy with a statement that takes minutes.
    const connection = new ControlConnection(this.#parts.address);
    while (this.#isDue && !this.#isClosed) {
      this.#isDue = false;
      try {
        await this.#review(connection);
      } catch (thrown) {
        this.#isDue = true;
        const closed = this.#withdraw() ? ', so the direct port refuses new clients' : '';
        if (performance.now() > begun + REPORTED_MS)
          this.problem = `cannot check pg_hba.conf${closed}: ${messageOf(thrown)}`;
        await pause(RETRY_MS, undefined, { ref: false });
      }
    }
    connection.close();
    this.#isRunning = false;
  }

  /** The reload may have revoked a rule, so no copy stays in force. Returns true if the port now refuses clients. */
  #withdraw(): boolean {
    const { configuration, apply } = this.#parts;
    if (!configuration.isSecure || this.#isClosed) return false;
    try {
      apply([]);
      return true;
    } catch {
      // The next check of the server fails in the same way, and reports it.
      return false;
    }
  }

  async #review(connection: ControlConnection): Promise<void> {
    const { configuration, apply } = this.#parts;
    const written = configuration.rules;
    const row = await connection.row(RULES_QUERY);
    if (this.#isClosed) return;
    if (configuration.rules !== written) {
      this.#isDue = true;
      return;
    }
    const [all, contents] = row as readonly [readonly MatchingRule[], Readonly<Record<string, string>>];
    const offset = userRulesOffset(written);
    const rules = all.filter(({ file, line }) => basename(file) !== RULES_FILE || line > offset);
    const invalid = rules.find(({ type }) => type === null);
    if (invalid !== undefined) {
      const where = this.#placeOf(invalid, offset);
      this.problem = `${where} is invalid (${invalid.error}), so PostgreSQL keeps its earlier access rules: correct it, and reload`;
      return;
    }
    this.problem = null;
    this.#audit(rules, offset);
    if (!configuration.isSecure) return;
    const files = Object.entries(contents).map(([file, text]) => [bytesOf(file), atob(text)] as const);
    const named = rules.map((rule) => ({ ...rule, file: bytesOf(rule.file) }));
    const { lines, ignored, unclear } = selectHostRules(named, new Map(files));
    apply(lines);
    if (unclear !== null) {
      const where = this.#placeOf(unclear, offset);
      this.problem = `the direct port ignores ${where} and all later rules: write the method in the rule itself, and reload`;
    }
    this.#logIgnored(ignored.map((rule) => this.#placeOf(rule, offset)).join(', '));
  }

  #audit(rules: readonly MatchingRule[], offset: number): void {
    const { configuration, hasDirectClients, log } = this.#parts;
    const { loopholes, ...summary } = auditRules(rules, { isSecure: configuration.isSecure, hasDirectClients });
    this.summary = summary;
    const isReplication = loopholes.every(({ databases }) => databases.join() === 'replication');
    const who = isReplication ? 'replication connections, such as pg_basebackup,' : 'some clients';
    const places = loopholes.map((rule) => this.#placeOf(rule, offset)).join(', ');
    const loophole =
      places === '' ? null : `${who} need no password: change the method to scram-sha-256 in ${places}, and reload`;
    if (loophole !== null && loophole !== this.loophole) log.warn({}, `PostgreSQL: ${loophole}`);
    this.loophole = loophole;
  }

  #logIgnored(places: string): void {
    if (places !== '' && places !== this.#ignored)
      this.#parts.log.info({}, `PostgreSQL: host rules that require no credentials are ignored: ${places}`);
    this.#ignored = places;
  }

  #placeOf({ file, line }: AccessRule, offset: number): string {
    const { data, configuration } = this.#parts;
    if (basename(file) === RULES_FILE) return `line ${line - offset} of ${join(data, 'pg_hba.conf')}`;
    return `line ${line} of ${file.replace(`${configuration.files['data_directory']}/`, () => `${data}/`)}`;
  }
}

/** Returns the bytes of a path in Latin-1, in which configuration files are written. */
function bytesOf(path: string): string {
  return Buffer.from(path).toString('latin1');
}

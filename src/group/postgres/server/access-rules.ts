import { dirname, isAbsolute } from 'node:path';

/*
 * Selects the rules of `pg_hba.conf` that may apply to the direct port of a member with certificates. PostgreSQL's view
 * `pg_hba_file_rules` decides what each rule means. The view omits quotes and some options, so the text of a selected rule
 * is taken from its file. All text is Latin-1, which keeps the bytes of any encoding.
 */

/** The methods that refuse a client, or demand a password, a ticket, a token or a certificate from it. */
export const SAFE_METHODS: readonly string[] = [
  'reject',
  'scram-sha-256',
  'md5',
  'password',
  'cert',
  'gss',
  'sspi',
  'ldap',
  'radius',
  'pam',
  'bsd',
  'oauth',
];

/** A comment, or a word in which quotes protect blanks, commas and `#`. */
const TOKEN = /#.*|(?:[^ \t\r,#"]|"[^"]*"?)+/gs;

/** A row of `pg_hba_file_rules`. */
export interface AccessRule {
  readonly file: string;
  /** The line on which the rule starts, from 1. */
  readonly line: number;
  /** Both are null if PostgreSQL cannot parse the rule. */
  readonly type: string | null;
  readonly method: string | null;
  readonly error: string | null;
}

export interface HostRules {
  /** The selected rules in their order, each as one line that means the same in a file of any folder. */
  readonly lines: readonly string[];
  /** The rules that would admit a client without credentials. */
  readonly ignored: readonly AccessRule[];
  /** The first rule whose text does not name its method; null if there is none. It may be a `reject`, so no later rule is selected. */
  readonly unclear: AccessRule | null;
}

/** `files` has the text of each file that the rules name. */
export function selectHostRules(rules: readonly AccessRule[], files: ReadonlyMap<string, string>): HostRules {
  const records = new Map([...files].map(([file, text]) => [file, recordsOf(text)]));
  const lines: string[] = [];
  const ignored: AccessRule[] = [];
  for (const rule of rules) {
    if (rule.type === 'local') continue;
    if (!SAFE_METHODS.includes(rule.method ?? '')) {
      ignored.push(rule);
      continue;
    }
    const record = records.get(rule.file)?.get(rule.line) ?? '';
    // The file may have changed since PostgreSQL read it. A method in a file named with `@` may change at any time.
    if (methodOf(record) !== rule.method || record.includes('\0')) return { lines, ignored, unclear: rule };
    // The blank keeps a final backslash from continuing the line.
    lines.push(`${record.replaceAll(TOKEN, (token) => relocated(token, dirname(rule.file)))} `);
  }
  return { lines, ignored, unclear: null };
}

/** True if the file has rules, and each names the method `trust`. */
export function trustsEveryRule(text: string): boolean {
  const rules = [...recordsOf(text).values()].map(wordsOf).filter((words) => words.length > 0);
  return rules.length > 0 && rules.every((words) => words.length > 3 && words.at(-1) === 'trust');
}

/** Returns the files that the rules name with `@`. */
export function filesNamedIn(text: string): readonly string[] {
  const words = [...recordsOf(text).values()].flatMap(wordsOf);
  return words.filter((word) => word.startsWith('@')).map((word) => word.slice(1));
}

/** Joins the lines that a backslash continues. Returns each record by the number of its first line. */
function recordsOf(text: string): ReadonlyMap<number, string> {
  const records = new Map<number, string>();
  let first = 1;
  for (const [at, raw] of text.split('\n').entries()) {
    const line = raw.replace(/\r+$/, '');
    const isContinued = line.endsWith('\\');
    records.set(first, (records.get(first) ?? '') + (isContinued ? line.slice(0, -1) : line));
    if (!isContinued) first = at + 2;
  }
  return records;
}

function wordsOf(record: string): readonly string[] {
  const tokens = record.match(TOKEN) ?? [];
  return tokens.filter((token) => !token.startsWith('#')).map(unquoted);
}

/** The last word before the options, which may be in files. */
function methodOf(record: string): string | undefined {
  return wordsOf(record).findLast((word) => !word.includes('=') && !word.startsWith('@'));
}

/** PostgreSQL resolves `@name` in the folder of the file that has the rule. */
function relocated(token: string, folder: string): string {
  const name = unquoted(token.slice(1));
  if (!token.startsWith('@') || name === '' || isAbsolute(name)) return token;
  return `@"${`${folder}/${name}`.replaceAll('"', '""')}"`;
}

/** Within quotes, two quotes stand for one. */
function unquoted(token: string): string {
  return token.replaceAll(/"((?:[^"]|"")*)"?/g, (_, text: string) => text.replaceAll('""', '"'));
}

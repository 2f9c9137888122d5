import { parseAddress } from '../../base/address.js';
import { messageOf } from '../../base/errors.js';
import { splitSql } from '../../group/machine/split-sql.js';
import { CommandError, ResqliteClient, UnreachableError } from './client.js';
import { FlagError, type Flags, readFlags, USAGE } from './flags.js';
import { GrpcError } from './grpc.js';

/* ReSqlite's shell. Existing programs depend on its exact output. */

/** The number of statements per progress line. They are sent together. */
const STATEMENTS = 1_000;
/** The maximum length of a batch of statements, in characters. */
const TEXT_MAX = 1024 * 1024;

export interface ShellStreams {
  /** Prints the prompt, and resolves to the next line; null at the end of the input. */
  readonly ask: (prompt: string) => Promise<string | null>;
  /** Resolves when the text is written. */
  readonly out: (text: string) => Promise<void>;
  readonly error: (text: string) => void;
  /** Reads a file as text. */
  readonly read: (path: string) => Promise<string>;
}

/** The statements that the shell rejects, matched in upper case. The messages keep the original's spelling. */
const REFUSALS: readonly (readonly [RegExp, string])[] = [
  [/^\.[^;]/, 'sqlite3 .* syntax not supported.'],
  [/RANDOM\(\)/, 'random() or other non-determinstic commands not supported.'],
  [/\('NOW'|'NOW'\)/, 'now or other non-determinstic commands not supported.'],
  [/(?:BEGIN|COMMIT|END|ROLLBACK) TRANSACTION/, 'transactions not supported.'],
];
/** Matches statements that may return rows. */
const READS = /^(?:select|values|with|explain|pragma)\b|\breturning\b/i;

/** Runs the shell with these arguments. Returns the exit status. */
export async function runShell(words: readonly string[], streams: ShellStreams): Promise<number> {
  const { error } = streams;
  let flags: Flags;
  try {
    flags = readFlags(words);
  } catch (thrown) {
    if (!(thrown instanceof FlagError)) throw thrown;
    error(`${thrown.message}\n${USAGE}`);
    return 2;
  }
  for (const name of flags.repeated) error(`-${name} was given more than once; only the last value applies.\n`);
  if (flags.ignored.length > 0) {
    error(`ignored, since flags end at the first word that is none: ${flags.ignored.join(' ')}\n${USAGE}`);
  }
  if (flags.isHelp) {
    error(USAGE);
    return 0;
  }
  // In Go, an address without a host means localhost.
  const server = parseAddress(flags.server.replace(/^:/, 'localhost:'));
  if (server === null || server.port > 65_535) {
    error(`-server is ${flags.server}, not HOST:PORT\n`);
    return 2;
  }
  const client = new ResqliteClient(server);
  const shell = new Shell(client, streams);
  try {
    let status = 0;
    if (flags.batch !== '') {
      let text: string;
      try {
        text = await streams.read(flags.batch);
      } catch (thrown) {
        error(`${now()} ${messageOf(thrown)}\n`);
        return 1;
      }
      status = await shell.batch(text);
      if (!flags.interactive) return status;
    }
    await shell.prompt();
    return status;
  } finally {
    client.close();
  }
}

class Shell {
  readonly #client: ResqliteClient;
  readonly #streams: ShellStreams;

  constructor(client: ResqliteClient, streams: ShellStreams) {
    this.#client = client;
    this.#streams = streams;
  }

  /** Executes a file up to the first error, printing no rows. Returns the exit status. */
  async batch(text: string): Promise<number> {
    const { out } = this.#streams;
    const error = await this.#process(
      splitSql(text).map((part) => part.text),
      async (statements) => {
        for (const together of gathered(statements)) await this.#send(() => this.#client.run(together));
      },
    );
    await out(`${error ?? 'Success'}\n`);
    return error === null ? 0 : 1;
  }

  async prompt(): Promise<void> {
    const { ask } = this.#streams;
    let text = '';
    for (;;) {
      const line = await ask(text === '' ? 'resqlite> ' : '     ...> ');
      if (line === null) {
        // The last statement is incomplete, but earlier ones may be complete.
        if (text !== '') await this.#enter(splitSql(text).flatMap((part) => (part.isComplete ? part.text : [])));
        return;
      }
      text = text === '' ? line : `${text}\n${line}`;
      const isTerminated = /;\s*$/.test(line) && splitSql(text).at(-1)?.isComplete !== false;
      if (!isTerminated && text.trim() !== '') continue;
      if (isTerminated) await this.#enter(splitSql(text).map((part) => part.text));
      text = '';
    }
  }

  /** Executes the statements of a line, and prints their rows. */
  async #enter(statements: readonly string[]): Promise<void> {
    const { out } = this.#streams;
    const refusal = refusalOf(statements);
    if (refusal !== null) return out(`${refusal}\nHave num SQL commands to process: 0\n`);
    let rows = '';
    const error = await this.#process(statements, async (some) => {
      for (const statement of some) {
        if (READS.test(statement)) rows += await this.#send(() => this.#client.read(statement));
        else await this.#send(() => this.#client.run(statement));
      }
    });
    await out(error === null ? rows : `${error}\n`);
  }

  /** Prints the progress of the statements. Returns the text of the first error; null if there is none. */
  async #process(
    statements: readonly string[],
    work: (some: readonly string[]) => Promise<void>,
  ): Promise<string | null> {
    const { out } = this.#streams;
    await out(`Have num SQL commands to process: ${statements.length}\n`);
    for (let at = 0; at < statements.length; at += STATEMENTS) {
      await out(`Processing command ${at + 1} of ${statements.length}\n`);
      try {
        await work(statements.slice(at, at + STATEMENTS));
      } catch (thrown) {
        if (thrown instanceof CommandError) return thrown.message;
        if (thrown instanceof GrpcError) return `rpc error: code = ${thrown.code} desc = ${thrown.message}`;
        throw thrown;
      }
    }
    return null;
  }

  /** Retries once if the server is unreachable. A command that was sent is never repeated. */
  async #send<T>(call: () => Promise<T>): Promise<T> {
    try {
      return await call();
    } catch (thrown) {
      if (!(thrown instanceof UnreachableError)) throw thrown;
      await this.#streams.out('Trying again\n');
      return call();
    }
  }
}

function refusalOf(statements: readonly string[]): string | null {
  for (const statement of statements) {
    const capitals = statement.toUpperCase();
    const refusal = REFUSALS.find(([pattern]) => pattern.test(capitals));
    if (refusal !== undefined) return refusal[1];
  }
  return null;
}

/** Joins statements into batches. */
function* gathered(statements: readonly string[]): Generator<string> {
  let text = '';
  for (const statement of statements) {
    if (text !== '' && text.length + statement.length > TEXT_MAX) {
      yield text;
      text = '';
    }
    text += `${statement}\n`;
  }
  if (text !== '') yield text;
}

/** The time as Go's log prints it. */
function now(): string {
  const two = (number: number): string => `${number}`.padStart(2, '0');
  const time = new Date();
  const day = [time.getFullYear(), two(time.getMonth() + 1), two(time.getDate())].join('/');
  return `${day} ${[time.getHours(), time.getMinutes(), time.getSeconds()].map(two).join(':')}`;
}

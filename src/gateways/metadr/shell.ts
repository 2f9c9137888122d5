import { getSystemErrorMap } from 'node:util';
import { parseAddress } from '../../base/address.js';
import { messageOf } from '../../base/errors.js';
import type { Call, ErrorName, Result } from './calls.js';
import { MetadrClient, RefusedError } from './client.js';

/*
 * metaDR's shell. Existing scripts depend on its exact output. Text is Latin-1 throughout, which preserves every byte
 * of a line or value.
 */

/** The longest line, in bytes: longer than the largest value. */
const LINE_BYTES_MAX = 2 * 1024 * 1024;
/** A line is split into at most this many parts; the last one holds the rest. */
const PARTS_MAX = 5;

export interface ShellStreams {
  /** The lines to execute if there is no script. */
  readonly input: AsyncIterable<Uint8Array>;
  readonly read: (path: string) => AsyncIterable<Uint8Array>;
  /** Resolves when the text is written. */
  readonly out: (bytes: Buffer) => Promise<void>;
  readonly error: (text: string) => void;
}

const ERRORS: Readonly<Record<ErrorName, string | null>> = {
  NONE: null,
  KEY_ALREADY_PRESENT: 'KEY ALREADY EXISTS',
  KEY_NOT_PRESENT: 'KEY NOT FOUND',
  KEY_HAS_NO_PARENT: 'NO PARENT',
  KEY_HAS_CHILDREN: 'HAS CHILDREN',
  KEY_MALFORMED: 'MALFORMED KEY',
  REPLICA_NOT_PRIMARY: 'NOT_PRIMARY_REPLICA',
  QUORUM_NOT_REACHED: 'FAILED_TO_REACH_QUORUM',
  STATUS_NOT_NORMAL: 'REPLICA_STATUS_NOT_NORMAL',
};

const HELP = [
  ['create', 'Create a node'],
  ['echo', 'Echo arguments'],
  ['exit', 'Exit shell'],
  ['get', 'Get a node'],
  ['help', 'Display the list of commands'],
  ['remove', 'Remove a node'],
  ['set', 'Set a node'],
].map(([name = '', meaning]) => `${name.padEnd(11)}${meaning}`);

/** Runs the shell with the arguments `HOST:PORT [SCRIPT]`. Returns the exit status. */
export async function runShell(words: readonly string[], { input, read, out, error }: ShellStreams): Promise<number> {
  const print = (text: string): Promise<void> => out(Buffer.from(text, 'latin1'));
  const [server, script] = words;
  if (server === undefined || words.length > 2) {
    await print('Usage: shell HOST [SCRIPT]\n');
    return 1;
  }
  const failed = async (why: string): Promise<number> => {
    await out(Buffer.from(`Connection failed!\nException: ${why}\n`));
    return 1;
  };
  const address = parseAddress(server);
  if (address === null || address.port > 65_535) {
    error(`Endpoint, ${server} should be provided in hostIp:portNum format\n`);
    return failed(server);
  }
  let client: MetadrClient;
  try {
    client = await MetadrClient.connect(address);
  } catch (thrown) {
    return failed(`connect: ${reasonOf(thrown)}`);
  }
  try {
    const shell = new Shell(client, print);
    if (script === undefined) await shell.prompt(input);
    else await shell.run(named(script, read(script)));
    return 0;
  } catch (thrown) {
    await out(Buffer.from(`${reasonOf(thrown)}\n`));
    return 1;
  } finally {
    client.close();
  }
}

class Shell {
  readonly #client: MetadrClient;
  readonly #print: (text: string) => Promise<void>;

  constructor(client: MetadrClient, print: (text: string) => Promise<void>) {
    this.#client = client;
    this.#print = print;
  }

  async prompt(input: AsyncIterable<Uint8Array>): Promise<void> {
    await this.#print('Client Shell\n> ');
    for await (const { text, isEnded } of linesOf(input)) {
      // After an unterminated last line, metaDR prints no further prompt.
      if (!(await this.#take(text)) || !isEnded) return;
      await this.#print('> ');
    }
  }

  async run(script: AsyncIterable<Uint8Array>): Promise<void> {
    for await (const { text } of linesOf(script)) if (!(await this.#take(text))) return;
  }

  /** Executes a line. Returns false to exit the shell. */
  async #take(line: string): Promise<boolean> {
    const parts = partsOf(line);
    if (parts[0] === 'exit') return false;
    const text = (await this.#outputOf(parts)).map((one) => `${one}\n`).join('');
    if (text !== '') await this.#print(text);
    return true;
  }

  async #outputOf([name = '', ...words]: readonly string[]): Promise<readonly string[]> {
    switch (name) {
      case '':
      case '#':
        return [];
      case 'help':
        return HELP;
      case 'echo':
        return [words.map((word) => `${word} `).join('')];
      case 'create':
      case 'set': {
        const [key, value] = words;
        if (key === undefined || value === undefined || words.length > 2) return [`Usage: ${name} PATH VALUE`];
        return this.#call({ name, key: Buffer.from(key, 'latin1'), value: Buffer.from(value, 'latin1') });
      }
      case 'get':
      case 'list':
      case 'remove': {
        const [key] = words;
        if (key === undefined || words.length > 1) return [`Usage: ${name} PATH`];
        return this.#call({ name, key: Buffer.from(key, 'latin1') });
      }
      default:
        return [`Unknown command '${name}'`];
    }
  }

  async #call(call: Call): Promise<readonly string[]> {
    try {
      return linesFor(call, await this.#client.call(call));
    } catch (thrown) {
      if (thrown instanceof RefusedError) return [thrown.message];
      throw thrown;
    }
  }
}

function linesFor({ name }: Call, result: Result): readonly string[] {
  const text = (bytes: Uint8Array): string => Buffer.from(bytes).toString('latin1');
  if (result.kind === 'value') return [text(result.value)];
  if (result.kind === 'names') return result.names.map(text);
  const error = ERRORS[result.error];
  if (error !== null) return [error];
  if (name === 'create') return ['CREATED'];
  return name === 'remove' ? ['REMOVED'] : [];
}

/** Splits a line at single spaces. */
function partsOf(line: string): readonly string[] {
  const parts = line.split(' ');
  return parts.length <= PARTS_MAX ? parts : [...parts.slice(0, PARTS_MAX - 1), parts.slice(PARTS_MAX - 1).join(' ')];
}

/** Yields the chunks of a script. If it cannot be read, the error names it. */
async function* named(path: string, chunks: AsyncIterable<Uint8Array>): AsyncGenerator<Uint8Array> {
  try {
    yield* chunks;
  } catch (thrown) {
    throw new Error(`${path}: ${reasonOf(thrown)}`);
  }
}

interface Line {
  readonly text: string;
  /** False for an unterminated last line. */
  readonly isEnded: boolean;
}

/** Yields the lines. If the first line ends with CRLF, all are assumed to. Otherwise a carriage return is data. */
async function* linesOf(input: AsyncIterable<Uint8Array>): AsyncGenerator<Line> {
  let text = '';
  let isOfWindows: boolean | null = null;
  for await (const chunk of input) {
    const lines = (text + Buffer.from(chunk).toString('latin1')).split('\n');
    text = lines.pop() ?? '';
    for (const line of lines) {
      isOfWindows ??= line.endsWith('\r');
      yield { text: isOfWindows ? line.replace(/\r$/, '') : line, isEnded: true };
    }
    if (text.length > LINE_BYTES_MAX) throw new Error(`A line is longer than ${LINE_BYTES_MAX} bytes`);
  }
  if (text !== '') yield { text, isEnded: false };
}

/** Formats an error like strerror: `Connection refused`. */
function reasonOf(cause: unknown): string {
  const known = cause instanceof Error && 'errno' in cause ? getSystemErrorMap().get(Number(cause.errno)) : undefined;
  if (known === undefined) return messageOf(cause);
  const [, said] = known;
  return `${said.charAt(0).toUpperCase()}${said.slice(1)}`;
}

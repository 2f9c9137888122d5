/* The flags of ReSqlite's shell, in Go syntax: one or two dashes, `-name=VALUE` or `-name VALUE`. */

export interface Flags {
  readonly server: string;
  /** A file of statements to execute; empty if none. */
  readonly batch: string;
  /** True to show the prompt after executing the file. */
  readonly interactive: boolean;
  readonly isHelp: boolean;
  /** The first non-flag argument and all that follow. Go programs ignore them. */
  readonly ignored: readonly string[];
  /** The flags that were given more than once. The last value applies. */
  readonly repeated: readonly string[];
}

/** Thrown for an unknown or invalid flag. */
export class FlagError extends Error {}

export const USAGE = `Usage: barista resqlite [-server=HOST:PORT] [-batch=FILE] [-interactive=true]
`;

const YES = ['1', 't', 'T', 'true', 'TRUE', 'True'];
const NO = ['0', 'f', 'F', 'false', 'FALSE', 'False'];

/** Parses flags up to the first non-flag argument. */
export function readFlags(words: readonly string[]): Flags {
  const flags = { server: 'localhost:50051', batch: '', interactive: false, isHelp: false };
  const rest = [...words];
  const [given, repeated] = [new Set<string>(), new Set<string>()];
  while (/^--?[^-]/.test(rest[0] ?? '')) {
    const word = rest.shift() ?? '';
    const [, name = '', value = null] = /^--?([^=]*)(?:=(.*))?$/s.exec(word) ?? [];
    (given.has(name) ? repeated : given).add(name);
    if (name === 'interactive') {
      if (![...YES, ...NO, null].includes(value)) {
        throw new FlagError(`invalid boolean value ${JSON.stringify(value)} for -interactive: parse error`);
      }
      flags.interactive = value === null || YES.includes(value);
      continue;
    }
    if (name === 'help') {
      flags.isHelp = true;
      continue;
    }
    if (name !== 'server' && name !== 'batch') throw new FlagError(`flag provided but not defined: -${name}`);
    const text = value ?? rest.shift();
    if (text === undefined) throw new FlagError(`flag needs an argument: -${name}`);
    flags[name] = text;
  }
  return { ...flags, ignored: rest, repeated: [...repeated] };
}

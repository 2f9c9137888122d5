import { BaristaError } from '../../base/errors.js';

/** The syntax of a value in a script: writes it as words, and parses it back. */
export interface Form<T> {
  /** The words, for help: `CLIENT KEY`. */
  readonly usage: string;
  write(value: T): readonly string[];
  /** Takes the words of a value from the front. Throws if they are invalid. */
  read(words: WordReader): T;
}

/** Makes a syntax error. The message says how to write the words, so the advice only says where to read more. */
export function syntaxError(message: string): BaristaError {
  return new BaristaError('ERR_SYNTAX', message, {
    advice: '`barista help simulations` lists all settings and actions of a simulation.',
  });
}

/** The words of one line, from left to right. */
export class WordReader {
  readonly #words: readonly string[];
  #at = 0;

  constructor(words: readonly string[]) {
    this.#words = words;
  }

  get isAtEnd(): boolean {
    return this.#at === this.#words.length;
  }

  take(usage: string): string {
    const word = this.#words[this.#at++];
    if (word === undefined) throw syntaxError(`${usage} is missing`);
    return word;
  }

  /** Throws if any words are left. */
  end(): void {
    const word = this.#words[this.#at];
    if (word !== undefined) throw syntaxError(`unexpected extra word ${JSON.stringify(word)}`);
  }
}

/** The form of a single word. `parse` returns undefined if the word is not `what`. */
export function word<T>(
  usage: string,
  what: string,
  parse: (text: string) => T | undefined,
  print: (value: T) => string = String,
): Form<T> {
  return {
    usage,
    write: (value) => [print(value)],
    read(words) {
      const text = words.take(usage);
      const value = parse(text);
      if (value !== undefined) return value;
      throw syntaxError(`${JSON.stringify(text)} is not ${what}`);
    },
  };
}

/** The form of a word that `check` accepts. */
export function text(usage: string, check: (text: string) => BaristaError | null): Form<string> {
  return word(usage, 'a word', (value) => {
    const wrong = check(value);
    if (wrong !== null) throw wrong;
    return value;
  });
}

export function whole(usage: string, min: number, max: number = Number.MAX_SAFE_INTEGER): Form<number> {
  const what = `a whole number from ${min}${max === Number.MAX_SAFE_INTEGER ? '' : ` to ${max}`}`;
  return word(usage, what, (written) => {
    const number = /^-?\d{1,16}$/.test(written) ? Number(written) : Number.NaN;
    return number >= min && number <= max ? number : undefined;
  });
}

/** The form of a chance from 0 to 1. */
export function chance(usage: string): Form<number> {
  return word(usage, 'a chance from 0 to 1', (written) => {
    const number = /^\d+(\.\d+)?(e-\d+)?$/.test(written) ? Number(written) : Number.NaN;
    return number <= 1 ? number : undefined;
  });
}

export function choice<const T extends string>(...choices: readonly T[]): Form<T> {
  const usage = choices.join('|');
  return word(usage, choices.join(' or '), (written) => choices.find((known) => known === written));
}

/** The form of a boolean, as one of two words. */
export function flag(yes: string, no: string): Form<boolean> {
  const form = choice(yes, no);
  return {
    usage: form.usage,
    write: (value) => [value ? yes : no],
    read: (words) => form.read(words) === yes,
  };
}

/** The form of a set of known words with commas between, or `none`. The word `all` stands for all of them. */
export function subset<const T extends string>(usage: string, choices: readonly T[], all: string): Form<readonly T[]> {
  const what = `"none", "${all}", or a comma-separated list of ${choices.join(', ')}`;
  const parse = (written: string): readonly T[] | undefined => {
    if (written === 'none') return [];
    const names = [
      ...new Set(written.split(',').flatMap((name): readonly string[] => (name === all ? choices : [name]))),
    ];
    const chosen = names.map((name) => choices.find((known) => known === name)).filter((known) => known !== undefined);
    return chosen.length === names.length ? chosen : undefined;
  };
  return word(usage, what, parse, (chosen) => (chosen.length === 0 ? 'none' : chosen.join(',')));
}

/** The given form with a word for null. */
export function orNull<T>(form: Form<T>, otherwise: string): Form<T | null> {
  return orWord(form, otherwise, null);
}

/** A value of the form, or a word that stands for the value `other`. */
export function orWord<T, const Other>(form: Form<T>, word: string, other: Other): Form<T | Other> {
  return {
    usage: `${form.usage}|${word}`,
    write: (value) => (value === other ? [word] : form.write(value as T)),
    read(words) {
      const written = words.take(form.usage);
      return written === word ? other : form.read(new WordReader([written]));
    },
  };
}

export function pair<A, B>(first: Form<A>, second: Form<B>): Form<readonly [A, B]> {
  return {
    usage: `${first.usage} ${second.usage}`,
    write: ([a, b]) => [...first.write(a), ...second.write(b)],
    read: (words) => [first.read(words), second.read(words)],
  };
}

/** The type of the values that a form reads. */
type ValueOf<F> = F extends Form<infer T> ? T : never;

/** The forms of the fields of an object, in the order in which they are written. */
type Fields = Readonly<Record<string, Form<unknown>>>;
/** For each kind of a union, the fields of that member. */
type Kinds = Readonly<Record<string, Fields>>;

export type RecordOf<F extends Fields> = { readonly [N in keyof F]: ValueOf<F[N]> };
export type UnionOf<K extends Kinds> = {
  [Kind in keyof K]: { readonly [N in keyof K[Kind] | 'kind']: N extends 'kind' ? Kind : ValueOf<K[Kind][N]> };
}[keyof K];

/** The form of an object: its fields one after another. */
export function record<F extends Fields>(table: F): Form<RecordOf<F>> {
  const fields = Object.entries(table);
  return {
    usage: fields.map(([, form]) => form.usage).join(' '),
    write: (value) => fields.flatMap(([name, form]) => form.write(value[name])),
    read: (words) => Object.fromEntries(fields.map(([name, form]) => [name, form.read(words)])) as RecordOf<F>,
  };
}

/** The form of a union: the kind, then the fields of that kind. */
export function union<K extends Kinds>(what: string, table: K): Form<UnionOf<K>> & Usages {
  const forms = new Map(Object.entries(table).map(([kind, fields]) => [kind, record(fields)] as const));
  return {
    usage: what,
    usages: [...forms].map(([kind, form]) => usageOf(kind, form)),
    write(value) {
      const { kind, ...fields } = value as { readonly kind: string };
      return [kind, ...(forms.get(kind)?.write(fields) ?? [])];
    },
    read(words) {
      const kind = words.take(what);
      const form = forms.get(kind);
      if (form !== undefined) return { kind, ...named(usageOf(kind, form), () => form.read(words)) } as UnionOf<K>;
      const known = [...forms.keys()].join(', ');
      throw syntaxError(`unknown ${what} ${JSON.stringify(kind)}; choose from ${known}`);
    },
  };
}

export interface Usages {
  /** A line for each kind: `get CLIENT KEY`. */
  readonly usages: readonly string[];
}

/** Calls `read`, and puts the usage before the message of a syntax error. */
export function named<T>(usage: string, read: () => T): T {
  try {
    return read();
  } catch (thrown) {
    if (!(thrown instanceof BaristaError) || thrown.code !== 'ERR_SYNTAX') throw thrown;
    throw syntaxError(`${usage}: ${thrown.message}`);
  }
}

function usageOf(kind: string, form: Form<object>): string {
  return `${kind} ${form.usage}`.trimEnd();
}

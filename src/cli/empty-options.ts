import { type Command, InvalidArgumentError } from 'commander';
import { commandsOf } from './subcommands.js';

/*
 * An unset variable leaves an empty value. Taken for an absent option, it would turn off TLS, a signature's check or a
 * backup's encryption. Taken for a path, it would be the working directory.
 */

/** The options that name a file, a directory or a signer. An empty `--config` overrides BARISTA_CONFIG. */
const NEEDS_VALUE = /^--(?!config )(?:signed-by |.* <(?:file|dir)>$)/i;

/** The settings that protect a server. Other empty variables count as unset. */
export const PROTECTING = /^(?:tls-|join$|web-(?:tls|jwt|validate)|postgres-tls|metrics-token|hub-ca$)/;

/** Makes all commands refuse such values. Call it after their options were added. */
export function refuseEmptyValues(program: Command): void {
  for (const option of commandsOf(program).flatMap(({ options }) => options)) {
    if (!NEEDS_VALUE.test(option.flags.replace(/^-\w, /, ''))) continue;
    const parse = option.parseArg ?? ((text: string): unknown => text);
    option.argParser((text: string, before: unknown) => parse(notEmpty(text), before));
  }
}

export function notEmpty(text: string): string {
  if (text === '') throw new InvalidArgumentError('It is empty, as if a variable were unset.');
  return text;
}

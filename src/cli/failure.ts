import { toBaristaError } from '../base/errors.js';
import { fileError } from '../base/file-error.js';
import { printable } from '../base/printable.js';
import { printableLines } from './printable-lines.js';

/** The exit status of a process that SIGPIPE terminated. */
export const PIPE_CLOSED_STATUS = 141;

/** Exits when standard output fails: silently for a broken pipe, otherwise with the reason. */
export function exitWhenOutputFails(): void {
  process.stdout.once('error', (error) => {
    if ('code' in error && error.code === 'EPIPE') process.exit(PIPE_CLOSED_STATUS);
    process.stderr.write(describeFailure('barista: ', fileError('ERR_OUTPUT', error, 'write to', 'standard output')));
    process.exit(1);
  });
}

/** A failure to report: a BaristaError, or an outcome that replicas do not treat as an error. */
interface Failure {
  readonly code: string;
  readonly message: string;
  readonly advice: string;
}

/** Formats a failure: the location, code and message, with the advice on the next line. */
export function describeFailure(where: string, { code, message, advice }: Failure): string {
  return `${printable(where)}${code}: ${printable(message)}\n  ${printableLines(advice)}\n`;
}

/** Formats an exception that nothing expected, with its stack. */
export function describeCrash(thrown: unknown): string {
  const stack = thrown instanceof Error ? `${thrown.stack ?? ''}\n` : '';
  return describeFailure('barista: ', toBaristaError(thrown)) + stack;
}

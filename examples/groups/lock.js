import { Lock } from 'barista/client';

/** Prints a document while no other program prints. Waits at most a minute for the printer. */
export function print(group, printer, document) {
  const lock = new Lock(group, '/locks/printer');
  // The printer rejects a token lower than the last one, so a suspended former holder cannot disturb the next holder.
  return lock.run(({ token, signal }) => printer.print(document, { token, signal }), { timeoutMs: 60_000 });
}

import { Lock } from 'barista/client';

/** Prints a document while no other program prints. Waits at most a minute for the printer. */
export function print(group, printer, document) {
  const lock = new Lock(group, '/locks/printer');
  // The printer rejects a lower token than its last, so a program that was suspended cannot disturb the next holder.
  return lock.run(({ token, signal }) => printer.print(document, { token, signal }), { timeoutMs: 60_000 });
}

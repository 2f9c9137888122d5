import { createInterface } from 'node:readline';

/** Asks a question on standard error. Anything but yes on standard input means no, as does its end. */
export async function confirm(question: string): Promise<boolean> {
  process.stderr.write(`${question} [y/N] `);
  const lines = createInterface({ input: process.stdin });
  const { value: answer = '' } = await lines[Symbol.asyncIterator]().next();
  lines.close();
  return /^y(?:es)?$/i.test(answer.trim());
}

import { BaristaError } from '../../base/errors.js';

const ALLOWED: readonly unknown[] = ['current', 'leader', 'here'];

/** Throws unless an option says how new the answer to a read must be. */
export function checkNewness(option: string, value: unknown): void {
  if (ALLOWED.includes(value)) return;
  const allowed = '"current", "leader" and "here" are allowed';
  throw new BaristaError('ERR_OPTION', `${option} is ${JSON.stringify(value)}, where ${allowed}`);
}

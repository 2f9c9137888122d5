import { BaristaError } from '../../base/errors.js';

const ALLOWED: readonly unknown[] = ['current', 'leader', 'here'];

/** Throws ERR_OPTION unless `value` is a read consistency level. */
export function checkConsistency(option: string, value: unknown): void {
  if (ALLOWED.includes(value)) return;
  const allowed = '"current", "leader" or "here"';
  throw new BaristaError('ERR_OPTION', `${option} must be ${allowed}, not ${JSON.stringify(value)}`);
}

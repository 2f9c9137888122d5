import { VersionVector } from '../../../../src/kv/core/model/version-vector.js';

/**
 * Returns a plain value, such as a message, as text, so that equal texts mean equal values. Vectors are sorted, since
 * their order has no meaning.
 */
export function canonical(value: unknown): string {
  if (typeof value !== 'object' || value === null)
    return typeof value === 'string' ? JSON.stringify(value) : `${value}`;
  if (value instanceof VersionVector) return `<${value}>`;
  if (value instanceof Uint8Array) return `[${value}]`;
  if (Array.isArray(value)) return `[${value.map(canonical)}]`;
  let text = '';
  for (const name of Object.keys(value).sort()) text += `${name}:${canonical(value[name as keyof typeof value])},`;
  return `{${text}}`;
}

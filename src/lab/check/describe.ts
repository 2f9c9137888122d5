import { nameStamp, type Operation, type ReadStep, type StampedWrite } from './operation.js';

const QUOTED_MAX = 60;

export function describeOperation(operation: Operation): string {
  const { client, clientTime, stampedWrites } = operation;
  const what = `the ${describeChange(operation)}`;
  const where = stampedWrites.length === 0 ? '' : `, stamped ${stampedWrites.map(nameStamp).join(' and ')}`;
  return `${what} (${client.id}:${clientTime}${where})`;
}

export function describeChange({ key, value, change }: Pick<Operation, 'key' | 'value' | 'change'>): string {
  if (change !== null) return `${change} of ${key} by ${quoted(value)}`;
  return value === null ? `delete of ${key}` : `put of ${key} = ${quoted(value)}`;
}

export function describeWrite(stamped: StampedWrite): string {
  if (stamped.operation !== null) return `${describeOperation(stamped.operation)} at ${nameStamp(stamped)}`;
  return `${stamped.key} = ${quoted(stamped.value)}, stamped ${nameStamp(stamped)}`;
}

export function describeRead({ client, key, begin, end, replica, found, value }: ReadStep): string {
  const what = found === null ? 'nothing' : `${quoted(value)} of ${nameStamp(found)}`;
  return `the read of ${key} by ${client.id}, ${begin} to ${end ?? '?'} ms, at ${replica ?? '?'}, which returned ${what}`;
}

/** Formats a value for a message; null: deleted. */
export function quoted(value: string | null): string {
  if (value === null) return 'deleted';
  return JSON.stringify(value.length > QUOTED_MAX ? `${value.slice(0, QUOTED_MAX)}…` : value);
}

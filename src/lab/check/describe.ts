import { namePlace, type Operation, type Place, type ReadStep } from './operation.js';

const QUOTED_MAX = 60;

export function describeOperation(operation: Operation): string {
  const { client, clientTime, places } = operation;
  const what = `the ${describeChange(operation)}`;
  const where = places.length === 0 ? '' : `, stamped ${places.map(namePlace).join(' and ')}`;
  return `${what} (${client.id}:${clientTime}${where})`;
}

export function describeChange({ key, value, change }: Pick<Operation, 'key' | 'value' | 'change'>): string {
  if (change !== null) return `${change} of ${key} by ${quoted(value)}`;
  return value === null ? `delete of ${key}` : `put of ${key} = ${quoted(value)}`;
}

export function describePlace(place: Place): string {
  if (place.operation !== null) return `${describeOperation(place.operation)} at ${namePlace(place)}`;
  return `${place.key} = ${quoted(place.value)}, stamped ${namePlace(place)}`;
}

export function describeRead({ client, key, begin, end, replica, found, value }: ReadStep): string {
  const what = found === null ? 'nothing' : `${quoted(value)} of ${namePlace(found)}`;
  return `the read of ${key} by ${client.id}, ${begin} to ${end ?? '?'} ms, at ${replica ?? '?'}, which returned ${what}`;
}

/** Formats a value for a message; null: deleted. */
export function quoted(value: string | null): string {
  if (value === null) return 'deleted';
  return JSON.stringify(value.length > QUOTED_MAX ? `${value.slice(0, QUOTED_MAX)}…` : value);
}

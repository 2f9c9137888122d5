import type { Parts } from '../../../device/core/device-core.js';
import type { WireOperation } from '../../../device/protocol/messages.js';
import type { DevicePart } from '../../check/device/events.js';
import type { PlannedPart } from './actions.js';

/* The values of a planned write. A put may be padded with spaces, which a history leaves out. */

export interface PlannedWrite {
  readonly name: string;
  readonly parts: readonly PlannedPart[];
  readonly bytes: number;
}

export function operationsOf({ name, parts, bytes }: PlannedWrite): Parts {
  return parts.map(([kind, key, by = 0]) => {
    if (kind === 'put') return [key, { kind, value: name.padEnd(bytes) }];
    if (kind === 'merge') return [key, { kind, value: `{"f${by}":"${name}"}`, procedure: 'json-merge-patch@1' }];
    if (kind === 'setAdd' || kind === 'setRemove') return [key, { kind, member: `m${by}` }];
    return [key, kind === 'append' ? { kind, value: `(${name})` } : kind === 'delete' ? { kind } : { kind, by }];
  });
}

export function recordedPart([key, operation]: readonly [string, WireOperation]): DevicePart {
  if ('member' in operation) return [key, operation.kind, operation.member];
  const value = 'value' in operation ? unpadded(String(operation.value)) : 'by' in operation ? `${operation.by}` : '';
  return [key, operation.kind as DevicePart[1], value];
}

export function unpadded(value: string): string {
  const end = value.indexOf(' ');
  return end < 0 ? value : value.slice(0, end);
}

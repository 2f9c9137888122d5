import { InvalidArgumentError, type Option } from 'commander';
import { THROTTLE_RATE_MAX, THROTTLE_RATE_MIN, type ThrottleOptions } from '../base/flow/link-limit.js';
import type { ReplicaId } from '../base/ids.js';
import type { ThrottleRequest } from '../kv/core/messages/admin.js';
import { id, RepeatedOption } from './option-values.js';

const UNITS: Readonly<Record<string, number>> = { B: 1, kB: 1e3, MB: 1e6, kbit: 125, Mbit: 125_000 };

/** Parses a rate into bytes a second; null for `off`. It needs a unit, since links are sold in bits and measured in bytes. */
export function rate(text: string): number | null {
  if (text === 'off') return null;
  const [, number, unit = ''] = /^(\d+(?:\.\d+)?) ?(B|kB|MB|kbit|Mbit)(?:\/s)?$/.exec(text) ?? [];
  const bytes = Math.round(Number(number) * (UNITS[unit] ?? Number.NaN));
  if (bytes >= THROTTLE_RATE_MIN && bytes <= THROTTLE_RATE_MAX) return bytes;
  throw new InvalidArgumentError(
    'Expected a rate of at least 2kB a second, such as 20kB, 1.5MB, 64kbit or 2Mbit, or off.',
  );
}

function setting(text: string): ThrottleOptions {
  return text === 'paused' ? { paused: true } : { bytesPerSecond: rate(text) };
}

export function throttleOption(): Option {
  const description =
    'limit the link to a replica in each direction, such as office=20kB, or start it as office=paused; may be repeated';
  return new RepeatedOption('--throttle <ID=RATE>', description)
    .argParser((text, before: readonly ThrottleRequest[]): readonly ThrottleRequest[] => {
      const added = text.split(',').map((word) => {
        const at = word.lastIndexOf('=');
        if (at < 0) throw new InvalidArgumentError('Expected ID=RATE, such as office=20kB.');
        return { peer: id(word.slice(0, at).trim()) as ReplicaId, ...setting(word.slice(at + 1).trim()) };
      });
      return [...before, ...added];
    })
    .default([], 'none');
}

export function hubThrottleOption(): Option {
  return new RepeatedOption(
    '--hub-throttle <RATE>',
    'limit the link to the hub in each direction, such as 20kB, or start it as paused',
  )
    .argParser((text, before: readonly ThrottleRequest[]) => [...before, { peer: null, ...setting(text) }])
    .default([], 'none');
}

import { checkId, checkKey } from '../../../base/checks.js';
import type { DevicePart } from '../../check/device/events.js';
import { choice, flag, text, type UnionOf, whole, word } from '../script-forms.js';

/** The keys that devices use in a simulation. The checks of devices judge them, and the other checks do not. */
export const DEVICE_KEYS = 'd/';
/** The most tabs of a simulated device. */
export const TABS_MAX = 3;

/**
 * One operation. A put, an append or a patch carries the name of its write. `by` is the amount of an increment, or numbers
 * the field of a patch or the member of a set.
 */
export type PlannedPart = readonly [kind: DevicePart[1], key: string, by?: number];

export const DEVICE = text('DEVICE', checkId);
const REPLICA = text('REPLICA', checkId);
const TAB = whole('TAB', 1, TABS_MAX);
const NAME = word('NAME', 'a name of letters and digits', (it) => (/^[a-z\d]+$/i.test(it) ? it : undefined));
const BYTES = whole('BYTES', 0, 200_000);
const MS = whole('MS', 0);
const PREFIX = word('PREFIX', `a prefix that begins with ${DEVICE_KEYS}`, (it) => (isKey(it) ? it : undefined));
const PREFIXES = word<readonly string[]>(
  'PREFIXES',
  `"none", or a comma-separated list of prefixes that begin with ${DEVICE_KEYS}`,
  (written) => (written === 'none' ? [] : written.split(',').every(isKey) ? written.split(',') : undefined),
  (prefixes) => prefixes.join(',') || 'none',
);
const PARTS = word<readonly PlannedPart[]>(
  'PARTS',
  `a comma-separated list of put:KEY, delete:KEY, append:KEY, increment:KEY:N, merge:KEY:N, setAdd:KEY:N or setRemove:KEY:N, on distinct keys under ${DEVICE_KEYS}`,
  partsIn,
  (parts) => parts.map((part) => part.join(':')).join(','),
);

export const DEVICE_ACTIONS = {
  deviceWrite: { device: DEVICE, tab: TAB, name: NAME, parts: PARTS, bytes: BYTES },
  directWrite: { replica: REPLICA, name: NAME, parts: PARTS, bytes: BYTES },
  follow: { device: DEVICE, tab: TAB, prefix: PREFIX },
  unfollow: { device: DEVICE, tab: TAB, prefix: PREFIX },
  tab: { device: DEVICE, tab: TAB, how: choice('open', 'lead', 'yield', 'freeze', 'thaw') },
  killTab: { device: DEVICE, tab: TAB, steps: whole('STEPS', 0) },
  deviceLink: { device: DEVICE, isUp: flag('up', 'down') },
  deviceRoam: { device: DEVICE, replica: REPLICA },
  deviceDisk: { device: DEVICE, how: choice('power', 'full', 'slow', 'mend', 'erase', 'backup', 'restore') },
  deviceCopy: { device: DEVICE, from: text('FROM', checkId) },
  deviceClock: { device: DEVICE, skewMs: whole('SKEW_MS', -Number.MAX_SAFE_INTEGER) },
  attachments: { device: DEVICE, cacheBytes: whole('CACHE_BYTES', 0), quotaBytes: whole('QUOTA_BYTES', 0) },
  grant: { device: DEVICE, read: PREFIXES, write: PREFIXES, tokenMs: MS },
};

export type DeviceAction = UnionOf<typeof DEVICE_ACTIONS>;

export function isDeviceAction(action: { readonly kind: string }): action is DeviceAction {
  return Object.hasOwn(DEVICE_ACTIONS, action.kind);
}

function isKey(key: string): boolean {
  return key.startsWith(DEVICE_KEYS) && checkKey(key) === null;
}

function partsIn(written: string): readonly PlannedPart[] | undefined {
  const parts: PlannedPart[] = [];
  for (const part of written.split(',')) {
    const [, kind = '', key = '', by] =
      /^(put|delete|append|increment|merge|setAdd|setRemove):([^:]+)(?::(\d{1,15}))?$/.exec(part) ?? [];
    const isValid = isKey(key) && ['put', 'delete', 'append'].includes(kind) === (by === undefined);
    if (!isValid || parts.some(([, other]) => other === key)) return undefined;
    parts.push(by === undefined ? [kind as PlannedPart[0], key] : [kind as PlannedPart[0], key, Number(by)]);
  }
  return parts;
}

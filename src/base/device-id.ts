import type { ClientId } from './ids.js';

/** The prefix of the keys that store the marks of devices, followed by the device's client ID. */
export const MARK_KEYS = '\u0000barista-mark/';

/** A mark expires this long after the last write of its writer: 400 days. */
export const MARK_TTL_MS = 400 * 86_400_000;

/** The maximum size of a mark with its key. A device's batch may exceed the limits of a batch by its mark. */
export const MARK_BYTES_MAX = 32 * 1024;

/** A device's client time is the write's number, followed by this many values of its tag. */
export const TAGS = 2 ** 16;

export const DEVICE_ID = /^[0-9a-f]{24}$/;

/** A writer's ID begins with this many digits of its device's ID, and continues with its own. */
export const DEVICE_DIGITS = 12;
export const WRITER_DIGITS = 12;

const PREFIX = 'device~';
const SEPARATOR = 0x7e;
const WRITER_AT = PREFIX.length + DEVICE_DIGITS;
const USER_AT = PREFIX.length + 25;

/** The client ID of a device's writer. It includes the user, so no user can write as another's device. */
export function deviceClientOf(device: string, writer: string, user: string): ClientId {
  return `${PREFIX}${device.slice(0, DEVICE_DIGITS)}${writer}~${user}` as ClientId;
}

/** The writer's own digits in the client ID of a device. */
export function writerOfClient(client: ClientId): string {
  return client.slice(WRITER_AT, USER_AT - 1);
}

/** A name that all writers of a device and of its copies share. Any other client has its own. */
export function deviceOfClient(client: ClientId): string {
  return isDeviceClient(client) ? client.slice(0, WRITER_AT) + client.slice(USER_AT - 1) : client;
}

/** The prefix of the marks of all writers of this client's device. */
export function markPrefixOf(client: ClientId): string {
  return MARK_KEYS + client.slice(0, WRITER_AT);
}

export function isDeviceClient(client: string): boolean {
  // Every write passes through here.
  return client.length > USER_AT && client.charCodeAt(USER_AT - 1) === SEPARATOR && client.startsWith(PREFIX);
}

/** The user of a device's client ID; null for any other client. */
export function userOfDevice(client: string): string | null {
  return isDeviceClient(client) ? client.slice(USER_AT) : null;
}

export function markKeyOf(client: ClientId): string {
  return MARK_KEYS + client;
}

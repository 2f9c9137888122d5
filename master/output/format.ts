import { isUtf8 } from 'node:buffer';
import { MARK_KEYS, TAGS, userOfDevice } from '../../src/base/device-id.js';
import type { Origin } from '../../src/base/ids.js';
import { printable, quoted } from '../../src/base/printable.js';
import type { WatchedEvent } from '../../src/group/host/events.js';
import type { Conflict } from '../../src/kv/core/messages/conflict.js';
import type { VersionVector } from '../../src/kv/core/model/version-vector.js';
import { nameStamp, type Write } from '../../src/kv/core/model/write.js';
import { GUARANTEES, type SessionState } from '../../src/kv/core/sessions/session.js';
import type { KvOperation } from '../../src/kv/machine/kv.js';
import { dismissed } from '../../src/kv/machine/kv-conflicts.js';
import type { DeviceProblem, GetResult, LogEntry } from '../cluster/results.js';
import type { NodeResult } from '../cluster/scripted-group.js';

/**
 * Formats the output of scripts: one item per line. These formats are documented and stable, since scripts and tests of
 * users depend on them.
 */

/** Pictures show accept times in a form of their own. */
type FormatTime = (time: number) => string;

/** `key:value`, `key:ERR_KEY`, `key:ERR_DEP`, `key:ERR_NODE` or `key:ERR_CONN`. */
export function formatGet(key: string, result: GetResult | { readonly kind: 'ERR_NODE' }): string {
  return `${printable(key)}:${result.kind === 'found' ? formatValue(result.value) : result.kind}`;
}

/** `path:value`, `path:ERR_KEY`, `path:ERR_NO_MAJORITY` or `path:ERR_CONN`. */
export function formatNode(path: string, result: NodeResult): string {
  return `${printable(path)}:${result.kind === 'found' ? formatValue(result.value) : result.kind}`;
}

/** `version path`. */
export function formatChange({ version, path }: WatchedEvent): string {
  return `${version} ${printable(path)}`;
}

/** Explains why an accepted operation had no effect. */
export function describeNoEffect(key: string, why: string): string {
  return `no effect on ${quoted(key)}: ${printable(why)}`;
}

/** `key:value`. */
export function formatEntry(key: string, value: Uint8Array): string {
  return `${printable(key)}:${formatValue(value)}`;
}

/**
 * `acceptTime@id#incarnation client:clientTime put key:value`, or `... delete key`, `... increment key:number`, and so
 * on.
 */
export function formatWrite(write: Write<KvOperation>, formatTime: FormatTime = String): string {
  const { origin, acceptTime, client, clientTime, key, operation, valueDropped } = write;
  const device = userOfDevice(client);
  const who =
    device === null ? `${printable(client)}:${clientTime}` : `${printable(device)}:${Math.floor(clientTime / TAGS)}`;
  const what = valueDropped === true ? `put ${printable(key)} (its value is gone)` : formatOperation(key, operation);
  return `${formatTime(acceptTime)}@${printable(origin)} ${who} ${what}`;
}

/** As `formatWrite`, after `stable` or `tentative` if the run tracks stability. */
export function formatLogEntry({ write, isStable }: LogEntry, formatTime: FormatTime = String): string {
  return `${isStable === null ? '' : isStable ? 'stable ' : 'tentative '}${formatWrite(write, formatTime)}`;
}

const LOSSES = {
  overwritten: 'overwritten by',
  inapplicable: 'inapplicable after',
  late: 'applied late after',
} as const;

/** `stamp put key:value; overwritten by stamp; concurrent: yes`. */
export function formatConflict({ key, lost, operation, rule, winner, concurrent }: Conflict<KvOperation>): string {
  const why = winner === null ? rule : `${LOSSES[rule]} ${nameStamp(winner.stamp)}`;
  return printable(`${nameStamp(lost.stamp)} ${formatOperation(key, operation)}; ${why}; concurrent: ${concurrent}`);
}

/** The guarantees of a session, and then the vector that each kind of request needs, unless that is empty. */
export function formatSession(
  { guarantees, keyNeeds, otherNeeds, writeNeeds }: SessionState,
  formatTime: FormatTime = String,
): string[] {
  const line = (requests: string, needs: VersionVector): string[] =>
    needs.size === 0 ? [] : [`${requests} need ${formatClock(needs, formatTime).join(' ')}`];
  // With all guarantees a session is causal: its reads need what its writes need.
  const isCausal = guarantees.length === GUARANTEES.length;
  return [
    `guarantees ${guarantees.join(',') || 'none'}`,
    ...keyNeeds
      .toSorted(([a], [b]) => (a < b ? -1 : 1))
      .flatMap(([key, needs]) => line(`reads of ${printable(key)}`, needs)),
    ...(isCausal ? line('reads', writeNeeds) : line('other reads', otherNeeds)),
    ...line('writes', writeNeeds),
  ];
}

/** `kind code put key:value`, with further operations after commas. */
export function formatProblem({ kind, code, parts }: DeviceProblem): string {
  return `${kind} ${code} ${parts.map(({ key, operation }) => formatOperation(key, operation)).join(', ')}`.trimEnd();
}

/** False for the marks of devices, which are bookkeeping, and hold the time of day. */
export function isPrinted({ key }: { readonly key: string }): boolean {
  return !key.startsWith(MARK_KEYS);
}

/** `put key:value`, `delete key`, `increment key:number`, and so on. */
export function formatOperation(key: string, operation: KvOperation): string {
  const lost = dismissed(operation);
  if (lost !== null) return `dismiss ${printable(key)}:${printable(lost)}`;
  const carried = formatCarried(operation);
  return `${operation.kind} ${printable(key)}${carried === null ? '' : `:${carried}`}`;
}

/** Formats the value, number or member that an operation carries; null if it carries none. */
function formatCarried(operation: KvOperation): string | null {
  switch (operation.kind) {
    case 'delete':
      return null;
    case 'increment':
      return String(operation.by);
    case 'append':
      return formatValue(operation.bytes);
    case 'setAdd':
    case 'setRemove':
      return printable(operation.member);
    case 'merge': {
      const { value, procedure, expects, reads = [] } = operation;
      const expected =
        expects === null ? '' : expects === 'absent' ? ' expecting none' : ` expecting ${formatValue(expects)}`;
      const reading = reads.length === 0 ? '' : ` reading ${reads.map(printable).join(', ')}`;
      return `${formatValue(value)} with ${procedure}${expected}${reading}`;
    }
    case 'total':
      return formatValue(operation.value);
    default: {
      const { value, ttlMs } = operation;
      return `${formatValue(value)}${ttlMs === undefined ? '' : ` for ${ttlMs}ms`}`;
    }
  }
}

/** `id#incarnation:time` for each entry, sorted by id. */
export function formatClock(clock: VersionVector, formatTime: FormatTime = String): string[] {
  return clock.sorted().map(([origin, time]) => `${printable(origin)}:${formatTime(time)}`);
}

/** `id#incarnation`. */
export function formatMember(member: Origin): string {
  return printable(member);
}

/** Returns the value as text, or as `0x` and hexadecimal digits if it is not UTF-8. */
export function formatValue(value: Uint8Array): string {
  const bytes = Buffer.from(value.buffer, value.byteOffset, value.byteLength);
  return isUtf8(bytes) ? printable(bytes.toString('utf8')) : `0x${bytes.toString('hex')}`;
}

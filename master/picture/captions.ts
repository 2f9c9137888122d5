import type { Origin } from '../../src/base/ids.js';
import { plural } from '../../src/base/printable.js';
import type { VersionVector } from '../../src/kv/core/model/version-vector.js';
import type { DeviceSync, Election, Exchange, Loss, NamedWrite, Request, RunEvent, Scene, Step } from './recording.js';
import { readableStamp, readableTime } from './times.js';

/** A vector with more entries than this is shown only where it changed. */
const WHOLE_VECTOR_MAX = 5;
const MISSING_SHOWN_MAX = 3;

/** `tone` selects the colour and weight. The words alone carry the meaning. */
export interface Caption {
  readonly tone: 'comment' | 'command' | 'output' | 'note' | 'write' | 'sync' | 'bad' | 'conflict' | 'group';
  readonly text: string;
}

export function captionsOf(event: RunEvent): readonly Caption[] {
  switch (event.kind) {
    case 'request':
      return describeRequest(event);
    case 'exchange':
      return describeExchange(event);
    case 'device':
      return [describeSync(event)];
    case 'conflict':
      return describeLoss(event);
    case 'elected':
      return [describeElection(event)];
    case 'deposed':
      return [{ tone: 'group', text: `${subject(event.replica)} is no longer the leader` }];
    case 'exited':
      return [{ tone: 'bad', text: `${subject(event.replica)} exited unexpectedly` }];
  }
}

/** True if the exchange neither brought a write nor failed. */
export function isIdle({ before, after, peers }: Exchange): boolean {
  return before.dominates(after) && peers.every(({ error }) => error === null);
}

/** True if only the replica's own entry advanced, because of a device's write or a write of its own. */
export function isOwnAdvance({ replica, peers, before, after }: Exchange): boolean {
  const isOwn = ([origin, time]: readonly [Origin, number]): boolean =>
    origin.startsWith(`${replica}#`) || before.get(origin) === time;
  return peers.length === 0 && after.sorted().every(isOwn);
}

/** True for a connection of a device in which nothing was exchanged. */
export function isIdleSync(event: RunEvent): boolean {
  return event.kind === 'device' && event.writes + event.keys + event.losses === 0 && !event.isBehind;
}

/** Describes the results of a step that no event shows. `idle` is the number of its idle pulls. */
export function resultsOf(
  { output, remarks, error, unmet, anomalies, omitted }: Step,
  idle: number,
): readonly Caption[] {
  const note = (count: number, text: string): Caption[] => (count > 0 ? [{ tone: 'note', text }] : []);
  return [
    ...note(idle, `(${plural(idle, 'pull')} with nothing new)`),
    ...note(omitted.events, `… and ${plural(omitted.events, 'more event')}`),
    ...note(omitted.conflicts, `… and ${plural(omitted.conflicts, 'more conflict')}`),
    ...output.map((text): Caption => ({ tone: 'output', text: `» ${text}` })),
    ...note(omitted.output, `… and ${plural(omitted.output, 'more line')}`),
    ...anomalies.flatMap(({ guarantee, isOn, what }): Caption[] => [
      { tone: 'bad', text: `anomaly: ${what}` },
      { tone: 'bad', text: `${guarantee} is ${isOn ? 'violated' : 'off'}` },
    ]),
    ...remarks.map((text): Caption => ({ tone: 'conflict', text })),
    ...(error === null ? [] : [{ tone: 'bad', text: error } as const]),
    ...unmet.map((text): Caption => ({ tone: 'bad', text })),
  ];
}

/** Describes the partitions if they have changed, or if `before` is null. */
export function partitionsOf(before: Scene | null, { partitions }: Scene): readonly Caption[] {
  const listed = (parts: Scene['partitions']): string => parts.map((ids) => `{${ids.join(' ')}}`).join(' | ');
  if (partitions.length <= 1) {
    return (before?.partitions.length ?? 0) > 1 ? [{ tone: 'note', text: 'no partition remains' }] : [];
  }
  if (before !== null && listed(before.partitions) === listed(partitions)) return [];
  return [{ tone: 'bad', text: `partitions: ${listed(partitions)}` }];
}

/** Formats the entries of a vector that have writes. */
export function formatVector(vector: VersionVector): string {
  const entries = vector.sorted().filter(([, time]) => time > 0);
  return `[${entries.map(([origin, time]) => `${origin}:${readableTime(time)}`).join(' ')}]`;
}

function describeRequest({ replica, reply, isResent }: Request): readonly Caption[] {
  switch (reply.kind) {
    case 'accepted':
      return [{ tone: 'write', text: `stamped ${readableStamp(reply.stamp)}` }];
    case 'found':
      return [{ tone: 'note', text: `${subject(replica)} has ${readableStamp(reply.stamp)}` }];
    case 'absent':
      return [{ tone: 'note', text: `${subject(replica)} has no value` }];
    case 'served':
      return [];
    case 'committed':
      return [{ tone: 'group', text: `${isResent ? 'a delayed write is ' : ''}committed at index ${reply.index}` }];
    case 'group-read':
      return [{ tone: 'note', text: `${subject(replica)} reads at index ${reply.index}` }];
    case 'failed':
      return [{ tone: 'bad', text: `${reply.code} at ${replica}` }];
    case 'missing': {
      const more = reply.writes.length - MISSING_SHOWN_MAX;
      const texts = reply.writes
        .slice(0, MISSING_SHOWN_MAX)
        .map((write) => `${subject(replica)} is missing ${describe(write)}`);
      if (more > 0) texts.push(`… and writes of ${plural(more, 'more origin')}`);
      return texts.map((text) => ({ tone: 'bad', text }));
    }
  }
}

function describeExchange(exchange: Exchange): readonly Caption[] {
  const { replica, peers, before, after } = exchange;
  const reached = peers.filter(({ error }) => error === null).map(({ id }) => id);
  const captions = peers.flatMap(({ id, error }): Caption[] =>
    error === null ? [] : [{ tone: 'bad', text: `${subject(replica)} cannot pull from ${id}: ${error}` }],
  );
  if (before.dominates(after)) return captions;
  if (exchange.others !== undefined) {
    const all = [exchange, ...exchange.others];
    return [
      { tone: 'sync', text: `${all.map((it) => subject(it.replica)).join(', ')} sync in the background` },
      ...all.map((it): Caption => ({ tone: 'note', text: `${it.replica}: ${describeChange(it)}` })),
    ];
  }
  const unrequested = isOwnAdvance(exchange) ? 'advances its vector' : 'syncs in the background';
  const title = `${subject(replica)} ${reached.length > 0 ? `pulls from ${reached.join(', ')}` : unrequested}`;
  return [{ tone: 'sync', text: title }, { tone: 'note', text: describeChange(exchange) }, ...captions];
}

function describeChange({ before, after }: Exchange): string {
  const origins = after.sorted().filter(([, time]) => time > 0);
  const changed = origins.filter(([origin, time]) => before.get(origin) !== time).map(([origin]) => origin);
  const part = (vector: VersionVector): string =>
    `[${changed.map((origin) => `${origin}:${readableTime(vector.get(origin))}`).join(' ')} …]`;
  const format = origins.length <= WHOLE_VECTOR_MAX || changed.length === origins.length ? formatVector : part;
  return `${format(before)} → ${format(after)}`;
}

function describeSync({ device, replica, writes, keys, losses, isBehind }: DeviceSync): Caption {
  const facts = [
    ...(writes > 0 ? [`sends ${plural(writes, 'write')}`] : []),
    ...(keys > 0 ? [`receives ${plural(keys, 'key')}`] : []),
    ...(losses > 0 ? [`learns of ${plural(losses, 'lost write')}`] : []),
    ...(isBehind ? ['the replica is behind it'] : []),
  ];
  return {
    tone: isBehind ? 'bad' : writes > 0 ? 'write' : 'sync',
    text: `${device} syncs with ${replica}: ${facts.join(', ')}`,
  };
}

function describeLoss({ replica, key, rule, lost, winner }: Loss): readonly Caption[] {
  const fate = { overwritten: 'loses', inapplicable: 'has no effect', late: 'is applied late' }[rule];
  return [
    { tone: 'conflict', text: `conflict on ${key}, reported by ${replica}` },
    ...(winner === null || rule === 'late' ? [] : [{ tone: 'output', text: `wins: ${describe(winner)}` } as const]),
    { tone: 'note', text: `${fate}: ${describe(lost)}` },
  ];
}

function describeElection({ replica, term, isTransfer }: Election): Caption {
  return {
    tone: 'group',
    text: `${subject(replica)} is elected leader for term ${term}${isTransfer ? ', by transfer' : ''}`,
  };
}

/** A number at the start of a sentence would read as a count. */
function subject(replica: string): string {
  return /^\d+$/.test(replica) ? `replica ${replica}` : replica;
}

function describe({ stamp, source }: NamedWrite): string {
  return source === null
    ? readableStamp(stamp)
    : `${readableStamp(stamp)} (line ${source.line}: ${source.text.trim()})`;
}

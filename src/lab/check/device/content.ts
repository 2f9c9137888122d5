import type { Excuse, Findings } from '../report.js';
import type { DeviceContentEvent } from './events.js';
import type { DeviceRecord } from './record.js';

/**
 * Checks that each reference that the replicas have in the end has its content at a replica. Otherwise its device must
 * list a problem, and must still have the content, unless a replica has received and then lost it.
 */
export function checkContent(record: DeviceRecord, findings: Findings): void {
  const byReference = new Map<string, DeviceContentEvent[]>();
  for (const event of record.events) {
    if (event.type !== 'deviceContent') continue;
    const reference = `${event.key} ${event.write}`;
    byReference.set(reference, [...(byReference.get(reference) ?? []), event]);
  }
  const references = new Set(record.stores.flatMap(({ entries }) => entries.map((entry) => entry.join(' '))));
  for (const reference of references) {
    const events = byReference.get(reference) ?? [];
    const has = (state: DeviceContentEvent['state']): boolean => events.some((event) => event.state === state);
    const stored = events.find(({ state }) => state === 'stored');
    if (stored === undefined) continue;
    const { by, at, key, write } = stored;
    findings.looked('device-content');
    const isKnown = has('listed') || (has('forbidden') && has('received'));
    if (has('kept') || (isKnown && (has('held') || has('received')))) continue;
    const why = isKnown ? 'it has deleted the only copy' : 'it lists no problem';
    // A device that has evicted content checks the replicas for it only until it drops its record.
    const isAged = has('aged') && has('received');
    findings.judge(
      'device-content',
      isAged ? 'aged-content' : ofReplacedStorage(record, stored, has('listed')),
      () => `${key} refers to the content of ${write}, which no replica has; ${by} stored it at ${at} ms, and ${why}`,
    );
  }
}

/**
 * Excuses content whose storage was replaced, unless the write that refers to it survives in a backup or a copy. If the
 * replacement came between the content and that write, the device has only the write, and must list the problem.
 */
function ofReplacedStorage(
  { lives, held, writes }: DeviceRecord,
  { by, at, write }: DeviceContentEvent,
  isListed: boolean,
): Excuse | null {
  const replacement = lives.find(
    (life) => life.device === by && life.at >= at && ['erase', 'restore', 'copy'].includes(life.event),
  );
  if (replacement === undefined) return null;
  const recorded = writes.get(write);
  if (isListed && recorded !== undefined && replacement.at < recorded.at) return 'lost-disk';
  const survives = recorded !== undefined && [...held.values()].some((it) => it.has(recorded));
  return survives ? null : 'lost-disk';
}

import { BaristaError } from '../../base/errors.js';
import { baseIdOf, type Origin, type ReplicaId, replicaIdOf } from '../../base/ids.js';
import { quoted } from '../../base/printable.js';
import { VersionVector } from '../../kv/core/model/version-vector.js';
import type { AcceptStamp } from '../../kv/core/model/write.js';
import type { Engine, Position, Row, Site } from '../engine.js';
import { unwrapped } from '../held-rows.js';
import { PAGE_ROWS_MAX } from '../limits.js';
import { HISTORY_KEY } from '../site/history.js';
import { stampOfRow, stampsIn } from '../site/state-codec.js';
import type { Verdicts } from './revocations.js';

/** What a replica asks the hub to store. */
interface Change {
  readonly replica: string;
  readonly rows: readonly Row[];
  /** Absent if the position stays. */
  readonly position?: Position | undefined;
}

/**
 * Throws ERR_DENIED if a restricted replica changes rows outside its prefixes. It may relay the writes of others there,
 * and those of its own that the hub or an unrestricted member has accepted before.
 */
export async function refuseForbidden(
  engine: Pick<Engine, 'contacts' | 'statesOf'>,
  verdicts: Verdicts,
  site: Site,
  { replica, rows, position }: Change,
): Promise<void> {
  const id = baseIdOf(replica as ReplicaId);
  const mayWrite = (writer: string, key: string): boolean =>
    verdicts.prefixesOf(writer)?.some((prefix) => key.startsWith(prefix)) !== false;
  const refusal = (what: string): BaristaError =>
    new BaristaError('ERR_DENIED', `site ${site.name} has restricted replica ${id}, so it may not ${what}`, {
      advice: 'Give --hub to an unrestricted replica.',
    });
  // A new copy would remove the rows that it omits.
  const isCopy = position !== undefined && (position.cursor === null || position.copy !== site.position.copy);
  if (isCopy && site.position.cursor !== null) throw refusal('begin a new copy');

  const suspects: { readonly key: string; readonly own: readonly AcceptStamp[] }[] = [];
  for (const row of rows.map(unwrapped).filter(({ key }) => key !== HISTORY_KEY && !mayWrite(id, key))) {
    const last = stampOfRow(row);
    if (last === null) throw refusal(`change ${quoted(row.key)} without naming a write`);
    const own = [last, ...stampsIn(row)].filter(({ origin }) => baseIdOf(replicaIdOf(origin)) === id);
    if (own.length > 0) suspects.push({ key: row.key, own });
  }
  if (suspects.length === 0) return;

  const accepted = new VersionVector();
  for (const { report } of await engine.contacts(site.name)) {
    if (verdicts.prefixesOf(baseIdOf(report.replica as ReplicaId)) !== null) continue;
    for (const [origin, time] of report.seen ?? []) accepted.raise(origin as Origin, time);
  }
  for (let left = suspects.filter(({ own }) => !own.every((stamp) => accepted.includes(stamp))); left.length > 0;) {
    const keys = left.slice(0, PAGE_ROWS_MAX).map(({ key }) => key);
    const stored = await engine.statesOf(site.name, keys);
    for (const [at, row] of stored.entries()) {
      const { key, own } = left[at] as (typeof left)[number];
      const known = accepted.clone();
      for (const { origin, acceptTime } of row === null ? [] : stampsIn(row)) known.raise(origin, acceptTime);
      if (!own.every((stamp) => known.includes(stamp))) throw refusal(`write ${quoted(key)}`);
    }
    left = left.slice(stored.length);
  }
}

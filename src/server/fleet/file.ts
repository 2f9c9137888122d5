import { readFileSync } from 'node:fs';
import { join } from 'node:path';
import { messageOf } from '../../base/errors.js';
import { systemCodeOf } from '../../base/file-error.js';
import type { Log } from '../../base/log.js';
import { replaceFile } from '../../disk/node/replace-file.js';
import { type FleetRecord, fleetRecord } from '../../rpc/fleet.js';
import { decoded, encoded } from '../../rpc/kv/bundle-codec.js';

const FLEET_FILE = 'fleet.json';

export interface StoredFleet {
  /** The replica's own sightings were true until this time, in Unix milliseconds. */
  readonly savedAt: number;
  readonly records: readonly FleetRecord[];
  /** The time of each member's last attestation. The core keeps attestations only in memory. */
  readonly attested: readonly (readonly [id: string, at: number])[];
}

/** A damaged file must not stop the replica, since its peers send the records again. */
export function readFleet(dataDir: string | null, log: Log): StoredFleet {
  const empty = { savedAt: 0, records: [], attested: [] };
  if (dataDir === null) return empty;
  try {
    const { savedAt, records, attested } = JSON.parse(readFileSync(join(dataDir, FLEET_FILE), 'utf8')) as StoredFleet;
    const times = [savedAt, ...attested.map(([, at]) => at)];
    if (!times.every((at) => Number.isSafeInteger(at) && at >= 0)) throw new Error('it has an invalid time');
    return { savedAt, attested, records: records.map(checked) };
  } catch (thrown) {
    if (systemCodeOf(thrown) !== 'ENOENT')
      log.warn({}, `${FLEET_FILE} is unreadable, and is rebuilt: ${messageOf(thrown)}`);
    return empty;
  }
}

/** A record that cannot be sent would fail each pull that carries it. */
function checked(record: FleetRecord): FleetRecord {
  const read = decoded(fleetRecord, Buffer.from(encoded(fleetRecord, record)));
  if (typeof read === 'string') throw new Error(read);
  return read;
}

/** Returns false if the disk has failed. The store reports that. */
export function writeFleet(dataDir: string, fleet: StoredFleet): boolean {
  try {
    replaceFile(join(dataDir, FLEET_FILE), `${JSON.stringify(fleet)}\n`);
    return true;
  } catch {
    return false;
  }
}

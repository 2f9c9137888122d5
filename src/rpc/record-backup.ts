import { BaristaError } from '../base/errors.js';
import { type Done, fail } from '../base/outcome.js';
import type { Principal } from '../base/principal.js';
import { type Codec, recordOf, required } from './codec.js';
import { time } from './schema.js';

/* A backup spans the store and the group, so the server answers this call itself. */

export interface RecordBackupRequest {
  /** The milliseconds since the backup began. */
  readonly ageMs: number;
}

export type RecordBackup = (request: RecordBackupRequest, done: Done<void>, principal: Principal) => void;

export const recordBackupRequest: Codec<RecordBackupRequest> = recordOf<RecordBackupRequest>('RecordBackupRequest', {
  ageMs: required(1, time),
});

/** The handler of a server that keeps no record. */
export const NO_BACKUP_RECORD: RecordBackup = (_request, done) =>
  done(fail(new BaristaError('ERR_UNKNOWN_METHOD', 'this server does not record backups')));

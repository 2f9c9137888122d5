import type { BackupChunk, BackupRequest } from '../../group/host/calls.js';
import { bool, type Codec, nullable, optional, recordOf, required } from '../codec.js';
import { bytes, key, message, time } from '../schema.js';

export const backupRequest: Codec<BackupRequest> = recordOf<BackupRequest>('BackupRequest', {
  database: nullable(1, key),
  copy: required(2, time),
  offset: required(3, time),
  isPostgres: optional(4, bool),
  hasTablespaces: optional(5, bool),
  skipsChecksums: optional(6, bool),
});

export const backupChunk: Codec<BackupChunk> = recordOf<BackupChunk>('BackupChunk', {
  copy: required(1, time),
  index: required(2, time),
  length: required(3, time),
  bytes: required(4, bytes),
  isConfirmed: optional(5, bool),
  omission: optional(6, message),
});

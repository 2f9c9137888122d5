import type { BackupChunk, BackupRequest } from '../../group/host/calls.js';
import { bool, type Codec, structOf } from '../codec.js';
import { bytes, key, message, time } from '../schema.js';

export const backupRequest: Codec<BackupRequest> = structOf<BackupRequest>('BackupRequest')
  .optional(1, 'database', key, (request) => request.database)
  .required(2, 'copy', time, (request) => request.copy)
  .required(3, 'offset', time, (request) => request.offset)
  .optional(4, 'isPostgres', bool, (request) => request.isPostgres ?? null)
  .build((database, copy, offset, isPostgres) => ({
    database,
    copy,
    offset,
    ...(isPostgres === null ? {} : { isPostgres }),
  }));

export const backupChunk: Codec<BackupChunk> = structOf<BackupChunk>('BackupChunk')
  .required(1, 'copy', time, (chunk) => chunk.copy)
  .required(2, 'index', time, (chunk) => chunk.index)
  .required(3, 'length', time, (chunk) => chunk.length)
  .required(4, 'bytes', bytes, (chunk) => chunk.bytes)
  .optional(5, 'isConfirmed', bool, (chunk) => chunk.isConfirmed ?? null)
  .optional(6, 'omission', message, (chunk) => chunk.omission ?? null)
  .build((copy, index, length, bytes, isConfirmed, omission) => ({
    copy,
    index,
    length,
    bytes,
    ...(isConfirmed === null ? {} : { isConfirmed }),
    ...(omission === null ? {} : { omission }),
  }));

import type { BackupChunk, BackupRequest } from '../group/calls.js';
import { bool, bytes, type Codec, key, structOf, time } from './schema.js';

export const backupRequest: Codec<BackupRequest> = structOf<BackupRequest>('BackupRequest')
  .optional(1, 'database', key, (request) => request.database)
  .required(2, 'copy', time, (request) => request.copy)
  .required(3, 'offset', time, (request) => request.offset)
  .build((database, copy, offset) => ({ database, copy, offset }));

export const backupChunk: Codec<BackupChunk> = structOf<BackupChunk>('BackupChunk')
  .required(1, 'copy', time, (chunk) => chunk.copy)
  .required(2, 'index', time, (chunk) => chunk.index)
  .required(3, 'length', time, (chunk) => chunk.length)
  .required(4, 'bytes', bytes, (chunk) => chunk.bytes)
  .optional(5, 'isConfirmed', bool, (chunk) => chunk.isConfirmed ?? null)
  .build((copy, index, length, bytes, isConfirmed) => ({
    copy,
    index,
    length,
    bytes,
    ...(isConfirmed === null ? {} : { isConfirmed }),
  }));

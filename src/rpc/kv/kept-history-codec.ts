import type {
  KeepHistoryReply,
  KeepHistoryRequest,
  KeptHistory,
  ReadAsOfRequest,
  UndoneKey,
  UndoOutcome,
  UndoReply,
  UndoRequest,
} from '../../kv/core/messages/kept-history.js';
import { bool, type Codec, enumeration, list, nullable, recordOf, required } from '../codec.js';
import { key, keyPrefix, member, time, versionVector } from '../schema.js';

/* The messages of Admin:keepHistory, KeyValue:getAsOf and KeyValue:undo. */

export const keepHistoryRequest: Codec<KeepHistoryRequest> = recordOf<KeepHistoryRequest>('KeepHistoryRequest', {
  prefix: required(1, keyPrefix),
  keepMs: nullable(2, time),
});

const keptHistory: Codec<KeptHistory> = recordOf<KeptHistory>('KeptHistory', {
  prefix: required(1, keyPrefix),
  keepMs: required(2, time),
  sinceMs: required(3, time),
});

export const keepHistoryReply: Codec<KeepHistoryReply> = recordOf<KeepHistoryReply>('KeepHistoryReply', {
  kept: required(1, list(keptHistory)),
});

export const getAsOfRequest: Codec<ReadAsOfRequest> = recordOf<ReadAsOfRequest>('GetAsOfRequest', {
  key: required(1, key),
  asOfMs: required(2, time),
  needs: nullable(3, versionVector),
});

export const undoRequest: Codec<UndoRequest> = recordOf<UndoRequest>('UndoRequest', {
  prefix: required(1, keyPrefix),
  sinceMs: required(2, time),
  untilMs: nullable(3, time),
  user: nullable(4, member),
  dryRun: required(5, bool),
  after: nullable(6, key),
});

const undoOutcome: Codec<UndoOutcome> = enumeration<UndoOutcome>('UndoOutcome', {
  undone: ['UNDONE', 1],
  'partly-undone': ['PARTLY_UNDONE', 2],
  'already-undone': ['ALREADY_UNDONE', 3],
  superseded: ['SUPERSEDED', 4],
  batch: ['BATCH', 5],
  unknown: ['UNKNOWN', 6],
});

const undoneKey: Codec<UndoneKey> = recordOf<UndoneKey>('UndoneKey', {
  key: required(1, key),
  outcome: required(2, undoOutcome),
});

export const undoReply: Codec<UndoReply> = recordOf<UndoReply>('UndoReply', {
  keys: required(1, list(undoneKey)),
  upTo: nullable(2, key),
});

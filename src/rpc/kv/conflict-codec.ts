import type {
  Concurrent,
  Conflict,
  ConflictCursor,
  ConflictsFrom,
  ConflictsReply,
  ConflictsRequest,
  LossRule,
} from '../../kv/core/messages/conflict.js';
import type { KvOperation } from '../../kv/machine/kv.js';
import {
  bool,
  type Codec,
  enumeration,
  list,
  mapped,
  nullable,
  optional,
  recordOf,
  required,
  structOf,
  unionOf,
} from '../codec.js';
import {
  acceptStamp,
  count,
  elementsMax,
  fieldPointer,
  key,
  type Missing,
  missingReply,
  versionVector,
} from '../schema.js';
import { gap } from './announcement-codec.js';
import { writeName } from './history-codec.js';
import { operation } from './operation-codec.js';
import { fromNow, fromStamp } from './watch-codec.js';

/* The messages of KeyValue:conflicts. */

const conflictCursor: Codec<ConflictCursor> = recordOf<ConflictCursor>('ConflictCursor', {
  told: required(1, versionVector),
  target: required(2, versionVector),
  after: nullable(3, acceptStamp),
  afterKey: optional(4, key),
});

type From<Kind extends ConflictsFrom['kind']> = Extract<ConflictsFrom, { kind: Kind }>;

const fromStart: Codec<From<'start'>> = structOf<From<'start'>>('FromStart').build(() => ({ kind: 'start' }));
const fromCursor: Codec<From<'cursor'>> = mapped(
  conflictCursor,
  (cursor) => ({ kind: 'cursor', cursor }),
  (from) => from.cursor,
);

const conflictsFrom: Codec<ConflictsFrom> = unionOf<ConflictsFrom>('ConflictsFrom')
  .arm(1, 'start', fromStart, (from) => from.kind === 'start')
  .arm(2, 'now', fromNow, (from) => from.kind === 'now')
  .arm(3, 'stamp', fromStamp, (from) => from.kind === 'stamp')
  .arm(4, 'cursor', fromCursor, (from) => from.kind === 'cursor')
  .build();

export const conflictsRequest: Codec<ConflictsRequest> = structOf<ConflictsRequest>('ConflictsRequest')
  .optional(1, 'prefix', key, ({ prefix }) => (prefix === '' ? null : prefix))
  .required(2, 'position', conflictsFrom, (request) => request.from)
  .optional(3, 'needs', versionVector)
  .required(4, 'conflictsMax', elementsMax)
  .build((prefix, from, needs, conflictsMax) => ({ prefix: prefix ?? '', from, needs, conflictsMax }));

/** Earlier clients reject an unknown rule, so `late` is a separate field. */
const lossRule = enumeration<Exclude<LossRule, 'late'>>('LossRule', {
  overwritten: ['OVERWRITTEN', 1],
  inapplicable: ['INAPPLICABLE', 2],
});

const concurrent: Codec<Concurrent> = enumeration<Concurrent>('Concurrent', {
  yes: ['YES', 1],
  no: ['NO', 2],
  unknown: ['UNKNOWN', 3],
});

export const conflict: Codec<Conflict<KvOperation>> = structOf<Conflict<KvOperation>>('Conflict')
  .required(1, 'key', key)
  .required(2, 'lost', writeName)
  .required(3, 'operation', operation)
  .required(4, 'rule', lossRule, ({ rule }) => (rule === 'late' ? 'inapplicable' : rule))
  .optional(5, 'winner', writeName)
  .required(6, 'concurrent', concurrent)
  .optional(7, 'late', bool, ({ rule }) => rule === 'late' || null)
  .buildWith(
    { causes: optional(8, list(acceptStamp)), fields: optional(9, list(fieldPointer)) },
    (key, lost, operation, rule, winner, concurrent, late) => {
      return { key, lost, operation, rule: late === true ? 'late' : rule, winner, concurrent };
    },
  );

type ConflictsPage = Extract<ConflictsReply<KvOperation>, { kind: 'conflicts' }>;

const conflicts: Codec<ConflictsPage> = structOf<ConflictsPage>('Conflicts').buildWith(
  {
    conflicts: required(1, list(conflict)),
    cursor: required(2, conflictCursor),
    more: required(3, bool),
    total: optional(4, count),
    gaps: optional(5, list(gap)),
  },
  () => ({ kind: 'conflicts' }),
);

export const conflictsReply: Codec<ConflictsReply<KvOperation>> = unionOf<ConflictsPage | Missing>('ConflictsReply')
  .arm(1, 'conflicts', conflicts, (reply) => reply.kind === 'conflicts')
  .arm(2, 'missing', missingReply, (reply) => reply.kind === 'missing')
  .build();

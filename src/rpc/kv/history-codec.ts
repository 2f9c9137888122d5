import type {
  Fate,
  HistoryReply,
  HistoryRequest,
  KeptWrite,
  NoEffect,
  PastBase,
  PastWrite,
  Stage,
  WriteName,
} from '../../kv/core/messages/history.js';
import type { KvOperation } from '../../kv/machine/kv.js';
import {
  bool,
  type Codec,
  enumeration,
  list,
  nullable,
  optional,
  recordOf,
  required,
  structOf,
  unionOf,
} from '../codec.js';
import {
  acceptStamp,
  clientId,
  elementsMax,
  key,
  type Missing,
  member,
  missingReply,
  procedureName,
  time,
  versionVector,
} from '../schema.js';
import { gap } from './announcement-codec.js';
import { operation } from './operation-codec.js';

/* The messages of KeyValue:history. */

export const historyRequest: Codec<HistoryRequest> = recordOf<HistoryRequest>('HistoryRequest', {
  key: required(1, key),
  after: nullable(2, acceptStamp),
  only: nullable(3, acceptStamp),
  writesMax: required(4, elementsMax),
  needs: nullable(5, versionVector),
});

export const writeName: Codec<WriteName> = recordOf<WriteName>('WriteName', {
  stamp: required(1, acceptStamp),
  client: required(2, clientId),
  date: optional(3, time),
});

const noEffectRule: Codec<NoEffect> = enumeration<NoEffect>('NoEffectRule', {
  repeat: ['REPEAT', 1],
  outdated: ['OUTDATED', 2],
  anew: ['ANEW', 3],
  met: ['MET', 4],
  inapplicable: ['INAPPLICABLE', 5],
});

type Of<Kind extends Fate['kind']> = Extract<Fate, { kind: Kind }>;

const stands: Codec<Of<'stands'>> = structOf<Of<'stands'>>('Stands').build(() => ({ kind: 'stands' }));

const overwritten: Codec<Of<'overwritten'>> = structOf<Of<'overwritten'>>('Overwritten').buildWith(
  {
    by: required(1, writeName),
  },
  () => ({ kind: 'overwritten' }),
);

const noEffect: Codec<Of<'no-effect'>> = structOf<Of<'no-effect'>>('NoEffect').buildWith(
  {
    rule: required(1, noEffectRule),
    by: nullable(2, writeName),
  },
  () => ({ kind: 'no-effect' }),
);

const unknownFate: Codec<Of<'unknown'>> = structOf<Of<'unknown'>>('UnknownFate').buildWith(
  {
    lacks: required(1, procedureName),
  },
  () => ({ kind: 'unknown' }),
);

const expired: Codec<Of<'expired'>> = structOf<Of<'expired'>>('Expired').build(() => ({ kind: 'expired' }));

const fate: Codec<Fate> = unionOf<Fate>('Fate')
  .arm(1, 'stands', stands, (it) => it.kind === 'stands')
  .arm(2, 'overwritten', overwritten, (it) => it.kind === 'overwritten')
  .arm(3, 'noEffect', noEffect, (it) => it.kind === 'no-effect')
  .arm(4, 'unknown', unknownFate, (it) => it.kind === 'unknown')
  .arm(5, 'expired', expired, (it) => it.kind === 'expired')
  .build();

const stage: Codec<Stage> = enumeration<Stage>('Stage', {
  received: ['RECEIVED', 1],
  accepted: ['ACCEPTED', 2],
  stable: ['STABLE', 3],
});

const keptWrite: Codec<KeptWrite<KvOperation>> = recordOf<KeptWrite<KvOperation>>('KeptWrite', {
  user: optional(1, member),
  madeMs: required(2, time),
  acceptedMs: required(3, time),
  result: optional(4, operation),
});

const pastWrite: Codec<PastWrite<KvOperation>> = structOf<PastWrite<KvOperation>>('PastWrite')
  .required(1, 'stamp', acceptStamp)
  .required(2, 'client', clientId)
  .required(3, 'operation', operation)
  .required(4, 'fate', fate)
  .required(5, 'stage', stage)
  .optional(6, 'resubmitted', bool, (write) => (write.resubmitted ? true : null))
  .optional(7, 'replaced', bool)
  .optional(8, 'late', bool)
  .buildWith(
    { date: optional(9, time), kept: optional(10, keptWrite) },
    (stamp, client, operation, fate, stage, resubmitted, replaced, late) => {
      const write = { stamp, client, operation, fate, stage, resubmitted: resubmitted === true };
      return { ...write, ...(replaced === true ? { replaced } : {}), ...(late === true ? { late } : {}) };
    },
  );

const pastBase: Codec<PastBase<KvOperation>> = recordOf<PastBase<KvOperation>>('PastBase', {
  stamp: required(1, acceptStamp),
  client: required(2, clientId),
  operation: required(3, operation),
  fate: required(4, fate),
  date: optional(5, time),
});

type Page = Extract<HistoryReply<KvOperation>, { kind: 'history' }>;

const historyPage: Codec<Page> = structOf<Page>('HistoryPage').buildWith(
  {
    base: nullable(1, pastBase),
    writes: required(2, list(pastWrite)),
    more: required(3, bool),
    basis: optional(4, versionVector),
    gaps: optional(5, list(gap)),
  },
  () => ({ kind: 'history' }),
);

export const historyReply: Codec<HistoryReply<KvOperation>> = unionOf<Page | Missing>('HistoryReply')
  .arm(1, 'page', historyPage, (it) => it.kind === 'history')
  .arm(2, 'missing', missingReply, (it) => it.kind === 'missing')
  .build();

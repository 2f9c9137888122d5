import type { Origin } from '../../base/ids.js';
import type {
  Attestation,
  ClusterTerms,
  CompactionStatus,
  CompareRequest,
  Comparison,
  HistoryKind,
  PullBatch,
  PullRequest,
  Report,
  Resume,
  SnapshotCursor,
  SnapshotPage,
  UpdateNotice,
} from '../../kv/core/messages/messages.js';
import type { Survey, SurveyAnswer } from '../../kv/core/messages/survey.js';
import type { TieBreak } from '../../kv/core/model/write.js';
import type { ClockKind } from '../../kv/core/time/clock.js';
import type { KvOperation } from '../../kv/machine/kv.js';
import { malformed } from '../../net/field-error.js';
import { COLUMNS } from '../../net/origin-table.js';
import { bool, type Codec, enumeration, list, optional, structOf } from '../codec.js';
import { fleetNews, type WithFleetNews } from '../fleet.js';
import {
  bytes,
  bytesMax,
  clusterName,
  count,
  elementsMax,
  estimate,
  hops,
  key,
  milliseconds,
  origin,
  protocolVersion,
  replicaId,
  time,
  versionVector,
} from '../schema.js';
import { tabular } from '../table-codec.js';
import { announcementsFrom, corrections, horizon, recoveredRuns } from './announcement-codec.js';
import { conflict } from './conflict-codec.js';
import { packedWrites } from './packed-writes-codec.js';

/* The messages of service Replication. */

const tieBreak: Codec<TieBreak> = enumeration<TieBreak>('TieBreak', { higher: ['HIGHER', 1], lower: ['LOWER', 2] });

const clockKind: Codec<ClockKind> = enumeration<ClockKind>('ClockKind', {
  logical: ['LOGICAL', 1],
  hybrid: ['HYBRID', 2],
});

const historyKind: Codec<HistoryKind> = enumeration<HistoryKind>('HistoryKind', {
  pruned: ['PRUNED', 1],
  whole: ['WHOLE', 2],
});

export const clusterTerms: Codec<ClusterTerms> = structOf<ClusterTerms>('ClusterTerms')
  .required(1, 'protocol', protocolVersion, (terms) => terms.protocol)
  .required(2, 'cluster', clusterName, (terms) => terms.cluster)
  .required(3, 'tieBreak', tieBreak, (terms) => terms.tieBreak)
  .required(4, 'clock', clockKind, (terms) => terms.clock)
  .required(5, 'retryWindowMs', time, (terms) => terms.retryWindowMs)
  .optional(6, 'history', historyKind, ({ history }) => (history === 'whole' ? history : null))
  .build((protocol, cluster, tieBreak, clock, retryWindowMs, history) => ({
    protocol,
    cluster,
    tieBreak,
    clock,
    retryWindowMs,
    ...(history === null ? {} : { history }),
  }));

export const resume: Codec<Resume> = structOf<Resume>('Resume')
  .required(1, 'received', versionVector, (resume) => resume.received)
  .required(2, 'target', versionVector, (resume) => resume.target)
  .build((received, target) => ({ received, target }));

export const storeCursor: Codec<SnapshotCursor> = structOf<SnapshotCursor>('StoreCursor')
  .required(1, 'time', time)
  .optional(2, 'after', key)
  .build((time, after) => ({ time, after }));

/**
 * Says that the requester accepts compressed data, as our clients do where it pays. It is not part of the core's messages: the
 * reader records it for the reply.
 */
export const inflates: Codec<boolean> = {
  ...bool,
  write: (writer) => bool.write(writer, writer.asksForDeflate),
  read: (reader) => {
    reader.senderInflates = reader.bool();
    return reader.senderInflates;
  },
};

const compareRequest: Codec<CompareRequest> = structOf<CompareRequest>('CompareRequest')
  .optional(1, 'after', key)
  .required(2, 'keysMax', elementsMax)
  .build((after, keysMax) => ({ after, keysMax }));

export const pullRequest: Codec<WithFleetNews<PullRequest>> = structOf<WithFleetNews<PullRequest>>('PullRequest')
  .required(1, 'terms', clusterTerms, (request) => request.terms)
  .required(2, 'sender', origin, (request) => request.from)
  .required(3, 'recipient', replicaId, (request) => request.to)
  .required(4, 'seen', versionVector, (request) => request.seen)
  .optional(5, 'resume', resume, (request) => request.resume)
  .optional(6, 'store', storeCursor, (request) => request.store)
  .required(7, 'report', bool, (request) => request.report)
  .required(8, 'clock', time, (request) => request.clock)
  .required(9, 'life', time, (request) => request.life)
  .required(10, 'writesMax', elementsMax, (request) => request.writesMax)
  .required(11, 'bytesMax', bytesMax, (request) => request.bytesMax)
  .required(12, 'outside', bool, (request) => request.outside)
  .optional(13, 'inflates', inflates, () => true)
  .optional(14, 'reportHops', hops, ({ reportHops }) => reportHops || null)
  .optional(15, 'edition', count, ({ edition }) => edition ?? null)
  .optional(16, 'ahead', bool, ({ ahead }) => ahead || null)
  .optional(17, 'compacted', time, ({ compacted }) => compacted ?? null)
  .optional(18, 'compare', compareRequest, ({ compare }) => compare ?? null)
  .optional(19, 'wantsStarts', bool, ({ wantsStarts }) => wantsStarts ?? null)
  .optional(20, 'staged', versionVector, ({ staged }) => staged ?? null)
  .optional(25, 'inMemory', bool, ({ inMemory }) => inMemory ?? null)
  .optional(39, 'isFull', bool, ({ isFull }) => isFull ?? null)
  .optional(40, 'fleet', fleetNews, ({ fleet }) => fleet ?? null)
  .build(
    (
      terms,
      from,
      to,
      seen,
      resume,
      store,
      report,
      clock,
      life,
      writesMax,
      bytesMax,
      outside,
      _,
      reportHops,
      edition,
      ahead,
      compacted,
      compare,
      wantsStarts,
      staged,
      inMemory,
      isFull,
      fleet,
    ) => ({
      terms,
      from,
      to,
      seen,
      resume,
      store,
      report,
      clock,
      life,
      writesMax,
      bytesMax,
      outside,
      reportHops: reportHops ?? undefined,
      compacted: compacted ?? undefined,
      compare: compare ?? undefined,
      ...(staged === null ? {} : { staged }),
      ...(edition === null ? {} : { edition }),
      ...(ahead === true ? { ahead } : {}),
      ...(wantsStarts === true ? { wantsStarts } : {}),
      ...(inMemory === true ? { inMemory } : {}),
      ...(isFull === true ? { isFull } : {}),
      ...(fleet === null ? {} : { fleet }),
    }),
  );

export const standing: Codec<CompactionStatus> = structOf<CompactionStatus>('Standing')
  .required(1, 'base', time, (standing) => standing.base)
  .required(2, 'floor', time, (standing) => standing.admitsAfter)
  .required(3, 'clock', time, (standing) => standing.clock)
  .required(4, 'members', count, (standing) => standing.members)
  .optional(5, 'isNew', bool, ({ isNew }) => isNew ?? null)
  .optional(6, 'isPartial', bool, ({ isPartial }) => isPartial ?? null)
  .optional(7, 'hasUnmet', bool, ({ hasUnmet }) => hasUnmet ?? null)
  .optional(8, 'isEstablished', bool, ({ isEstablished }) => isEstablished ?? null)
  .optional(9, 'relays', list(replicaId), ({ relays }) => relays ?? null)
  .optional(10, 'requiredEdition', count, ({ requiredEdition }) => requiredEdition ?? null)
  .optional(12, 'inMemory', bool, ({ inMemory }) => inMemory ?? null)
  .optional(20, 'hasDevices', bool, ({ hasDevices }) => hasDevices ?? null)
  .build(
    (
      base,
      admitsAfter,
      clock,
      members,
      isNew,
      isPartial,
      hasUnmet,
      isEstablished,
      relays,
      requiredEdition,
      inMemory,
      hasDevices,
    ) => {
      const plain =
        relays === null ? { base, admitsAfter, clock, members } : { base, admitsAfter, clock, members, relays };
      const gated = requiredEdition === null ? plain : { requiredEdition, ...plain };
      const stored = inMemory === true ? { inMemory, ...gated } : gated;
      const standing = hasDevices === true ? { hasDevices, ...stored } : stored;
      if (!isNew) return standing;
      const flags = { ...(isPartial && { isPartial }), ...(hasUnmet && { hasUnmet }) };
      return { isNew, ...flags, ...(isEstablished && { isEstablished }), ...standing };
    },
  );

export const storePage: Codec<SnapshotPage<KvOperation>> = structOf<SnapshotPage<KvOperation>>('StorePage')
  .required(1, 'time', time)
  .required(2, 'vector', versionVector)
  .optional(3, 'after', key)
  .required(4, 'entries', packedWrites)
  .optional(5, 'upTo', key)
  .optional(6, 'forgotten', versionVector)
  .optional(7, 'lost', list(conflict))
  .optional(8, 'merged', versionVector)
  .build((time, vector, after, entries, upTo, forgotten, lost, merged) => {
    const archive = { forgotten: forgotten ?? undefined, lost: lost ?? undefined, merged: merged ?? undefined };
    return { time, vector, after, entries, upTo, ...archive };
  });

const comparison: Codec<Comparison<KvOperation>> = structOf<Comparison<KvOperation>>('Comparison')
  .optional(1, 'upTo', key)
  .optional(2, 'digest', time)
  .required(3, 'asOf', time)
  .optional(4, 'page', storePage)
  .optional(5, 'writes', packedWrites)
  .build((upTo, digest, asOf, page, writes) => ({
    upTo,
    digest,
    asOf,
    page: page ?? undefined,
    writes: writes ?? undefined,
  }));

const attestation: Codec<Attestation> = structOf<Attestation>('Attestation')
  .required(1, 'origin', origin, (attestation) => attestation.origin)
  .required(2, 'clock', time, (attestation) => attestation.clock)
  .required(3, 'held', time, (attestation) => attestation.held)
  .required(4, 'view', time, (attestation) => attestation.view)
  .optional(5, 'edition', count, ({ edition }) => edition ?? null)
  .build((from, clock, held, view, edition) => ({
    origin: from,
    clock,
    held,
    view,
    ...(edition === null ? {} : { edition }),
  }));

/** The cells of an attestation. The type makes a new field of Attestation fail to compile until it has a column. */
function cellsOf({ clock, held, view, edition = -1 }: Attestation): readonly number[] {
  const row: Record<Exclude<keyof Attestation, 'origin' | 'inMemory'>, number> = {
    clock,
    held,
    view,
    edition: edition + 1,
  };
  return Object.values(row);
}

const attestations: Codec<readonly Attestation[]> = tabular(list(attestation), {
  kind: 'attestations',
  size: ({ length }) => length,
  origins: (all) => all.map((one) => one.origin),
  cells: (all) => all.flatMap(cellsOf),
  value: ({ origins, cells }) =>
    origins.map((from, row) => {
      const cell = (column: number): number => cells[row * COLUMNS.attestations + column] as number;
      const edition = cell(3) - 1;
      if (edition > 0x7fff_ffff) throw malformed(`edition ${edition} is not an i32`);
      return { origin: from, clock: cell(0), held: cell(1), view: cell(2), ...(edition < 0 ? {} : { edition }) };
    }),
});

const originSet: Codec<readonly Origin[]> = tabular(list(origin), {
  kind: 'origins',
  size: ({ length }) => length,
  origins: (origins) => origins,
  cells: () => [],
  value: ({ origins }) => origins,
});

export const report: Codec<Report> = structOf<Report>('Report')
  .required(1, 'attestations', attestations, (report) => report.attestations)
  .required(2, 'retired', originSet, (report) => report.retired)
  .optional(3, 'inMemory', bytes, (report) => memoryBitsOf(report.attestations))
  .build((attestations, retired, bits) => {
    if (bits === null) return { attestations, retired };
    const isSet = (row: number): boolean => ((bits[row >> 3] ?? 0) & (1 << (row & 7))) !== 0;
    return { attestations: attestations.map((one, row) => (isSet(row) ? { ...one, inMemory: true } : one)), retired };
  });

/** The table of attestations has fixed columns, so `inMemory` travels beside it. Null if no member has it. */
function memoryBitsOf(all: readonly Attestation[]): Uint8Array | null {
  if (!all.some(({ inMemory }) => inMemory)) return null;
  const bits = new Uint8Array(Math.ceil(all.length / 8));
  for (const [row, { inMemory }] of all.entries())
    if (inMemory) bits[row >> 3] = (bits[row >> 3] ?? 0) | (1 << (row & 7));
  return bits;
}

const survey: Codec<Survey> = structOf<Survey>('Survey')
  .required(1, 'id', time)
  .required(2, 'writes', versionVector)
  .optional(3, 'whole', versionVector)
  .build((id, writes, whole) => (whole === null ? { id, writes } : { id, writes, whole }));

const surveyAnswer: Codec<SurveyAnswer> = structOf<SurveyAnswer>('SurveyAnswer')
  .required(1, 'survey', time)
  .required(2, 'member', origin)
  .required(3, 'holds', versionVector)
  .optional(4, 'beyond', versionVector)
  .optional(5, 'inMemory', bool)
  .build((asked, member, holds, beyond, inMemory) => ({
    survey: asked,
    member,
    holds,
    ...(beyond !== null && { beyond }),
    ...(inMemory === true && { inMemory }),
  }));

export const pullBatch: Codec<WithFleetNews<PullBatch<KvOperation>>> = structOf<WithFleetNews<PullBatch<KvOperation>>>(
  'PullBatch',
)
  .required(1, 'sender', origin, (batch) => batch.from)
  .required(2, 'resumed', bool, (batch) => batch.resumed)
  .required(3, 'writes', packedWrites, (batch) => batch.writes)
  .required(4, 'seen', versionVector, (batch) => batch.seen)
  .required(5, 'more', bool, (batch) => batch.more)
  .required(6, 'standing', standing, (batch) => batch.standing)
  .optional(7, 'store', storePage, (batch) => batch.store)
  .optional(8, 'left', estimate, (batch) => batch.left)
  .optional(9, 'report', report, (batch) => batch.report)
  .buildWith(
    {
      formerStamps: optional(10, versionVector, 'replaced'),
      edition: optional(11, count),
      number: optional(12, time),
      follows: optional(13, time),
      horizon: optional(14, horizon),
      corrections: optional(15, corrections),
      comparison: optional(17, comparison),
      ...announcementsFrom(18),
      startsDigest: optional(23, time),
      recovered: optional(24, list(recoveredRuns)),
      restrictions: optional(25, packedWrites),
      stranded: optional(26, estimate),
      hasInspections: optional(27, bool),
      target: optional(28, versionVector),
      reachesTarget: optional(29, bool),
      surveys: optional(30, list(survey)),
      surveyAnswers: optional(31, list(surveyAnswer)),
      fleet: optional(40, fleetNews),
    },
    (from, resumed, writes, seen, more, standing, store, left, report) => {
      return { from, resumed, writes, seen, more, standing, store, left, report };
    },
  );

export const newsRequest: Codec<UpdateNotice> = structOf<UpdateNotice>('NewsRequest')
  .required(1, 'terms', clusterTerms, (news) => news.terms)
  .required(2, 'sender', origin, (news) => news.from)
  .required(3, 'recipient', replicaId, (news) => news.to)
  .required(4, 'fresh', versionVector, (news) => news.fresh)
  .optional(5, 'told', list(replicaId), (news) => news.told ?? null)
  .optional(6, 'surveys', list(survey), ({ surveys }) => some(surveys?.asked))
  .optional(7, 'surveyAnswers', list(surveyAnswer), ({ surveys }) => some(surveys?.answers))
  .optional(8, 'budgetMs', milliseconds, (news) => news.budgetMs ?? null)
  .optional(9, 'paused', bool, (news) => news.paused ?? null)
  .optional(10, 'isReceiving', bool, (news) => news.isReceiving ?? null)
  .build((terms, from, to, fresh, told, asked, answers, budgetMs, paused, isReceiving) => ({
    ...(isReceiving === true && { isReceiving }),
    terms,
    from,
    to,
    fresh,
    ...(told === null ? {} : { told }),
    ...(budgetMs === null ? {} : { budgetMs }),
    ...(paused === null ? {} : { paused }),
    ...(asked === null && answers === null ? {} : { surveys: { asked: asked ?? [], answers: answers ?? [] } }),
  }));

function some<T>(items: readonly T[] = []): readonly T[] | null {
  return items.length === 0 ? null : items;
}

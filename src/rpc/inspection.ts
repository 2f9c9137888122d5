import { BaristaError } from '../base/errors.js';
import type { ReplicaId } from '../base/ids.js';
import { type Done, fail } from '../base/outcome.js';
import type { Principal } from '../base/principal.js';
import { bool, type Codec, enumeration, optional, recordOf, required } from './codec.js';
import { bytes, milliseconds, replicaId, time } from './schema.js';

/*
 * An inspection is a call to a replica that the caller cannot reach, by way of a linked replica. That replica
 * cannot reach it either, so the inspected one fetches the call and returns its result.
 */

/** The calls that `barista verify` makes. They change nothing. */
export type ComparisonCall = 'status' | 'holds' | 'digest' | 'checkAttachments' | 'readAttachment';

/** The further calls that `barista erase` makes. They remove only what was deleted, and write no key. */
const ERASURE_CALLS = ['remains', 'conflicts', 'stabilize'] as const;

export type InspectionCall = ComparisonCall | (typeof ERASURE_CALLS)[number];

export function isErasureCall(call: InspectionCall): boolean {
  return (ERASURE_CALLS as readonly string[]).includes(call);
}

export interface Question {
  readonly call: InspectionCall;
  /** The encoded arguments of the call. */
  readonly request: Uint8Array;
}

export interface InspectRequest {
  readonly peer: ReplicaId;
  readonly question: Question;
  /** How long the peer may take. */
  readonly budgetMs: number;
}

export interface InspectReply {
  /** The encoded result of the call, which may be a failure. */
  readonly result: Uint8Array;
}

export interface NextInspectionRequest {
  readonly from: ReplicaId;
  /** How long to wait for the next inspection. */
  readonly budgetMs: number;
  /** The number and the result of the last inspection; absent in the first call. */
  readonly number?: number | undefined;
  readonly result?: Uint8Array | undefined;
  /** Always true. Without it, release 0.8.0 passes on no erasure. */
  readonly erases?: boolean | undefined;
}

/** Both fields are absent if no inspection waits. */
export interface NextInspectionReply {
  readonly number?: number | undefined;
  readonly question?: Question | undefined;
}

export interface InspectionService {
  inspect(request: InspectRequest, done: Done<InspectReply>, principal: Principal): void;
  nextInspection(request: NextInspectionRequest, done: Done<NextInspectionReply>, principal: Principal): void;
}

const inspectionCall = enumeration<InspectionCall>('InspectionCall', {
  status: ['STATUS', 1],
  holds: ['HOLDS', 2],
  digest: ['DIGEST', 3],
  checkAttachments: ['CHECK_ATTACHMENTS', 4],
  readAttachment: ['READ_ATTACHMENT', 5],
  remains: ['REMAINS', 6],
  conflicts: ['CONFLICTS', 7],
  stabilize: ['STABILIZE', 8],
});

const question: Codec<Question> = recordOf<Question>('InspectionQuestion', {
  call: required(1, inspectionCall),
  request: required(2, bytes),
});

export const inspectRequest: Codec<InspectRequest> = recordOf<InspectRequest>('InspectRequest', {
  peer: required(1, replicaId),
  question: required(2, question),
  budgetMs: required(3, milliseconds),
});

export const inspectReply: Codec<InspectReply> = recordOf<InspectReply>('InspectReply', { result: required(1, bytes) });

export const nextInspectionRequest: Codec<NextInspectionRequest> = recordOf<NextInspectionRequest>(
  'NextInspectionRequest',
  {
    from: required(1, replicaId, 'sender'),
    budgetMs: required(2, milliseconds),
    number: optional(3, time),
    result: optional(4, bytes),
    erases: optional(5, bool),
  },
);

export const nextInspectionReply: Codec<NextInspectionReply> = recordOf<NextInspectionReply>('NextInspectionReply', {
  number: optional(1, time),
  question: optional(2, question),
});

const unknown = (_request: unknown, done: Done<never>): void =>
  done(fail(new BaristaError('ERR_UNKNOWN_METHOD', 'this server does not pass on inspections')));

export const NO_INSPECTIONS: InspectionService = { inspect: unknown, nextInspection: unknown };

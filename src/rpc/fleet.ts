import { BaristaError } from '../base/errors.js';
import type { ReplicaId } from '../base/ids.js';
import type { Notice } from '../base/notice.js';
import { type Done, fail } from '../base/outcome.js';
import type { Principal } from '../base/principal.js';
import { bool, type Codec, enumeration, list, nullable, optional, recordOf, required, structOf } from './codec.js';
import { clusterName, message, peerName, replicaId, time } from './schema.js';

/* The messages behind `barista fleet`. barista.thrift describes their fields. Times are Unix milliseconds. */

export interface MemberFacts {
  readonly incarnation: number;
  readonly release: string;
  readonly certificatesEnd: number | null;
  readonly notices: readonly Notice[];
}

export interface PeerSighting {
  readonly isConnected: boolean;
  readonly lostAt: number | null;
  readonly behindSince: number | null;
  readonly isPaused?: boolean | undefined;
  readonly bytesPerSecond?: number | undefined;
}

/** A replica's statement about itself, with `facts`, or about a linked peer, with `sighting`. */
export interface FleetRecord {
  readonly author: ReplicaId;
  readonly subject: ReplicaId;
  readonly version: number;
  readonly facts?: MemberFacts | undefined;
  readonly sighting?: PeerSighting | undefined;
}

export interface FleetNews {
  readonly upTo: number;
  readonly received: number;
  readonly records: readonly FleetRecord[];
}

/** A pull request or its batch, as it travels. */
export type WithFleetNews<Message> = Message & { readonly fleet?: FleetNews | undefined };

export interface FleetMember {
  readonly id: string;
  readonly state: 'connected' | 'throttled' | 'paused' | 'absent' | 'revoked' | 'unknown';
  readonly release: string | null;
  readonly heardAt: number | null;
  readonly behindMs: number | null;
  readonly certificatesEnd: number | null;
  /** A member needs attention if it has any. */
  readonly notices: readonly Notice[];
}

export interface FleetReply {
  readonly members: readonly FleetMember[];
}

export type AnswerFleet = (request: unknown, done: Done<FleetReply>, principal: Principal) => void;

const notice = recordOf<Notice>('Notice', { code: required(1, clusterName), text: required(2, message) });

const facts = recordOf<MemberFacts>('MemberFacts', {
  incarnation: required(1, time),
  release: required(2, clusterName),
  certificatesEnd: nullable(3, time),
  notices: required(4, list(notice)),
});

const sighting = recordOf<PeerSighting>('PeerSighting', {
  isConnected: required(1, bool),
  lostAt: nullable(2, time),
  behindSince: nullable(3, time),
  isPaused: optional(4, bool),
  bytesPerSecond: optional(5, time),
});

export const fleetRecord: Codec<FleetRecord> = recordOf<FleetRecord>('FleetRecord', {
  author: required(1, replicaId),
  subject: required(2, replicaId),
  version: required(3, time),
  facts: optional(4, facts),
  sighting: optional(5, sighting),
});

export const fleetNews: Codec<FleetNews> = recordOf<FleetNews>('FleetNews', {
  upTo: required(1, time),
  received: required(2, time),
  records: required(3, list(fleetRecord)),
});

const state = enumeration<Exclude<FleetMember['state'], 'paused' | 'throttled'>>('FleetState', {
  connected: ['CONNECTED', 1],
  absent: ['ABSENT', 2],
  revoked: ['REVOKED', 3],
  unknown: ['UNKNOWN', 4],
});

/** Release 0.8.0 rejects an unknown state, so a pause and a throttle are fields of their own. */
const member = structOf<FleetMember>('FleetMember')
  .required(1, 'id', peerName, (it) => it.id)
  .required(2, 'state', state, ({ state }) =>
    state === 'paused' ? 'absent' : state === 'throttled' ? 'connected' : state,
  )
  .optional(3, 'release', clusterName, (it) => it.release)
  .optional(4, 'heardAt', time, (it) => it.heardAt)
  .optional(5, 'behindMs', time, (it) => it.behindMs)
  .optional(6, 'certificatesEnd', time, (it) => it.certificatesEnd)
  .required(7, 'notices', list(notice), (it) => it.notices)
  .optional(8, 'isPaused', bool, (it) => it.state === 'paused' || null)
  .optional(9, 'isThrottled', bool, (it) => it.state === 'throttled' || null)
  .build((id, sent, release, heardAt, behindMs, certificatesEnd, notices, isPaused, isThrottled) => {
    const state = isPaused === true ? 'paused' : isThrottled === true ? 'throttled' : sent;
    return { id, state, release, heardAt, behindMs, certificatesEnd, notices };
  });

export const fleetReply: Codec<FleetReply> = recordOf<FleetReply>('FleetReply', { members: required(1, list(member)) });

export const NO_FLEET: AnswerFleet = (_request, done) =>
  done(fail(new BaristaError('ERR_UNKNOWN_METHOD', 'this server keeps no records of the fleet')));

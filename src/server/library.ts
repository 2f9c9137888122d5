/** `import { openReplica } from 'barista'`: a replica embedded in the calling program. */
export type { Address } from '../base/address.js';
export type { Origin, ReplicaId } from '../base/ids.js';
export type { Log, LogFields } from '../base/log.js';
export type { Grants } from '../base/principal.js';
export * from '../client/bundle/exports.js';
export type * from '../client/query/api.js';
export type * from '../client/query/local-session.js';
export * from '../client/session/exports.js';
export * from '../formats/library.js';
export type { Backlog, LinkStatus, OneWay, Progress, Status } from '../kv/core/messages/admin.js';
export type { ClusterTerms, Drift, HistoryKind, Horizon } from '../kv/core/messages/messages.js';
export type { VersionVector } from '../kv/core/model/version-vector.js';
export type { TieBreak } from '../kv/core/model/write.js';
export type { ClockKind } from '../kv/core/time/clock.js';
export type { Clocks } from '../kv/core/time/time-of-day.js';
export type { TlsOptions } from '../net/tls/options.js';
export { type EmbeddedReplica, type JoinOptions, type OpenOptions, openReplica } from './embedded.js';
export type * from './web/api.js';

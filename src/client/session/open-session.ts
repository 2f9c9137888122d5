import { randomBytes } from 'node:crypto';
import { BaristaError } from '../../base/errors.js';
import type { ClientId } from '../../base/ids.js';
import { DEFAULT_GUARANTEES, GUARANTEES, type Guarantee, Session as Needs } from '../../kv/core/sessions/session.js';
import type { KvOperation } from '../../kv/machine/kv.js';
import { checkOptions } from './call-options.js';
import type { Conflicts, ConflictsOptions, RetryAt, SessionOptions, Watch, WatchOptions } from './calls.js';
import { checkedCodec, utf8 } from './codecs.js';
import { checkedMs } from './deadline.js';
import { checkedUser } from './kept-history.js';
import { TIMEOUT_MS, WAIT_MS } from './limits.js';
import { CONFLICTS_OPTIONS, SESSION_OPTIONS, WATCH_OPTIONS } from './option-names.js';
import { PatchQueue } from './patch-queue.js';
import { ReplicaSession } from './replica-session.js';
import type { Route } from './route.js';
import type { Session } from './session.js';
import { checkedOnMissing, SessionRequests } from './session-requests.js';
import { decodeToken } from './token.js';
import type { ValueCodec } from './value-codec.js';

/** Names an internal option of a session: the beginning of its client ID, by which Barista recognizes its writes. */
export const CLIENT_PREFIX: unique symbol = Symbol('client prefix');

/** Opens a session over a route. Without a codec its values are strings. */
export function openSession<V>(route: Route, options: SessionOptions<V>): Session<V> {
  checkOptions(options, SESSION_OPTIONS, 'session');
  // Without a codec, V defaults to string.
  const codec = checkedCodec(options.codec ?? (utf8 as unknown as ValueCodec<V>));
  const timeoutMs = checkedMs('timeoutMs', options.timeoutMs ?? TIMEOUT_MS);
  const defaults = {
    timeoutMs,
    onMissing: checkedOnMissing(options.onMissing ?? 'wait'),
    waitMs: checkedMs('waitMs', options.waitMs ?? Math.min(WAIT_MS, timeoutMs)),
    retryAt: checkedRetryAt(options.retryAt ?? 'any-replica'),
    ...(options.user !== undefined && { user: checkedUser(options.user) }),
  };
  if (options.user !== undefined && route.queries === undefined) {
    const advice = "Connect with that user's token or certificate.";
    throw new BaristaError('ERR_OPTION', 'only the session of an embedded replica takes the option user', { advice });
  }
  const requests = new SessionRequests(route, openNeeds(route.cluster, options), defaults);
  return new ReplicaSession(requests, { codec, hidden: '', onInvalid: 'fail', patches: new PatchQueue() });
}

/** Opens a watch in a session of its own, which needs no earlier writes. */
export function openWatch<V>(
  route: Route,
  prefix: string,
  given: WatchOptions & { readonly codec?: ValueCodec<V> },
): Watch<V> {
  checkOptions(given, { codec: true, ...WATCH_OPTIONS }, 'watch');
  const { codec, ...options } = given;
  return openSession<V>(route, { guarantees: [], ...(codec === undefined ? {} : { codec }) }).watch(prefix, options);
}

/** Lists conflicts in a session of its own. */
export function openConflicts<V>(
  route: Route,
  given: ConflictsOptions & { readonly codec?: ValueCodec<V> },
): Conflicts<V> {
  checkOptions(given, { codec: true, ...CONFLICTS_OPTIONS }, 'conflicts');
  const { codec, ...options } = given;
  return openSession<V>(route, { guarantees: [], ...(codec === undefined ? {} : { codec }) }).conflicts(options);
}

/**
 * Every session gets a new client id, so that sessions resumed from one token, and the session that issued it, never
 * give two writes the same name.
 */
function openNeeds<V>(cluster: string, options: SessionOptions<V> & { [CLIENT_PREFIX]?: string }): Needs<KvOperation> {
  const { token, guarantees, [CLIENT_PREFIX]: prefix = '' } = options;
  const client = (prefix + randomBytes(12).toString('base64url')) as ClientId;
  if (token === undefined) return new Needs(client, guaranteesOf(guarantees));
  if (guarantees !== undefined) {
    throw new BaristaError(
      'ERR_OPTION',
      'guarantees cannot be combined with token: a resumed session keeps its guarantees',
    );
  }
  return Needs.resume(client, decodeToken(token, cluster));
}

function guaranteesOf(asked: SessionOptions['guarantees']): readonly Guarantee[] {
  if (asked === undefined) return DEFAULT_GUARANTEES;
  if (!Array.isArray(asked)) throw new BaristaError('ERR_OPTION', 'guarantees must be an array of names');
  const wrong = asked.find((guarantee) => guarantee !== 'causal' && !GUARANTEES.includes(guarantee));
  if (wrong !== undefined) {
    throw new BaristaError(
      'ERR_OPTION',
      `unknown guarantee "${wrong}"; the guarantees are ${GUARANTEES.join(', ')} and causal`,
    );
  }
  return GUARANTEES.filter((guarantee) => asked.includes(guarantee) || asked.includes('causal'));
}

function checkedRetryAt(retryAt: RetryAt): RetryAt {
  if (retryAt === 'any-replica' || retryAt === 'first-replica') return retryAt;
  throw new BaristaError('ERR_OPTION', `retryAt must be any-replica or first-replica, not ${retryAt}`);
}

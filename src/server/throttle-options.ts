import { checkId } from '../base/checks.js';
import { BaristaError } from '../base/errors.js';
import { checkThrottle, type ThrottleOptions } from '../base/flow/link-limit.js';
import type { ReplicaId } from '../base/ids.js';
import { checkOptions } from '../client/session/call-options.js';
import { kindName } from '../client/session/kind-name.js';
import type { ThrottleRequest } from '../kv/core/messages/admin.js';

interface Options {
  readonly throttle?: Readonly<Record<string, ThrottleOptions>> | undefined;
  readonly hubThrottle?: ThrottleOptions | undefined;
}

/** Checks a program's throttle of a peer, or with null of the hub. Throws ERR_OPTION or ERR_INVALID_ID. */
export function throttleOf(peer: string | null, options: ThrottleOptions): ThrottleRequest {
  checkOptions<ThrottleOptions>(options, { bytesPerSecond: true, paused: true }, 'throttle');
  const wrong = (peer === null ? null : checkId(peer)) ?? checkThrottle(options);
  if (wrong !== null) throw wrong;
  return { peer: peer as ReplicaId | null, ...options };
}

/** The throttles among the options of `openReplica`. */
export function throttlesOf({ throttle = {}, hubThrottle }: Options): readonly ThrottleRequest[] {
  if (typeof throttle !== 'object' || throttle === null || Array.isArray(throttle))
    throw new BaristaError(
      'ERR_OPTION',
      `throttle must be an object with the IDs of replicas, not ${kindName(throttle)}`,
    );
  const ofPeers = Object.entries(throttle).map(([peer, options]) => throttleOf(peer, options));
  return hubThrottle === undefined ? ofPeers : [...ofPeers, throttleOf(null, hubThrottle)];
}

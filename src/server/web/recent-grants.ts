import { createHash } from 'node:crypto';
import { BaristaError } from '../../base/errors.js';
import type { Clock } from '../../base/time.js';
import { isUserName } from '../../device/protocol/values.js';
import type { RequestHeaders } from './api.js';
import type { WebGrant } from './http.js';
import { GRANT_MS, GRANTS_MAX } from './limits.js';

/** The headers that differ between the pieces of a transfer, and those by which proxies trace single requests. */
const OF_PIECE =
  /^(?:range|upload-offset|content-(?:length|type)|accept-encoding|x-request-id|x-amzn-trace-id|cf-ray|traceparent)$/;

interface Recent {
  readonly user: string;
  readonly grant: Promise<WebGrant>;
  until: number;
}

/** Lets the pieces of a device's attachments share one authentication, as the messages of its connection do. */
export class RecentGrants {
  /** By the digest of all other headers, oldest first. */
  readonly #recent = new Map<string, Recent>();
  readonly #clock: Clock;

  constructor(clock: Clock) {
    this.#clock = clock;
  }

  /** `authenticate` receives the user that the header `Barista-User` names. */
  grantOf(headers: RequestHeaders, authenticate: (user: string) => Promise<WebGrant>): Promise<WebGrant> {
    const name = digestOf(headers);
    const now = this.#clock.now();
    const known = this.#recent.get(name);
    if (known !== undefined && now < known.until) return known.grant;
    const user = userOf(headers);
    const recent = { user, grant: authenticate(user), until: now + GRANT_MS };
    this.#recent.delete(name);
    this.#recent.set(name, recent);
    for (const [oldest, { until }] of this.#recent) {
      if (this.#recent.size <= GRANTS_MAX && now < until) break;
      this.#recent.delete(oldest);
    }
    recent.grant.then(
      ({ expiresAt }) => {
        recent.until = Math.min(recent.until, expiresAt ?? recent.until);
      },
      () => this.#recent.get(name) === recent && this.#recent.delete(name),
    );
    return recent.grant;
  }

  forget(headers: RequestHeaders): void {
    this.#recent.delete(digestOf(headers));
  }

  revoke(user: string): void {
    for (const [name, recent] of this.#recent) if (recent.user === user) this.#recent.delete(name);
  }
}

function digestOf(headers: RequestHeaders): string {
  const lasting = Object.entries(headers).filter(([name]) => !OF_PIECE.test(name));
  return createHash('sha256').update(JSON.stringify(lasting.sort())).digest('base64');
}

function userOf(headers: RequestHeaders): string {
  try {
    const user = decodeURIComponent(String(headers['barista-user']));
    if (isUserName(user)) return user;
  } catch {
    // The message below describes every invalid name.
  }
  throw new BaristaError('ERR_OPTION', 'the header Barista-User must be a percent-encoded user name');
}

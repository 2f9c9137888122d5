import { kindName } from '../client/session/kind-name.js';
import type { DeviceOptions } from './api.js';

/** One result of the token function. Its identity tells a request whether a newer one has arrived meanwhile. */
export interface Credential {
  readonly token: string | undefined;
}

/** The one source of a device's token, for keys and for content. Its methods reject if the token function fails. */
export class Credentials {
  readonly #token: DeviceOptions['token'];
  #last: Credential | null = null;
  /** The latest call of the token function, while it runs. */
  #asking: Promise<Credential> | null = null;

  constructor(token: DeviceOptions['token']) {
    this.#token = token;
  }

  /** Calls the token function, as each connection does. Later requests share the result. */
  renew(): Promise<Credential> {
    const asking = this.#ask().then(
      (credential) => {
        if (this.#asking === asking) {
          this.#last = credential;
          this.#asking = null;
        }
        return credential;
      },
      (thrown) => {
        if (this.#asking === asking) this.#asking = null;
        throw thrown;
      },
    );
    this.#asking = asking;
    return asking;
  }

  /** The last token. With `refused`, a later one than that: all requests that it failed share one call. */
  async current(refused?: Credential): Promise<Credential> {
    return this.#last !== null && this.#last !== refused ? this.#last : (this.#asking ?? this.renew());
  }

  /** Stops waiting for a call of the token function that does not return, so that the next request makes another. */
  abandon(): void {
    this.#asking = null;
  }

  async #ask(): Promise<Credential> {
    const token: unknown = await (typeof this.#token === 'function' ? this.#token() : this.#token);
    if (typeof token === 'string' || token == null) return { token: token ?? undefined };
    throw new TypeError(`it returned ${kindName(token)}`);
  }
}

/** Whether the server at each origin allows cookies. Those that allow every origin do not. */
const allowsCookies = new Map<string, boolean>();

/**
 * A `fetch` that sends the server's cookies from a page of another origin too, as a WebSocket does. A browser hides the
 * response unless the server allows that, so the request may be repeated without them. It must be idempotent.
 */
export async function fetchWithCookies(url: string, init: RequestInit): Promise<Response> {
  const { origin } = new URL(url);
  if (origin === ((globalThis as { readonly origin?: string }).origin ?? origin)) return fetch(url, init);
  let failure: unknown = new TypeError('the server now allows cookies');
  if (allowsCookies.get(origin) !== false) {
    try {
      const response = await fetch(url, { ...init, credentials: 'include' });
      allowsCookies.set(origin, true);
      return response;
    } catch (thrown) {
      // After a failure the server is tested again, in case its configuration has changed.
      if (init.signal?.aborted || allowsCookies.delete(origin)) throw thrown;
      failure = thrown;
    }
  }
  const response = await fetch(url, init);
  if (!response.headers.has('access-control-allow-credentials')) {
    // The error page of a proxy says nothing about the server.
    if (response.ok) allowsCookies.set(origin, false);
    return response;
  }
  // The server does allow cookies, so its answer to a request without them does not count.
  allowsCookies.set(origin, true);
  throw failure;
}

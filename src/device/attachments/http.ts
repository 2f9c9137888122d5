import { Pace } from '../../attachments/pace.js';
import { BaristaError } from '../../base/errors.js';
import { onAbort } from '../../client/on-abort.js';
import { type Credentials, fetchWithCookies } from '../credentials.js';
import { fromWireError } from '../protocol/values.js';
import type { Held } from './contents.js';

/** How long a request may take by default. A piece is sized to take a quarter of a second. */
export const REQUEST_MS = 30_000;

interface Piece {
  readonly method: 'GET' | 'PATCH';
  readonly headers: Readonly<Record<string, string>>;
  readonly body?: Uint8Array;
}

/** Sends the pieces of content over HTTP, apart from the connection that syncs. */
export class ContentHttp {
  readonly pace = new Pace();
  readonly #credentials: Credentials;
  readonly #inFlight = new Set<AbortController>();

  constructor(credentials: Credentials) {
    this.#credentials = credentials;
  }

  /** Resolves to the body of the reply. */
  async send(
    server: string,
    { key, hash, size }: Held,
    piece: Piece,
    timeoutMs = REQUEST_MS,
    signal?: AbortSignal,
  ): Promise<Uint8Array> {
    const controller = new AbortController();
    const abort = (): void => controller.abort();
    const timer = setTimeout(abort, timeoutMs);
    const stopListening = onAbort(signal, abort);
    this.#inFlight.add(controller);
    let [status, error] = [0, null as BaristaError | null];
    try {
      // In the path, URL parsers would resolve a key such as "..".
      const url = `${server}/attachments?${new URLSearchParams({ key, hash, size: `${size}` })}`;
      const request = (token: string | undefined): Promise<Response> => {
        const headers = { ...piece.headers, ...(token !== undefined && { authorization: `Bearer ${token}` }) };
        return fetchWithCookies(url, { ...piece, headers, signal: controller.signal } as RequestInit);
      };
      const first = await this.#credentials.current();
      let response = await request(first.token);
      if (response.status === 401 || response.status === 403) {
        await response.arrayBuffer();
        response = await request((await this.#credentials.current(first)).token);
      }
      const body = new Uint8Array(await response.arrayBuffer());
      ({ status } = response);
      if (status === (piece.body === undefined ? 206 : 200)) return body;
      error = fromWireError(JSON.parse(new TextDecoder().decode(body)).error);
    } catch (cause) {
      error = new BaristaError('ERR_CONN', `cannot transfer an attachment with ${server}`, { cause });
    } finally {
      clearTimeout(timer);
      stopListening();
      this.#inFlight.delete(controller);
    }
    if (status === 0) this.#credentials.abandon();
    // Unlike a missing permission, an expired token is a reason to try again.
    throw status === 401 ? error.told(error.message, 'ERR_CONN') : error;
  }

  close(): void {
    for (const controller of this.#inFlight) controller.abort();
  }
}

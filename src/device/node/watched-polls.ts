import type { WebSocketRoute } from '../../net/dial-websocket.js';
import { PING_AFTER_MS, SLOWEST_BYTES_PER_MS } from '../../net/limits.js';
import type { Fetch } from '../transport.js';
import { RequestWatch } from './request-watch.js';

type Request = Parameters<Fetch>[1];
type Reply = Awaited<ReturnType<Fetch>>;

interface WatchedPollsParts extends WebSocketRoute {
  readonly server: string;
  readonly awaitsReply: () => boolean;
  readonly dead: (silentMs: number) => void;
}

/**
 * Notices that the requests of a polling channel have died while data is in flight. HTTP has no ping, and shows nothing of
 * an upload before its end. So a request is watched only if the speed of the last one says that it should end soon.
 */
export class WatchedPolls {
  readonly #watch: RequestWatch;
  #arriving = 0;
  /** The expected duration of the upload in flight; null if there is none. */
  #uploadMs: number | null = null;
  #lastUpload = { length: 0, ms: 0 };

  constructor({ server, proxy, cuts, awaitsReply, dead }: WatchedPollsParts) {
    this.#watch = new RequestWatch({
      url: new URL(server),
      proxy,
      cuts,
      isWaiting: () =>
        this.#uploadMs === null ? this.#arriving > 0 || awaitsReply() : this.#uploadMs <= PING_AFTER_MS,
      dead,
    });
  }

  async fetch(url: string, request: Request, send: () => Promise<Response>): Promise<Reply> {
    const isUpload = url.endsWith('/send');
    if (!isUpload && !url.endsWith('/poll')) return send();
    const response = await (isUpload ? this.#upload(request.body.length, send) : send());
    this.#watch.noteResponse();
    if (!request.signal.aborted) this.#watch.start();
    return { status: response.status, text: () => this.#read(response) };
  }

  stop(): void {
    this.#watch.stop();
  }

  async #upload(length: number, send: () => Promise<Response>): Promise<Response> {
    const since = performance.now();
    const last = this.#lastUpload;
    const byLast = last.length === 0 ? Number.POSITIVE_INFINITY : last.ms * Math.max(1, length / last.length);
    this.#uploadMs = Math.min(byLast, length / SLOWEST_BYTES_PER_MS);
    this.#watch.start();
    const response = await send();
    this.#uploadMs = null;
    this.#lastUpload = { length, ms: performance.now() - since };
    return response;
  }

  async #read({ body }: Response): Promise<string> {
    this.#arriving += 1;
    const bytes = await this.#watch.read(body);
    this.#arriving -= 1;
    return bytes.toString();
  }
}

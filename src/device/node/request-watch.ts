import { addressOfUrl } from '../../base/address.js';
import { webProbeOf } from '../../net/dial-http.js';
import type { HttpProxy } from '../../net/proxy.js';
import { type Cuts, SilenceWatch, type WatchedConnection } from '../../net/silence-watch.js';

interface RequestWatchParts extends Pick<WatchedConnection, 'isWaiting' | 'dead'> {
  readonly url: URL;
  readonly proxy: HttpProxy | undefined;
  readonly cuts: Cuts;
}

/** A `SilenceWatch` for HTTP requests. They have no ping, so the only signs of life are the parts of a response. */
export class RequestWatch {
  readonly #watch: SilenceWatch;
  #heard = 0;

  constructor({ url, proxy, cuts, isWaiting, dead }: RequestWatchParts) {
    this.#watch = new SilenceWatch(
      {
        isWaiting,
        heard: () => this.#heard,
        localAddress: () => undefined,
        ping: () => undefined,
        probe: webProbeOf(addressOfUrl(url), url.protocol === 'https:', proxy),
        dead,
      },
      cuts,
    );
  }

  start(): void {
    this.#watch.start();
  }

  stop(): void {
    this.#watch.stop();
  }

  /** Records that the headers of a response have arrived. */
  noteResponse(): void {
    this.#heard += 1;
  }

  /** Reads a whole body. Each chunk counts as a sign of life. */
  async read(body: Response['body']): Promise<Buffer<ArrayBuffer>> {
    const chunks: Uint8Array[] = [];
    for await (const chunk of body ?? []) {
      chunks.push(chunk);
      this.#heard += 1;
    }
    return Buffer.concat(chunks);
  }
}

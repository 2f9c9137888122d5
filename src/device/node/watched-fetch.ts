import { addressOfUrl } from '../../base/address.js';
import { onAbort } from '../../client/on-abort.js';
import { type HttpRequest, webProbeOf } from '../../net/dial-http.js';
import type { HttpProxy } from '../../net/proxy.js';
import { Cuts, SilenceWatch } from '../../net/silence-watch.js';

type Send = (url: string, request: HttpRequest) => Promise<Response>;

/**
 * Ends a request for an attachment whose connection has died. A piece takes a fraction of a second, so a long silence is
 * worth a probe. The response is returned once it is whole.
 */
export function watchedFetch(send: Send, proxy: HttpProxy | undefined): Send {
  const cuts = new Cuts();
  /** The requests in flight, with their servers. Those to one server are cut together, which counts as one cut. */
  const inFlight = new Map<AbortController, string>();
  return async (address, request) => {
    const url = new URL(address);
    const cut = new AbortController();
    let heard = 0;
    const watch = new SilenceWatch(
      {
        isWaiting: () => !cut.signal.aborted,
        heard: () => heard,
        localAddress: () => undefined,
        ping: () => undefined,
        probe: webProbeOf(addressOfUrl(url), url.protocol === 'https:', proxy),
        dead: (silentMs) => {
          const reason = new Error(`no data received for ${silentMs} ms`);
          for (const [other, origin] of inFlight) if (origin === url.origin) other.abort(reason);
        },
      },
      cuts,
    );
    request.signal.throwIfAborted();
    const stopListening = onAbort(request.signal, () => cut.abort(request.signal.reason));
    inFlight.set(cut, url.origin);
    watch.start();
    try {
      const { status, headers, body } = await send(address, { ...request, signal: cut.signal });
      const chunks: Uint8Array[] = [];
      heard += 1;
      for await (const chunk of body ?? []) {
        chunks.push(chunk);
        heard += 1;
      }
      cuts.forget();
      return new Response(body && Buffer.concat(chunks), { status, headers });
    } finally {
      watch.stop();
      inFlight.delete(cut);
      stopListening();
    }
  };
}

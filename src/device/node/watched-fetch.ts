import { onAbort } from '../../client/on-abort.js';
import type { HttpRequest } from '../../net/dial-http.js';
import type { HttpProxy } from '../../net/proxy.js';
import { Cuts } from '../../net/silence-watch.js';
import { RequestWatch } from './request-watch.js';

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
    const watch = new RequestWatch({
      url,
      proxy,
      cuts,
      isWaiting: () => !cut.signal.aborted,
      dead: (silentMs) => {
        const reason = new Error(`no data received for ${silentMs} ms`);
        for (const [other, origin] of inFlight) if (origin === url.origin) other.abort(reason);
      },
    });
    request.signal.throwIfAborted();
    const stopListening = onAbort(request.signal, () => cut.abort(request.signal.reason));
    inFlight.set(cut, url.origin);
    watch.start();
    try {
      const { status, headers, body } = await send(address, { ...request, signal: cut.signal });
      watch.noteResponse();
      const bytes = await watch.read(body);
      cuts.forget();
      return new Response(body && bytes, { status, headers });
    } finally {
      watch.stop();
      inFlight.delete(cut);
      stopListening();
    }
  };
}

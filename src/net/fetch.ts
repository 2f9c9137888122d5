import { setTimeout as pause } from 'node:timers/promises';
import { dialedFetch, type HttpRequest } from './dial-http.js';
import { isLookupSlow, lookUp } from './lookup.js';

/** How long `fetch` is tried alone. */
const RIVAL_MS = 1_000;

/** The origins at which `dialedFetch` has won the last race. */
const dialed = new Set<string>();

/**
 * A `fetch` that also reaches a host with a dead address over a slow link. The global `fetch` comes first, because it has the
 * program's proxy and certificates, but it cannot be told how to connect. If it fails or is slow, and the host has several
 * addresses or a slow lookup, `dialedFetch` races it. Only a request that `isRepeatable` is sent twice. The others follow the last winner.
 */
export async function fetchFromAnyAddress(
  address: string | URL,
  init: HttpRequest & { readonly redirect?: 'manual' },
  isRepeatable: boolean,
): Promise<Response> {
  const url = new URL(address);
  if (!isRepeatable) return dialed.has(url.origin) ? dialedFetch(url, init) : fetch(address, init);
  init.signal.throwIfAborted();
  const [usual, rival] = [new AbortController(), new AbortController()];
  // The caller's signal also ends the winner's body.
  init.signal.addEventListener('abort', () => {
    for (const one of [usual, rival]) one.abort(init.signal.reason);
  });
  const fetched = fetch(address, { ...init, signal: usual.signal });
  const compete = async (): Promise<Response> => {
    const { signal } = rival;
    const failed = new Promise((resolve) => fetched.catch(resolve));
    await Promise.race([failed, pause(RIVAL_MS, null, { signal })]);
    if (!(await isWorthDialing(url.hostname, signal))) throw new Error('the host has no other address');
    const response = await dialedFetch(url, { ...init, signal });
    if (init.redirect !== 'manual' && response.headers.has('location')) throw new Error('only fetch follows redirects');
    return response;
  };
  const winner = await Promise.any([
    fetched.then((response) => ({ response, loser: rival })),
    compete().then((response) => ({ response, loser: usual })),
  ]).catch(() => {
    rival.abort();
    return null;
  });
  if (winner === null) return fetched;
  winner.loser.abort();
  if (winner.loser === usual) dialed.add(url.origin);
  else dialed.delete(url.origin);
  return winner.response;
}

/** `fetch` repeats a slow lookup for each connection, and counts it against its limit for connecting. */
function isWorthDialing(host: string, signal: AbortSignal): Promise<boolean> {
  return new Promise((resolve) => {
    signal.throwIfAborted();
    const cancel = lookUp(host, (error, all) => resolve(error === null && (all.length > 1 || isLookupSlow(host))));
    signal.addEventListener('abort', () => {
      cancel();
      resolve(false);
    });
  });
}

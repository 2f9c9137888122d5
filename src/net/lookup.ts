import dns from 'node:dns';
import { isIP } from 'node:net';
import { LOOKUP_KEPT_MS, LOOKUP_MS_MAX, LOOKUPS_KEPT_MAX, QUICK_LOOKUP_MS_MAX } from './limits.js';

/*
 * A lookup cannot be cancelled, and occupies one of the few threads that the process has for them. So all callers share
 * the lookup of a name. A slow answer is kept for a while, because its callers may have given up, and will try again.
 */

type Found = (error: Error | null, addresses: readonly string[]) => void;

const running = new Map<string, { readonly since: number; readonly callers: Set<Found> }>();
const kept = new Map<string, { readonly until: number; readonly addresses: readonly string[] }>();

/** Finds the IP addresses of a host. Completes once, asynchronously. The returned function cancels the wait. */
export function lookUp(host: string, found: Found): () => void {
  let isOver = false;
  let timer: NodeJS.Timeout | undefined;
  const cancel = (): void => {
    isOver = true;
    clearTimeout(timer);
    running.get(host)?.callers.delete(end);
  };
  const end: Found = (error, addresses) => {
    if (isOver) return;
    cancel();
    found(error, addresses);
  };
  const known = isIP(host) === 0 ? keptFor(host) : [host];
  if (known !== null) process.nextTick(end, null, known);
  else {
    timer = setTimeout(() => end(new Error(`no answer within ${LOOKUP_MS_MAX / 1_000} s`), []), LOOKUP_MS_MAX);
    const lookup = running.get(host);
    if (lookup === undefined) start(host, new Set([end]));
    else lookup.callers.add(end);
  }
  return cancel;
}

/** Discards a kept answer that has led nowhere. A login page answers every name with its own address. */
export function forgetLookup(host: string): void {
  kept.delete(host);
}

/** True if the current or the last lookup of the host is known to be slow. */
export function isLookupSlow(host: string): boolean {
  const since = running.get(host)?.since;
  return since === undefined ? keptFor(host) !== null : performance.now() - since > QUICK_LOOKUP_MS_MAX;
}

function keptFor(host: string): readonly string[] | null {
  const answer = kept.get(host);
  return answer !== undefined && performance.now() < answer.until ? answer.addresses : null;
}

function start(host: string, callers: Set<Found>): void {
  const since = performance.now();
  running.set(host, { since, callers });
  const answered = (error: Error | null, all: readonly { readonly address: string }[] = []): void => {
    running.delete(host);
    const [now, addresses] = [performance.now(), all.map(({ address }) => address)];
    if (error === null && now - since > QUICK_LOOKUP_MS_MAX) {
      if (kept.size >= LOOKUPS_KEPT_MAX) kept.clear();
      kept.set(host, { until: now + LOOKUP_KEPT_MS, addresses });
    }
    for (const caller of callers) caller(error, addresses);
  };
  try {
    dns.lookup(host, { all: true }, answered);
  } catch (thrown) {
    // The name is not valid.
    process.nextTick(answered, thrown);
  }
}

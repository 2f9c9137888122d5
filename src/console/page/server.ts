import { useEffect, useState } from 'preact/hooks';
import type { CallName, Failure, ReplyOf, RequestOf } from '../calls.js';

/** Local storage belongs to one origin, including its port, and so to one console. */
const TOKEN = 'barista-console';
/** A reply is stale once its refresh has taken this many milliseconds. */
const OVERDUE_MS = 3_000;
/** After a slow call, a refresh waits this many times its duration, so that an open page is a small load. */
const REST_FACTOR = 4;
const REST_MS_MAX = 30_000;

export const SIGNED_OUT = 'SIGNED_OUT';

/** Rejects with a `Failure`. */
async function post(path: string, request: object, signal: AbortSignal | null = null): Promise<unknown> {
  const headers = { authorization: `Bearer ${localStorage.getItem(TOKEN)}`, 'content-type': 'application/json' };
  const [status, reply] = await fetch(path, { method: 'POST', headers, body: JSON.stringify(request), signal })
    .then(async (response) => [response.status, await response.json()] as const)
    .catch(() =>
      Promise.reject({
        code: 'ERR_CONN',
        message: 'the console does not respond',
        advice: 'If it was stopped, start it again and open its new link.',
      }),
    );
  return status === 200 ? reply : Promise.reject(status === 401 ? { ...reply, code: SIGNED_OUT } : reply);
}

/** Exchanges the secret of the link, if there is one, for a token. The first call reports a failure. */
export async function signIn(): Promise<void> {
  const secret = /^#([\da-f]+)$/.exec(location.hash)?.[1];
  if (secret === undefined) return;
  history.replaceState(null, '', '#/cluster');
  await post('/sign-in', { secret }).then(
    (token) => localStorage.setItem(TOKEN, String(token)),
    () => undefined,
  );
}

export function call<Name extends CallName>(
  name: Name,
  request: RequestOf<Name>,
  signal?: AbortSignal,
): Promise<ReplyOf<Name>> {
  return post(`/call/${name}`, request, signal) as Promise<ReplyOf<Name>>;
}

const changes = new EventTarget();

/** Refreshes everything that is shown, after an action. */
export function refreshAll(): void {
  changes.dispatchEvent(new Event('change'));
}

export interface Polled<Reply> {
  /** The last reply to this request. It is stale if there is a `failure`, or if it `isOverdue`. */
  readonly reply?: Reply;
  readonly repliedAt?: number;
  readonly failure?: Failure;
  readonly isOverdue?: boolean;
}

/** Makes a call, and repeats it every `periodMs` and after each action. A null request makes none. */
export function usePolled<Name extends CallName>(
  name: Name,
  request: RequestOf<Name> | null,
  periodMs: number | null = 2_000,
): Polled<ReplyOf<Name>> {
  const asked = JSON.stringify(request);
  const [state, setState] = useState<Polled<ReplyOf<Name>> & { readonly asked: string }>({ asked });
  useEffect(() => {
    if (request === null) return;
    let [timer, running] = [0, new AbortController()];
    const stop = (): void => {
      clearTimeout(timer);
      running.abort();
    };
    const update = (news: Polled<ReplyOf<Name>>): void =>
      setState((old) => ({ ...(old.asked === asked ? old : { asked }), ...news }));
    const poll = async (): Promise<void> => {
      stop();
      running = new AbortController();
      const [{ signal }, began] = [running, Date.now()];
      timer = setTimeout(() => update({ isOverdue: true }), OVERDUE_MS);
      const outcome = await call(name, request, signal).then(
        (reply) => ({ reply }),
        (failure: Failure) => ({ failure }),
      );
      if (signal.aborted) return;
      clearTimeout(timer);
      if ('reply' in outcome) setState({ asked, repliedAt: Date.now(), ...outcome });
      else update({ isOverdue: false, ...outcome });
      // The cluster's view waits for slow replicas, which costs them nothing.
      const restMs = 'reply' in outcome && name !== 'cluster' ? REST_FACTOR * (Date.now() - began) : 0;
      if (periodMs !== null) timer = setTimeout(poll, Math.max(periodMs, Math.min(restMs, REST_MS_MAX)));
    };
    void poll();
    changes.addEventListener('change', poll);
    return () => {
      stop();
      changes.removeEventListener('change', poll);
    };
  }, [name, asked, periodMs]);
  return state.asked === asked ? state : {};
}

export interface Action {
  readonly isBusy: boolean;
  readonly failure: Failure | undefined;
  /** Does nothing while an earlier run is in progress. */
  run(work: () => Promise<unknown>): void;
}

export function useAction(): Action {
  const [{ isBusy, failure }, setState] = useState<{ isBusy: boolean; failure?: Failure }>({ isBusy: false });
  const run = (work: () => Promise<unknown>): void => {
    if (isBusy) return;
    setState({ isBusy: true });
    work()
      .then(
        () => setState({ isBusy: false }),
        (failure: Failure) => setState({ isBusy: false, failure }),
      )
      .finally(refreshAll);
  };
  return { isBusy, failure, run };
}

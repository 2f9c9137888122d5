import http, { type ClientRequestArgs, type IncomingMessage } from 'node:http';
import https from 'node:https';
import type { Socket } from 'node:net';
import { type ConnectionOptions, connect } from 'node:tls';
import type { Address } from '../base/address.js';
import { DialError } from '../base/dial-error.js';
import { BaristaError, isError, messageOf } from '../base/errors.js';
import { systemCodeOf } from '../base/file-error.js';
import type { Done } from '../base/outcome.js';
import { STEP_ADVICE, type Step, StepError } from '../base/step-error.js';
import { noteCarrier } from './carrier.js';
import { dial } from './dial.js';
import { reach, secureForWeb, tlsReasonOf } from './dial-proxy.js';
import type { HttpProxy } from './proxy.js';
import { serverNameOf } from './server-name.js';
import { closeProbe, type Probe, probeOf } from './silence-watch.js';

/*
 * Lets HTTP and WebSocket clients connect with `dial`. Node.js abandons each address of a host but the last after 250 or
 * 500 ms, so on a slow link it never reaches a host whose last address is dead.
 */

/** The option `createConnection` of a request. */
type Connector = NonNullable<ClientRequestArgs['createConnection']>;

/** The errors that have ended a handshake. Callers get them unchanged, with the codes of Node.js. */
const OF_HANDSHAKES = new WeakSet<object>();

/** How long an idle connection is kept. */
const IDLE_MS = 4_000;

/**
 * Returns the option `createConnection` for a request. `signal` cancels the attempt to connect. The request's `timeout`
 * applies to each step but a lookup and a proxy's answer, which have their own.
 */
export function connector(isSecure: boolean, signal?: AbortSignal, proxy?: HttpProxy): Connector {
  return (options, created) => {
    const { timeout } = options;
    const address = { host: options.host as string, port: Number(options.port) };
    let timer: NodeJS.Timeout | undefined;
    let socket: Socket | undefined;
    let isOver = false;
    const end = (error: unknown): void => {
      if (isOver) return;
      isOver = true;
      cancel();
      clearTimeout(timer);
      signal?.removeEventListener('abort', abort);
      if (error !== null) socket?.destroy();
      created(error as Error | null, (error === null ? socket?.setTimeout(timeout ?? 0) : undefined) as Socket);
    };
    const abort = (): void => end(signal?.reason);
    const onStep = (step: Step): void => {
      clearTimeout(timer);
      if (timeout === undefined || step === 'lookup' || step === 'proxy') return;
      const why = `the ${step === 'tls' ? 'TLS handshake' : 'connection'} timed out`;
      timer = setTimeout(() => end(new DialError(address, step, why)), timeout);
    };
    const secure = (carrier: Socket): void => {
      const servername = serverNameOf(address.host);
      const secured = connect({ ...(options as ConnectionOptions), servername, socket: carrier });
      socket = secured;
      noteCarrier(secured, carrier);
      onStep('tls');
      // A request refuses a socket that has unread bytes, as it has during a handshake.
      secured.once('secureConnect', () => end(null));
      secured.on('error', (cause) => {
        if (!isOver) OF_HANDSHAKES.add(cause);
        end(cause);
      });
    };
    const connected: Done<Socket> = (outcome) => {
      if (!outcome.ok) return end(outcome.error);
      socket = outcome.value;
      if (!isSecure) return end(null);
      try {
        secure(socket);
      } catch (thrown) {
        // A key or a certificate is invalid.
        end(thrown);
      }
    };
    const cancel = dial(address, connected, { proxy, onStep });
    signal?.addEventListener('abort', abort);
    return undefined;
  };
}

/** A probe of a web server. Its certificate does not matter, since nothing is sent. */
export function webProbeOf(address: Address, isSecure: boolean, proxy: HttpProxy | undefined): Probe {
  if (!isSecure) return probeOf(address, { proxy });
  return (answered, onStep) => {
    const attempt = new AbortController();
    const parts = { name: address, signal: attempt.signal, onStep };
    void reach(address, proxy, parts)
      .then((carrier) => secureForWeb(carrier, address, parts))
      .then(closeProbe, () => undefined)
      .then(() => attempt.signal.aborted || answered());
    return () => attempt.abort();
  };
}

/** Names the step at which a request to a web server has failed, from an error of `dial`, `dialedFetch` or `ws`. */
export function webFailureOf(thrown: unknown): { readonly step: Step; readonly why: string; readonly advice: string } {
  // An aborted request has the reason in the cause.
  const cause = isError(thrown) && !(thrown instanceof BaristaError) ? (thrown.cause ?? thrown) : thrown;
  const step = StepError.stepOf(cause) ?? stepOfSystemError(cause);
  const why = cause instanceof DialError ? cause.why : tlsReasonOf(cause) || systemCodeOf(cause);
  return { step, why, advice: cause instanceof DialError && step === 'proxy' ? cause.advice : STEP_ADVICE[step] };
}

function stepOfSystemError(cause: unknown): Step {
  const syscall = isError(cause) && 'syscall' in cause ? cause.syscall : null;
  if (OF_HANDSHAKES.has(cause as object)) return 'tls';
  if (syscall === 'getaddrinfo') return 'lookup';
  if (syscall === 'connect' || cause instanceof AggregateError) return 'connection';
  return /certificate|SSL routines|TLS/i.test(messageOf(cause)) ? 'tls' : 'transfer';
}

/** The part of `fetch`'s options that `dialedFetch` supports. */
export interface HttpRequest {
  readonly method?: string;
  readonly headers?: Headers | Record<string, string>;
  readonly body?: string | Uint8Array;
  readonly signal: AbortSignal;
}

/** An agent passes the options of a request on to `createConnection`, except for `signal` and `timeout`. */
type AgentRequest = ClientRequestArgs & { readonly connector: Connector };

const POOLED = {
  createConnection: (({ connector, timeout: _, ...options }: AgentRequest, created) =>
    connector(options, created)) as Connector,
};

/** The pools of connections, by the proxy that they lead through. */
const AGENTS = new WeakMap<object, { readonly plain: http.Agent; readonly secure: https.Agent }>();

function agentOf(isSecure: boolean, proxy: HttpProxy | undefined): http.Agent {
  const agents = AGENTS.get(proxy ?? POOLED) ?? {
    plain: Object.assign(new http.Agent({ keepAlive: true, timeout: IDLE_MS }), POOLED),
    secure: Object.assign(new https.Agent({ keepAlive: true, timeout: IDLE_MS }), POOLED),
  };
  AGENTS.set(proxy ?? POOLED, agents);
  return isSecure ? agents.secure : agents.plain;
}

/**
 * A `fetch` that connects with `dial`, and follows no redirect. It speaks HTTP/1.1, where an aborted request closes its
 * connection. The global `fetch` may speak HTTP/2, and would send each retry into the same dead connection.
 */
export async function dialedFetch(
  url: URL,
  { method, headers, body, signal }: HttpRequest,
  proxy?: HttpProxy,
): Promise<Response> {
  signal.throwIfAborted();
  const isSecure = url.protocol === 'https:';
  const options: AgentRequest = {
    method,
    headers: Object.fromEntries(new Headers(headers)),
    signal,
    agent: agentOf(isSecure, proxy),
    connector: connector(isSecure, signal, proxy),
  };
  const response = await new Promise<IncomingMessage>((resolve, reject) => {
    (isSecure ? https : http).request(url, options, resolve).on('error', reject).end(body);
  });
  const status = response.statusCode as number;
  const isEmpty = [204, 205, 304].includes(status);
  if (isEmpty) response.resume();
  const fields = Object.entries(response.headers).map(([name, value]): [string, string] => [name, `${value}`]);
  return new Response(isEmpty ? null : response, { status, headers: fields });
}

import http, { type ClientRequestArgs, type IncomingMessage } from 'node:http';
import https from 'node:https';
import { isIP, type Socket } from 'node:net';
import { type ConnectionOptions, connect } from 'node:tls';
import { dial } from './dial.js';

/*
 * Lets HTTP and WebSocket clients connect with `dial`. Node.js abandons each address of a host but the last after 250 or
 * 500 ms, so on a slow link it never reaches a host whose last address is dead.
 */

/** The option `createConnection` of a request. */
type Connector = NonNullable<ClientRequestArgs['createConnection']>;

/** How long an idle connection is kept. */
const IDLE_MS = 4_000;

/** Returns the option `createConnection` for a request. `signal` cancels the attempt to connect. */
export function connector(isSecure: boolean, signal?: AbortSignal): Connector {
  return (options, created) => {
    const { timeout } = options;
    const host = options.host as string;
    const end = (error: unknown, socket?: Socket): void => {
      cancel();
      clearTimeout(timer);
      signal?.removeEventListener('abort', abort);
      created(error as Error | null, socket as Socket);
    };
    const abort = (): void => end(signal?.reason);
    const cancel = dial({ host, port: Number(options.port) }, (outcome) => {
      if (!outcome.ok) return end(outcome.error.cause);
      let socket = outcome.value;
      try {
        const servername = isIP(host) === 0 ? host : '';
        if (isSecure) socket = connect({ ...(options as ConnectionOptions), servername, socket });
      } catch (thrown) {
        // A key or a certificate is invalid.
        socket.destroy();
        return end(thrown);
      }
      end(null, socket.setTimeout(timeout ?? 0));
    });
    const timer = timeout === undefined ? undefined : setTimeout(end, timeout, new Error('the connection timed out'));
    signal?.addEventListener('abort', abort);
    return undefined;
  };
}

/** The part of `fetch`'s options that `dialedFetch` supports. */
export interface HttpRequest {
  readonly method?: string;
  readonly headers?: Headers | Record<string, string>;
  readonly body?: string;
  readonly signal: AbortSignal;
}

/** An agent passes the options of a request on to `createConnection`, except for `signal` and `timeout`. */
type AgentRequest = ClientRequestArgs & { readonly connector: Connector };

const POOLED = {
  createConnection: (({ connector, timeout: _, ...options }: AgentRequest, created) =>
    connector(options, created)) as Connector,
};
const PLAIN = Object.assign(new http.Agent({ keepAlive: true, timeout: IDLE_MS }), POOLED);
const SECURE = Object.assign(new https.Agent({ keepAlive: true, timeout: IDLE_MS }), POOLED);

/** A `fetch` that connects with `dial`. It uses no proxy, and follows no redirect. */
export async function dialedFetch(url: URL, { method, headers, body, signal }: HttpRequest): Promise<Response> {
  signal.throwIfAborted();
  const isSecure = url.protocol === 'https:';
  const options: AgentRequest = {
    method,
    headers: Object.fromEntries(new Headers(headers)),
    signal,
    agent: isSecure ? SECURE : PLAIN,
    connector: connector(isSecure, signal),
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

import { createHash, randomBytes } from 'node:crypto';
import { once } from 'node:events';
import { readFileSync } from 'node:fs';
import { createServer, type IncomingMessage, type ServerResponse } from 'node:http';
import type { AddressInfo } from 'node:net';
import { BaristaError, messageOf, toBaristaError } from '../../base/errors.js';
import { parseLimited } from '../../base/json-scanner.js';
import { OriginPolicy } from '../../server/web/origins.js';
import { type Answers, answer, isCallName } from './answers.js';
import { failureOf } from './failure.js';

/** True if scripts/bundle.mjs has bundled the command line into a few files. */
declare const IS_BUNDLED: true | undefined;

/** Room for a value of 1 MiB in which JSON escapes every byte. */
const REQUEST_BYTES_MAX = 8 * 1024 * 1024;
const LOGIN_BYTES_MAX = 1_024;
const CONNECTIONS_MAX = 256;
const REQUEST_MS_MAX = 30_000;
/** The maximum number of browsers that are signed in. One more signs out the first. */
const BROWSERS_MAX = 64;

/** The files that scripts/bundle-console.mjs writes, by path. */
const FILES: Readonly<Record<string, readonly [name: string, type: string]>> = {
  '/': ['console.html', 'text/html; charset=utf-8'],
  '/console.js': ['console.js', 'text/javascript; charset=utf-8'],
  '/console-editor.js': ['console-editor.js', 'text/javascript; charset=utf-8'],
  '/console.css': ['console.css', 'text/css; charset=utf-8'],
  '/console.svg': ['console.svg', 'image/svg+xml'],
};

const HEADERS = {
  'content-security-policy':
    "default-src 'none'; script-src 'self'; style-src 'self'; img-src 'self'; connect-src 'self'; base-uri 'none'; " +
    "form-action 'none'; frame-ancestors 'none'; require-trusted-types-for 'script'",
  'cross-origin-opener-policy': 'same-origin',
  'cross-origin-resource-policy': 'same-origin',
  'x-content-type-options': 'nosniff',
  'cache-control': 'no-store',
};

const SIGN_IN = 'Open the newest link in the terminal that runs the console.';

/**
 * Serves the page and its calls on loopback. Returns a URL whose fragment is a one-time secret, which the page exchanges
 * for a bearer token. `onNextUrl` then gets a new one. A cookie would not do: browsers send it to every port of the
 * host, and so to the servers of other local users.
 */
export async function serveConsole(port: number, answers: Answers, onNextUrl: (url: string) => void): Promise<string> {
  const folder = new URL(typeof IS_BUNDLED === 'boolean' ? './' : '../../bin/', import.meta.url);
  const files = new Map(
    Object.entries(FILES).map(([path, [name, type]]) => [path, { type, body: readFileSync(new URL(name, folder)) }]),
  );
  const server = createServer({ requestTimeout: REQUEST_MS_MAX, headersTimeout: REQUEST_MS_MAX });
  server.maxConnections = CONNECTIONS_MAX;
  await once(server.listen(port, '127.0.0.1'), 'listening').catch((cause) => {
    const advice = 'Choose another --port, or omit it.';
    throw new BaristaError('ERR_START', `cannot listen on 127.0.0.1:${port}: ${messageOf(cause)}`, { cause, advice });
  });
  const origin = `http://127.0.0.1:${(server.address() as AddressInfo).port}`;
  const policy = new OriginPolicy([origin], [], true);
  let secret = newSecret();
  /** Only hashes are compared, so that the time of a comparison reveals nothing. */
  const tokens = new Set<string>();

  const signIn = (given: unknown): string | null => {
    if (typeof given !== 'string' || hashOf(given) !== hashOf(secret)) return null;
    const token = newSecret();
    tokens.add(hashOf(token));
    for (const old of [...tokens].slice(0, -BROWSERS_MAX)) tokens.delete(old);
    secret = newSecret();
    onNextUrl(`${origin}/#${secret}`);
    return token;
  };

  const respond = async (request: IncomingMessage, response: ServerResponse): Promise<void> => {
    const { method, url = '', headers } = request;
    const deny = (status: number, message: string): void =>
      sendFailure(response, status, new BaristaError('ERR_DENIED', message, { advice: SIGN_IN }));
    const file = method === 'GET' ? files.get(url) : undefined;
    // A link on another site, such as a terminal in a browser, may open the page. It holds no data, and cannot be framed.
    if (url === '/' && file !== undefined) delete headers['sec-fetch-site'];
    if (policy.refusalOf(request) !== null) return deny(403, 'the console serves only its own page, on this machine');
    if (file !== undefined) return send(response, 200, file.type, file.body);
    if (method === 'POST' && url === '/sign-in') {
      const token = signIn(Reflect.get(await bodyOf(request, LOGIN_BYTES_MAX), 'secret'));
      return token === null ? deny(401, 'this link was already used, or is wrong') : sendJson(response, 200, token);
    }
    const name = url.replace(/^\/call\//, '');
    if (method !== 'POST' || !isCallName(name)) return send(response, 404, 'text/plain', 'Not found\n');
    if (!tokens.has(hashOf(headers.authorization?.replace(/^Bearer /, '') ?? ''))) {
      return deny(401, 'this browser is not signed in');
    }
    const gone = new AbortController();
    response.once('close', () => gone.abort());
    sendJson(response, 200, await answer(answers, name, await bodyOf(request, REQUEST_BYTES_MAX), gone.signal));
  };
  server.on('request', (request: IncomingMessage, response: ServerResponse) => {
    respond(request, response).catch((thrown) => sendFailure(response, 422, toBaristaError(thrown)));
  });
  return `${origin}/#${secret}`;
}

function newSecret(): string {
  return randomBytes(24).toString('hex');
}

function hashOf(secret: string): string {
  return createHash('sha256').update(secret).digest('hex');
}

async function bodyOf(request: IncomingMessage, bytesMax: number): Promise<object> {
  const chunks: Buffer[] = [];
  let bytes = 0;
  // The rest of a large request is discarded, since a browser reads no reply before it has sent all.
  for await (const chunk of request) {
    bytes += chunk.length;
    if (bytes <= bytesMax) chunks.push(chunk);
  }
  if (bytes > bytesMax) throw new BaristaError('ERR_OPTION', `the request is larger than ${bytesMax} bytes`);
  try {
    return Object(parseLimited(Buffer.concat(chunks).toString()));
  } catch (cause) {
    throw new BaristaError('ERR_OPTION', 'the request is not JSON', { cause });
  }
}

function send(response: ServerResponse, status: number, type: string, body: string | Buffer): void {
  response.writeHead(status, { 'content-type': type, ...HEADERS }).end(body);
}

function sendJson(response: ServerResponse, status: number, reply: unknown): void {
  send(response, status, 'application/json', JSON.stringify(reply));
}

function sendFailure(response: ServerResponse, status: number, error: BaristaError): void {
  sendJson(response, status, failureOf(error));
}

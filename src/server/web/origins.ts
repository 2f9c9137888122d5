import type { IncomingMessage } from 'node:http';
import { BaristaError } from '../../base/errors.js';
import { quoted } from '../../base/printable.js';
import { isLoopback } from '../../net/local-network.js';

const LOCAL_NAME = /^(?:(?:[a-z0-9-]+\.)*localhost|127(?:\.\d{1,3}){3}|\[::1\])$/;
const HOST = /^([a-z0-9._-]+|\[[0-9a-f:.]+\])(?::\d{1,5})?$/;
const HOST_PATTERN = /^(?:\*|(?:\*\.)?[a-z0-9._-]+|\[[0-9a-f:.]+\])$/;
/** Apps in a web view have schemes of their own, such as `capacitor://localhost`. */
const ORIGIN_PATTERN = /^(?:\*|[a-z][a-z0-9+.-]*:\/\/(?:(?:\*\.)?[a-z0-9._-]+|\[[0-9a-f:.]+\])(?::\d{1,5})?)$/;
/** A proxy that adds no such header, and rewrites the host, cannot be told from a local program. */
const PROXY_HEADER = /^via$|forwarded|-(?:real|client|connecting)-ip/;

/**
 * Decides which requests may reach an endpoint. The origin check keeps foreign pages out. The host check does so after
 * DNS rebinding, when the browser takes the endpoint for the page's own origin.
 */
export class OriginPolicy {
  readonly #origins: readonly string[] | null;
  readonly #hosts: readonly string[];
  readonly #isLocalOnly: boolean;

  /** Throws ERR_OPTION for an invalid pattern. With `isLocalOnly`, other machines and proxies are refused. */
  constructor(origins: readonly string[], hosts: readonly string[], isLocalOnly: boolean) {
    this.#origins = origins.length === 0 ? null : origins.map(originPattern);
    this.#hosts = hosts.map(hostPattern);
    this.#isLocalOnly = isLocalOnly;
  }

  /** Returns why the request is refused, or null. */
  refusalOf(request: IncomingMessage): string | null {
    const { headers, socket } = request;
    if (this.#isLocalOnly && !isDirect(request)) {
      return 'the server has no authentication configured, so it serves only direct connections from its own machine; configure tokens with --web-jwt-secret-file, or the option jwt or authorize';
    }
    const host = headers.host?.toLowerCase() ?? '';
    const name = HOST.exec(host)?.[1]?.replace(/\.$/, '') ?? '';
    const own = socket.localAddress?.replace(/^::ffff:/, '');
    const isOwn = LOCAL_NAME.test(name) || name === own || name === `[${own}]`;
    if (!isOwn && !this.#hosts.some((pattern) => matches(pattern, name))) {
      const how = name === '' ? 'send a valid header Host' : 'list it in --web-allow-host or the option hosts';
      return `the host name ${quoted((name || host).slice(0, 300))} is not allowed; ${how}`;
    }
    if (headers.origin === undefined) {
      // Browsers send no origin for images, scripts and links.
      return headers['sec-fetch-site'] === 'cross-site'
        ? 'a page of another site must use CORS: call fetch, or set the attribute crossorigin'
        : null;
    }
    const origin = normalized(headers.origin);
    const isSame = [`https://${host}`, `http://${host}`].some((it) => normalized(it) === origin);
    if (isSame || this.#allows(origin)) return null;
    const how = ORIGIN_PATTERN.test(origin)
      ? 'list it in --web-allow-origin or the option origins'
      : 'any file or sandboxed frame may have it, so serve the page from http://localhost, or from an origin in --web-allow-origin';
    return `the origin ${quoted(origin.slice(0, 300))} is not allowed; ${how}`;
  }

  /** True if a page of an allowed origin may read the responses to requests with cookies. `*` is not enough for that. */
  allowsCookies(origin: string): boolean {
    return this.#origins?.some((pattern) => pattern !== '*' && matches(pattern, normalized(origin))) ?? true;
  }

  #allows(origin: string): boolean {
    if (this.#origins !== null) return this.#origins.some((pattern) => matches(pattern, origin));
    return isLocalOrigin(origin);
  }
}

/** True for a request of a program on this machine, or of a page on localhost, that names localhost. */
export function isLocalRequest(request: IncomingMessage): boolean {
  const { host, origin = 'http://localhost' } = request.headers;
  return isDirect(request) && [`http://${host}`, origin].every((it) => isLocalOrigin(it.toLowerCase()));
}

/** True for a connection from this machine that no known proxy has forwarded. */
function isDirect({ headers, socket }: IncomingMessage): boolean {
  return isLoopback(socket.remoteAddress) && !Object.keys(headers).some((name) => PROXY_HEADER.test(name));
}

function isLocalOrigin(origin: string): boolean {
  return LOCAL_NAME.test(HOST.exec(/^[a-z]+:\/\/(.*)$/.exec(origin)?.[1] ?? '')?.[1] ?? '');
}

function matches(pattern: string, text: string): boolean {
  if (pattern === '*') return true;
  const [before = '', after] = pattern.split('*');
  if (after === undefined) return text === pattern;
  return (
    text.startsWith(before) && text.endsWith(after) && /^[a-z0-9._-]+$/.test(text.slice(before.length, -after.length))
  );
}

/** Browsers omit the default port, but React Native does not. */
function normalized(origin: string): string {
  return origin
    .toLowerCase()
    .replace(/\/$/, '')
    .replace(/^(http:.*):80$|^(https:.*):443$/, '$1$2');
}

function originPattern(text: string): string {
  const pattern = normalized(text);
  if (ORIGIN_PATTERN.test(pattern)) return pattern;
  throw new BaristaError(
    'ERR_OPTION',
    `${quoted(text)} is not an origin such as "https://app.example", without a path`,
  );
}

function hostPattern(text: string): string {
  if (HOST_PATTERN.test(text.toLowerCase())) return text.toLowerCase();
  throw new BaristaError('ERR_OPTION', `${quoted(text)} is not a host name such as "sync.example", without a port`);
}

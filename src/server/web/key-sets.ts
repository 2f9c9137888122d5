import { createPublicKey } from 'node:crypto';
import type { JSONWebKeySet } from 'jose';
import { parseLimited } from '../../base/json-scanner.js';
import { dialedFetch, type HttpRequest } from '../../net/dial-http.js';
import type { HttpProxy } from '../../net/proxy.js';
import { JWKS_REDIRECTS_MAX, KEY_FILE_BYTES_MAX } from './limits.js';

const REDIRECTS = [301, 302, 303, 307, 308];

/** True for HTTPS, and for HTTP on this machine. */
export function isSafeForKeys({ protocol, hostname }: URL): boolean {
  return protocol === 'https:' || (protocol === 'http:' && ['localhost', '127.0.0.1', '[::1]'].includes(hostname));
}

/** Reads a JWK set, or an object of PEM certificates by key ID, as Firebase publishes. Null for any other value. */
export function keySetOf(json: unknown): JSONWebKeySet | null {
  if (typeof json !== 'object' || json === null) return null;
  if ('keys' in json) return json as JSONWebKeySet;
  const entries = Object.entries(json);
  const isPem = (text: unknown): boolean => typeof text === 'string' && text.startsWith('-----BEGIN ');
  if (entries.length === 0 || !entries.every(([, text]) => isPem(text))) return null;
  return { keys: entries.map(([kid, pem]) => ({ ...createPublicKey(pem).export({ format: 'jwk' }), kid })) };
}

/** Fetches an issuer's keys as a JWK set. It follows redirects, but never from HTTPS to HTTP. */
export async function fetchKeySet(address: string, init: HttpRequest, proxy?: HttpProxy): Promise<Response> {
  let url = new URL(address);
  for (let redirects = 0; redirects <= JWKS_REDIRECTS_MAX; redirects++) {
    const response = await dialedFetch(url, init, proxy);
    if (response.status === 200) return Response.json(await keySetIn(response));
    await response.body?.cancel();
    const location = REDIRECTS.includes(response.status) ? response.headers.get('location') : null;
    if (location === null) throw new Error(`the response has the HTTP status ${response.status}`);
    const next = new URL(location, url);
    if (!isSafeForKeys(next) || (url.protocol === 'https:' && next.protocol !== 'https:')) {
      throw new Error(`it redirects to ${next.origin}, which does not use HTTPS`);
    }
    url = next;
  }
  throw new Error(`it redirects more than ${JWKS_REDIRECTS_MAX} times`);
}

async function keySetIn(response: Response): Promise<JSONWebKeySet> {
  const chunks: Uint8Array[] = [];
  let bytes = 0;
  for await (const chunk of response.body ?? []) {
    bytes += chunk.length;
    if (bytes > KEY_FILE_BYTES_MAX) throw new Error(`the response exceeds ${KEY_FILE_BYTES_MAX} bytes`);
    chunks.push(chunk);
  }
  const text = Buffer.concat(chunks).toString();
  const json: unknown = text.trimStart().startsWith('{') ? parseLimited(text) : null;
  const set = keySetOf(json);
  if (set !== null) return set;
  const named = (json as { readonly jwks_uri?: unknown } | null)?.jwks_uri;
  if (typeof named === 'string') throw new Error(`it is a discovery document; use its jwks_uri, ${named}`);
  throw new Error('the response is neither a JWK set nor an object of certificates');
}

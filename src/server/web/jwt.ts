import { createPublicKey, type KeyObject } from 'node:crypto';
import {
  createLocalJWKSet,
  createRemoteJWKSet,
  customFetch,
  errors,
  type JWTPayload,
  type JWTVerifyGetKey,
  jwtVerify,
} from 'jose';
import { BaristaError, messageOf } from '../../base/errors.js';
import type { Log } from '../../base/log.js';
import type { Clock } from '../../base/time.js';
import { isUserName, outermost } from '../../device/protocol/values.js';
import type { HttpProxy } from '../../net/proxy.js';
import { systemClock } from '../../net/system.js';
import type { JwtOptions } from './api.js';
import type { WebGrant } from './http.js';
import { readKeyText } from './key-files.js';
import { fetchKeySet, isSafeForKeys, keySetOf } from './key-sets.js';
import {
  CLOCK_TOLERANCE_MS_DEFAULT,
  JWKS_CACHE_MS,
  JWKS_PAUSE_MS,
  JWKS_TIMEOUT_MS,
  SECRET_BYTES_MIN,
} from './limits.js';
import { expandTemplates, parseTemplate } from './templates.js';

const SYMMETRIC = ['HS256', 'HS384', 'HS512'];
const RSA = ['RS256', 'RS384', 'RS512', 'PS256', 'PS384', 'PS512'];
const EDWARDS = ['EdDSA', 'Ed25519'];
const BY_CURVE: Readonly<Record<string, string>> = { prime256v1: 'ES256', secp384r1: 'ES384', secp521r1: 'ES512' };
const ASYMMETRIC = [...RSA, ...Object.values(BY_CURVE), ...EDWARDS];

/** The configured keys decide the algorithms, never the token, so a public key cannot be used as a secret. */
interface Keys {
  readonly algorithms: string[];
  readonly keyFor: JWTVerifyGetKey;
}

/**
 * Returns the function that verifies a token. It rejects with ERR_DENIED, or with ERR_CONN if the keys cannot be fetched.
 * Throws ERR_OPTION for invalid options.
 */
export function tokenVerifier(
  options: JwtOptions,
  log: Log,
  clock: Clock = systemClock,
  proxy?: HttpProxy,
): (token: string | undefined) => Promise<WebGrant> {
  const { issuer, audience, clockToleranceMs = CLOCK_TOLERANCE_MS_DEFAULT } = options;
  const [read = [], write = []] = [options.read, options.write].map((templates) => templates?.map(parseTemplate));
  if (read.length + write.length === 0) {
    throw wrong('tokens would grant nothing: add a template such as "user/{sub}/" (--web-write, or jwt.write)');
  }
  const { algorithms, keyFor } = keysOf(options, log, proxy);
  const checks = {
    algorithms,
    clockTolerance: clockToleranceMs / 1_000,
    requiredClaims: ['sub', 'exp'],
    ...(issuer !== undefined && { issuer }),
    ...(audience !== undefined && { audience: [audience].flat() }),
  };
  return async (token) => {
    if (token === undefined) throw denied('the server requires a token');
    let claims: JWTPayload;
    try {
      claims = (await jwtVerify(token, keyFor, { ...checks, currentDate: new Date(clock.now()) })).payload;
    } catch (thrown) {
      throw thrown instanceof BaristaError ? thrown : denied(reasonOf(thrown, algorithms));
    }
    // Such a token was issued for another service (RFC 7519, section 4.1.3).
    if (audience === undefined && claims.aud !== undefined) {
      throw denied('the token has an audience, but the server expects none (--web-jwt-audience, or jwt.audience)');
    }
    const user = Number.isSafeInteger(claims.sub) ? String(claims.sub) : claims.sub;
    if (!isUserName(user)) throw denied('the claim "sub" of the token is not a valid user name');
    const writable = outermost(expandTemplates(write, claims));
    const readable = outermost([...writable, ...expandTemplates(read, claims)]);
    return { user, read: readable, write: writable, expiresAt: (claims.exp ?? 0) * 1_000 + clockToleranceMs, claims };
  };
}

function reasonOf(thrown: unknown, algorithms: readonly string[]): string {
  if (thrown instanceof errors.JWTExpired) return 'the token has expired';
  if (thrown instanceof errors.JWTClaimValidationFailed) {
    if (thrown.reason === 'missing') return `the token lacks the claim "${thrown.claim}"`;
    if (thrown.claim === 'nbf') return 'the token is not valid yet; check the clocks of the issuer and the server';
    if (thrown.claim === 'iss') return 'the token is from another issuer';
    if (thrown.claim === 'aud') return 'the token is for another audience';
    return `the claim "${thrown.claim}" of the token is invalid`;
  }
  if (thrown instanceof errors.JOSEAlgNotAllowed) return `the token must be signed with ${algorithms.join(', ')}`;
  if (thrown instanceof errors.JWSSignatureVerificationFailed) return 'the signature of the token is wrong';
  if (thrown instanceof errors.JWKSNoMatchingKey) return 'the token is signed with an unknown key';
  if (thrown instanceof errors.JWKSMultipleMatchingKeys) return 'the token does not name its key in the header "kid"';
  return 'the token is not a valid JSON Web Token';
}

function keysOf({ secret, publicKey, jwksUrl }: JwtOptions, log: Log, proxy?: HttpProxy): Keys {
  if ([secret, publicKey, jwksUrl].filter((source) => source !== undefined).length !== 1) {
    throw wrong('tokens need exactly one of a secret, a public key and the URL of a JWK set');
  }
  if (jwksUrl !== undefined) return { algorithms: ASYMMETRIC, keyFor: remoteKeys(jwksUrl, log, proxy) };
  if (publicKey !== undefined) return publicKeys(readKeyText(publicKey, 'the public key for tokens'));
  const bytes = Buffer.from(secret ?? '');
  if (bytes.includes('-----BEGIN ')) throw wrong('the secret for tokens is a PEM key; specify it as the public key');
  if (bytes.length < SECRET_BYTES_MIN) {
    throw wrong(`the secret for tokens has ${bytes.length} bytes, and needs at least ${SECRET_BYTES_MIN}`);
  }
  // Under jsdom, the library does not take a `Buffer` for a `Uint8Array`.
  const key = new Uint8Array(bytes);
  return { algorithms: SYMMETRIC, keyFor: () => key };
}

function publicKeys(text: string): Keys {
  if (/PRIVATE KEY-----|"d"\s*:/.test(text))
    throw wrong('the key for tokens is private; the server needs only the public key');
  let key: KeyObject;
  try {
    const json = text.trimStart().startsWith('{') ? JSON.parse(text) : undefined;
    const set = keySetOf(json);
    if (set !== null) return { algorithms: ASYMMETRIC, keyFor: createLocalJWKSet(set) };
    key = createPublicKey(json === undefined ? text : { key: json, format: 'jwk' });
  } catch (thrown) {
    throw wrong(`the public key for tokens is not PEM, a JWK or a JWK set: ${messageOf(thrown)}`);
  }
  const { namedCurve = '', modulusLength = 0 } = key.asymmetricKeyDetails ?? {};
  const keyFor = (): KeyObject => key;
  if (key.asymmetricKeyType === 'rsa' && modulusLength >= 2_048) return { algorithms: RSA, keyFor };
  if (key.asymmetricKeyType === 'ed25519') return { algorithms: EDWARDS, keyFor };
  const algorithm = BY_CURVE[namedCurve];
  if (algorithm !== undefined) return { algorithms: [algorithm], keyFor };
  throw wrong('the public key for tokens must be RSA with at least 2048 bits, P-256, P-384, P-521 or Ed25519');
}

/** While the issuer is unreachable, the last fetched keys stay in use. */
function remoteKeys(address: string, log: Log, proxy?: HttpProxy): JWTVerifyGetKey {
  const url = URL.canParse(address) ? new URL(address) : null;
  if (url === null || !isSafeForKeys(url)) {
    throw wrong('the URL of the JWK set must begin with https://, or with http://localhost');
  }
  if (url.username + url.password !== '') throw wrong('the URL of the JWK set cannot have a user or a password');
  const remote = createRemoteJWKSet(url, {
    timeoutDuration: JWKS_TIMEOUT_MS,
    cacheMaxAge: JWKS_CACHE_MS,
    cooldownDuration: JWKS_PAUSE_MS,
    [customFetch]: (at, init) => fetchKeySet(at, init, proxy),
  });
  let pausedUntil = 0;
  return async (header, token) => {
    if (performance.now() >= pausedUntil || remote.jwks() === undefined) {
      const mayFetch = !remote.coolingDown;
      try {
        const key = await remote(header, token);
        pausedUntil = 0;
        return key;
      } catch (thrown) {
        // The issuer may have published the key since the last fetch. A refusal would log its user out.
        if (thrown instanceof errors.JWKSNoMatchingKey && !mayFetch)
          throw new BaristaError(
            'ERR_CONN',
            "the token's key is unknown, and the server cannot fetch the keys again yet",
          );
        if (thrown instanceof errors.JWKSNoMatchingKey || thrown instanceof errors.JWKSMultipleMatchingKeys)
          throw thrown;
        pausedUntil = performance.now() + JWKS_PAUSE_MS;
        log.warn({}, `cannot fetch the keys for tokens from ${url.origin}${url.pathname}: ${messageOf(thrown)}`);
      }
    }
    const last = remote.jwks();
    const key = last && (await createLocalJWKSet(last)(header, token).catch(() => undefined));
    if (key === undefined) throw new BaristaError('ERR_CONN', "the server cannot fetch the keys of the token's issuer");
    return key;
  };
}

function denied(message: string): BaristaError {
  return new BaristaError('ERR_DENIED', message);
}

function wrong(message: string): BaristaError {
  return new BaristaError('ERR_OPTION', message);
}

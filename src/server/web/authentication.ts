import { BaristaError, messageOf } from '../../base/errors.js';
import type { Log } from '../../base/log.js';
import type { Clock } from '../../base/time.js';
import { isUserName, outermost } from '../../device/protocol/values.js';
import type { HttpProxy } from '../../net/proxy.js';
import type { Credentials, DevicePermissions, WebAccessOptions } from './api.js';
import { withinTime } from './hooks.js';
import type { WebGrant } from './http.js';
import { HOOK_MS_DEFAULT } from './limits.js';

/** Rejects with ERR_DENIED for wrong credentials, and with another code if they cannot be checked now. */
export type Authenticate = (credentials: Credentials) => Promise<WebGrant>;

const EVERYTHING = [''];
const NO_CLAIMS = Object.freeze({});

export async function authenticatorOf(
  options: WebAccessOptions,
  log: Log,
  clock: Clock,
  proxy?: HttpProxy,
): Promise<Authenticate> {
  const { jwt, authorize, hookTimeoutMs = HOOK_MS_DEFAULT } = options;
  if (jwt !== undefined) {
    const verify = (await import('./jwt.js')).tokenVerifier(jwt, log, clock, proxy);
    return ({ token }) => verify(token);
  }
  const late = (): Error => new Error(`it took longer than ${hookTimeoutMs} ms`);
  if (authorize === undefined) {
    return async ({ user = 'anonymous' }) => ({
      user,
      read: EVERYTHING,
      write: EVERYTHING,
      expiresAt: null,
      claims: NO_CLAIMS,
    });
  }
  return async (credentials) => {
    try {
      const permissions = await withinTime(authorize(credentials), hookTimeoutMs, late);
      if (!permissions) throw new BaristaError('ERR_DENIED', 'the server refused the credentials');
      const grant = grantOf(permissions);
      if (grant.expiresAt === null || grant.expiresAt > clock.now()) return grant;
      throw new BaristaError('ERR_DENIED', 'the token has expired');
    } catch (thrown) {
      if (thrown instanceof BaristaError && thrown.code === 'ERR_DENIED') throw thrown;
      // The program's error may hold details that an unauthenticated client must not see.
      log.warn({}, `the authorize hook failed: ${messageOf(thrown)}`);
      throw new BaristaError('ERR_CONN', 'the server cannot check credentials now; its log has the reason');
    }
  };
}

function grantOf({ user, read = [], write = [], expiresAt = null, claims = NO_CLAIMS }: DevicePermissions): WebGrant {
  if (!isUserName(user)) throw new TypeError('it must return { user, read, write }, with a valid user name');
  if (![read, write].every((list) => Array.isArray(list) && list.every((prefix) => typeof prefix === 'string'))) {
    throw new TypeError('read and write must be arrays of key prefixes');
  }
  if (expiresAt !== null && !Number.isFinite(expiresAt)) throw new TypeError('expiresAt must be a number');
  return { user, read: outermost([...read, ...write]), write: outermost(write), expiresAt, claims };
}

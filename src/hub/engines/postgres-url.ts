import { existsSync } from 'node:fs';
import { isIP } from 'node:net';
import { homedir, userInfo } from 'node:os';
import { join } from 'node:path';
import type { ConnectionOptions, SecureVersion } from 'node:tls';
import type { ClientConfig } from 'pg';
import { ENGINE_CALL_MS_MAX, ENGINE_CONNECT_MS_MAX } from '../limits.js';
import { type LoginRules, loginRulesOf, passwordIn } from './postgres-login.js';
import {
  allowsPlainText,
  type Environment,
  invalid,
  type Parameters,
  parametersOf,
  textIn,
  unsupported,
} from './postgres-parameters.js';

/*
 * Reads a URL as libpq does. The driver takes only one host, gives `sslmode` other meanings, and decodes a URL as a
 * browser does. So it never gets the URL, only the values.
 */

const DRIVER_TIMEOUTS = [
  'statement_timeout',
  'lock_timeout',
  'idle_in_transaction_session_timeout',
  'query_timeout',
] as const;

/** Where builds of libpq look for the socket by default. In a password file, `localhost` stands for it. */
const SOCKET_FOLDERS = ['/var/run/postgresql', '/run/postgresql', '/tmp'];

/** One server, in the driver's terms. */
export interface Server {
  readonly config: ClientConfig;
  /** The ways to connect, in the order in which they are tried. */
  readonly ssl: readonly (false | ConnectionOptions)[];
}

export interface Servers {
  readonly servers: readonly Server[];
  readonly connectMs: number;
  /** True if only a server that accepts writes may be used. Otherwise such a server is merely preferred. */
  readonly needsPrimary: boolean;
  readonly login: LoginRules;
  /** The parameters that have no effect. */
  readonly ignored: readonly string[];
}

/** Throws ERR_OPTION if the URL is invalid, or asks for something that the hub cannot do. The message never quotes it. */
export function serversOf(url: string, env: Environment): Servers {
  const { parameters, ignored } = parametersOf(url, env);
  const shared = configOf(parameters, env);
  const ssl = sslOf(parameters);
  const passfile =
    parameters.passfile ??
    (process.platform === 'win32' ? join(env['APPDATA'] ?? '', 'postgresql/pgpass.conf') : join(homedir(), '.pgpass'));
  const servers = placesOf(parameters).map(({ name, host, port }): Server => {
    const isSocket = host.startsWith('/');
    if (isSocket && parameters.requirepeer !== undefined) throw unsupported('requirepeer (or PGREQUIREPEER)');
    const names = SOCKET_FOLDERS.includes(name) ? [name, 'localhost'] : [name];
    const wanted = [names, [String(port)], [shared.database], [shared.user]];
    // The file is read for each connection, so a new password needs no restart.
    const password = parameters.password || (() => passwordIn(passfile, wanted));
    const sslnegotiation = isSocket || parameters.sslnegotiation !== 'direct' ? 'postgres' : 'direct';
    // A Unix socket has no TLS. Without `host`, the certificate of an IP address would be checked against localhost.
    const identity = { host: name, ...(isIP(name) === 0 && { servername: name }) };
    return {
      config: { ...shared, host, port, password, sslnegotiation },
      ssl: isSocket ? [false] : ssl.map((way) => way && { ...way, ...identity }),
    };
  });
  // A host that does not answer must leave time for the next.
  const wantedMs = 1_000 * Math.max(0, numberOf(parameters, 'connect_timeout') ?? 0) || Number.POSITIVE_INFINITY;
  const connectMs = Math.max(Math.min(wantedMs, ENGINE_CONNECT_MS_MAX / servers.length), 2_000);
  const { target_session_attrs: kind } = parameters;
  const needsPrimary = kind === 'read-write' || kind === 'primary';
  return { servers, connectMs, needsPrimary, login: loginRulesOf(parameters), ignored };
}

/** `host` is where to connect. `name` is for the certificate and the password file, and differs if `hostaddr` is given. */
function placesOf(parameters: Parameters): readonly { name: string; host: string; port: number }[] {
  const listOf = (text?: string): readonly string[] => (text ? text.split(',') : []);
  const names = listOf(parameters.host);
  const addresses = listOf(parameters.hostaddr);
  const ports = listOf(parameters.port);
  const length = addresses.length || names.length || 1;
  if (names.length > 0 && names.length !== length) throw invalid('host and hostaddr list other numbers of servers');
  if (ports.length > 1 && ports.length !== length) throw invalid('it has other numbers of hosts and ports');
  return Array.from({ length }, (_, i) => {
    const address = addresses[i];
    const port = (ports[i] ?? ports[0]) || '5432';
    if (!/^\s*\+?\d+\s*$/.test(port) || Number(port) < 1 || Number(port) > 65_535)
      throw invalid('a port is not from 1 to 65535');
    if (address && isIP(address) === 0) throw invalid('hostaddr is not an IP address');
    const name = names[i] || address || 'localhost';
    // Such a name may be a part of a password, and the resolver's error would quote it.
    if (!name.startsWith('/') && isIP(name) === 0 && !/^[\p{L}\p{M}\p{N}_.-]+$/u.test(name))
      throw invalid('a host is not a name, an IP address or the absolute path of a directory');
    return { name, host: address || name, port: Number(port) };
  });
}

/** The settings that all servers share. */
function configOf(parameters: Parameters, env: Environment): ClientConfig & { user: string; database: string } {
  const { options, application_name, fallback_application_name = 'barista hub', replication } = parameters;
  const user = parameters.user || env['USER'] || ownName();
  const timeouts = DRIVER_TIMEOUTS.filter((name) => name in parameters);
  return {
    user,
    database: parameters.dbname || user,
    // The driver would replace an empty string by the variable.
    options: options === '' && env['PGOPTIONS'] ? ' ' : options,
    application_name,
    fallback_application_name,
    keepAlive: !['0', 'false'].includes(parameters.keepalives ?? ''),
    keepAliveInitialDelayMillis: 1_000 * (numberOf(parameters, 'keepalives_idle') ?? 0) || ENGINE_CALL_MS_MAX,
    ...(replication !== undefined && { replication }),
    ...Object.fromEntries(timeouts.map((name) => [name, numberOf(parameters, name)])),
  };
}

function ownName(): string {
  try {
    return userInfo().username;
  } catch {
    throw invalid('it names no user, and the user of this process has no name');
  }
}

/** Like the driver, this ignores a unit after the digits. */
function numberOf(parameters: Parameters, name: keyof Parameters): number | undefined {
  if (parameters[name] === undefined) return undefined;
  const number = Number.parseInt(parameters[name], 10);
  if (Number.isNaN(number)) throw invalid(`${name} is not a number`);
  return number;
}

function sslOf(parameters: Parameters): Server['ssl'] {
  const { ssl, sslmode, sslrootcert, sslcrl, sslcert, sslkey, sslpassword, sslcertmode } = parameters;
  const isDirect = parameters.sslnegotiation === 'direct';
  const usesSystem = sslrootcert === 'system';
  // The driver's own `ssl=true` verifies the server, and so does its `sslnegotiation=direct`.
  const implied =
    ssl === undefined && !isDirect
      ? 'prefer'
      : ssl === 'false' || ssl === '0'
        ? 'disable'
        : ssl === 'no-verify'
          ? ssl
          : 'verify-full';
  const mode = sslmode ?? (usesSystem ? 'verify-full' : implied);
  if (isDirect && allowsPlainText(mode)) throw invalid('sslnegotiation=direct needs sslmode=require or stricter');
  if (mode === 'disable') return [false];
  const ca = usesSystem ? undefined : pemOf(sslrootcert, 'root.crt');
  const isVerified = mode.startsWith('verify') || (mode === 'require' && (ca !== undefined || usesSystem));
  if (!isVerified && (usesSystem || sslcrl !== undefined))
    throw invalid(`${usesSystem ? 'sslrootcert=system' : 'sslcrl'} needs sslmode=verify-full`);
  // As in libpq, the default list belongs to a file of CAs.
  const revoked = isVerified && (ca ?? sslcrl) !== undefined ? pemOf(sslcrl, 'root.crl') : undefined;
  const { ssl_min_protocol_version: minVersion, ssl_max_protocol_version: maxVersion } = parameters;
  const secure: ConnectionOptions = {
    ca,
    // Node reads only the first list of a string.
    crl: revoked?.split(/(?<=-----END X509 CRL-----)(?=.*-----BEGIN X509 CRL)/s),
    ...(sslcertmode !== 'disable' && { cert: pemOf(sslcert, 'postgresql.crt'), key: pemOf(sslkey, 'postgresql.key') }),
    passphrase: sslpassword,
    rejectUnauthorized: isVerified,
    ...(minVersion !== undefined && { minVersion: minVersion as SecureVersion }),
    ...(maxVersion !== undefined && { maxVersion: maxVersion as SecureVersion }),
    // Anybody can get a certificate from the system's CAs, so those need the check of the name.
    ...(mode !== 'verify-full' && ca !== undefined && { checkServerIdentity: () => undefined }),
  };
  if (mode === 'allow') return [false, secure];
  return mode === 'prefer' ? [secure, false] : [secure];
}

/** Reads the named file, or libpq's default if that exists. */
function pemOf(path: string | undefined, byDefault: string): string | undefined {
  const file = path ?? join(homedir(), '.postgresql', byDefault);
  return path === undefined && !existsSync(file) ? undefined : textIn(file);
}

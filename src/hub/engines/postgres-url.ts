import { existsSync, readFileSync } from 'node:fs';
import { homedir } from 'node:os';
import { join } from 'node:path';
import type { ConnectionOptions } from 'node:tls';
import { BaristaError } from '../../base/errors.js';
import { fileError } from '../../base/file-error.js';
import { ENGINE_CONNECT_MS_MAX } from '../limits.js';

/* Reads a URL as libpq does. The driver takes only one host, and gives `sslmode` other meanings. */

const URL_PARTS = /^postgres(?:ql)?:\/\/(?:([^/]*)@)?([^/?]*)(\/[^?]*)?(?:\?(.*))?$/s;
const SSL_MODES = ['disable', 'allow', 'prefer', 'require', 'verify-ca', 'verify-full', 'no-verify'];
const SESSION_KINDS = ['any', 'read-write', 'primary', 'read-only', 'standby', 'prefer-standby'];

/** The parameters that are read here, each with its environment variable. The driver gets the others. */
const VARIABLES = {
  host: 'PGHOST',
  port: 'PGPORT',
  dbname: '',
  channel_binding: 'PGCHANNELBINDING',
  ssl: '',
  sslmode: 'PGSSLMODE',
  sslrootcert: 'PGSSLROOTCERT',
  sslcert: 'PGSSLCERT',
  sslkey: 'PGSSLKEY',
  sslpassword: '',
  uselibpqcompat: '',
  connect_timeout: 'PGCONNECT_TIMEOUT',
  target_session_attrs: 'PGTARGETSESSIONATTRS',
} as const;

type Settings = Readonly<Partial<Record<keyof typeof VARIABLES, string>>>;

/** One server, in the driver's terms. */
export interface Server {
  readonly connectionString: string;
  /** The ways to connect, in the order in which they are tried. */
  readonly ssl: readonly (false | ConnectionOptions)[];
}

export interface Servers {
  readonly servers: readonly Server[];
  readonly connectMs: number;
  /** True if only a server that accepts writes may be used. Otherwise such a server is merely preferred. */
  readonly needsPrimary: boolean;
  /** True to bind the password's proof to the TLS connection, if the server offers that. */
  readonly bindsChannel: boolean;
}

/** Throws ERR_OPTION if the URL is invalid. The message never quotes it. */
export function serversOf(url: string, env: Readonly<Record<string, string | undefined>>): Servers {
  const [, user, authority = '', path = '/', query = ''] = URL_PARTS.exec(url) ?? [];
  const passed = query.split('&').filter((pair) => pair !== '');
  const nameOf = (pair: string): string => pair.split('=')[0] as string;
  const given = Object.fromEntries(passed.map((pair) => [nameOf(pair), decoded(pair.slice(nameOf(pair).length + 1))]));
  const settings: Settings = Object.fromEntries(
    Object.entries(VARIABLES).map(([name, variable]) => [name, given[name] || env[variable] || undefined]),
  );
  const named = authority.split(',').map((one) => /^(\[[^\]]*\]|[^:]*)(?::(.*))?$/s.exec(one) ?? []);
  const listOf = (name: 'host' | 'port', at: number): readonly string[] => {
    const own = named.map((parts) => decoded(parts[at] ?? '').replace(/^\[|\]$/g, ''));
    return given[name] || own.every((one) => one === '') ? (settings[name] ?? '').split(',') : own;
  };
  const [hosts, ports] = [listOf('host', 1), listOf('port', 2)];
  if (ports.length > 1 && ports.length !== hosts.length) throw invalid('it has other numbers of hosts and ports');
  const ssl = sslOf(settings);
  const database = settings.dbname === undefined ? path : `/${encodeURI(settings.dbname)}`;
  const servers = hosts.map((host, i): Server => {
    const port = (ports[i] ?? ports[0]) || '5432';
    if (!/^\d+$/.test(port) || Number(port) < 1 || Number(port) > 65_535)
      throw invalid('a port is not from 1 to 65535');
    const rest = passed.filter((pair) => !Object.hasOwn(VARIABLES, nameOf(pair)));
    const all = [...rest, `host=${encodeURIComponent(host || 'localhost')}`, `port=${port}`];
    const connectionString = `postgres://${user === undefined ? '' : `${escaped(user)}@`}localhost${database}?${all.join('&')}`;
    // A Unix socket has no TLS. Without `host`, the certificate of an IP address would be checked against localhost.
    return {
      connectionString,
      ssl: host.startsWith('/') ? [false] : ssl.map((way) => way && { ...way, host: host || 'localhost' }),
    };
  });
  const { target_session_attrs: kind = 'any', connect_timeout: seconds } = settings;
  if (!SESSION_KINDS.includes(kind)) throw invalid(`target_session_attrs is none of ${SESSION_KINDS.join(', ')}`);
  // A host that does not answer must leave time for the next.
  const connectMs = Math.min(1_000 * Number(seconds) || Number.POSITIVE_INFINITY, ENGINE_CONNECT_MS_MAX / hosts.length);
  const [needsPrimary, bindsChannel] = [
    kind === 'read-write' || kind === 'primary',
    settings.channel_binding === 'require',
  ];
  return { servers, connectMs: Math.max(connectMs, 2_000), needsPrimary, bindsChannel };
}

function sslOf({ ssl, sslmode, sslrootcert, sslcert, sslkey, sslpassword }: Settings): Server['ssl'] {
  // The driver's own `ssl=true` verifies the server.
  const implied =
    ssl === undefined ? 'prefer' : ({ false: 'disable', 0: 'disable', 'no-verify': ssl }[ssl] ?? 'verify-full');
  const mode = sslmode ?? (sslrootcert === 'system' ? 'verify-full' : implied);
  if (!SSL_MODES.includes(mode)) throw invalid(`sslmode is none of ${SSL_MODES.slice(0, -1).join(', ')}`);
  if (mode === 'disable') return [false];
  const ca = sslrootcert === 'system' ? undefined : pemOf(sslrootcert, 'root.crt');
  const isVerified =
    mode.startsWith('verify') || (mode === 'require' && (ca !== undefined || sslrootcert === 'system'));
  const secure: ConnectionOptions = {
    ca,
    cert: pemOf(sslcert, 'postgresql.crt'),
    key: pemOf(sslkey, 'postgresql.key'),
    passphrase: sslpassword,
    rejectUnauthorized: isVerified,
    // Anybody can get a certificate from the system's CAs, so those need the check of the name.
    ...(mode !== 'verify-full' && ca !== undefined && { checkServerIdentity: () => undefined }),
  };
  return mode === 'allow' ? [false, secure] : mode === 'prefer' ? [secure, false] : [secure];
}

/** Reads the named file, or libpq's default if that exists. */
function pemOf(path: string | undefined, byDefault: string): string | undefined {
  const file = path ?? join(homedir(), '.postgresql', byDefault);
  try {
    return path === undefined && !existsSync(file) ? undefined : readFileSync(file, 'utf8');
  } catch (thrown) {
    throw fileError('ERR_OPTION', thrown, 'read', file);
  }
}

/** Encodes the characters of a user and a password that libpq accepts as they are, and a URL does not. */
function escaped(user: string): string {
  return user.replace(/[^\w:%.~-]+|%(?![\da-f]{2})/gi, (text) => encodeURIComponent(text));
}

function decoded(text: string): string {
  try {
    return decodeURIComponent(text);
  } catch {
    throw invalid('its percent-encoding is malformed');
  }
}

function invalid(reason: string): BaristaError {
  const advice = 'Use postgres://USER@HOST:PORT/DATABASE. Percent-encode special characters in the password.';
  return new BaristaError('ERR_OPTION', `the URL of the engine is invalid: ${reason}`, { advice });
}

import { existsSync, readFileSync } from 'node:fs';
import { homedir } from 'node:os';
import { join } from 'node:path';
import { BaristaError } from '../../base/errors.js';
import { fileError } from '../../base/file-error.js';
import { nearestOf } from '../../base/nearest.js';

/* Collects the parameters of a connection as libpq does: from the URL, then its service, then the environment. */

export type Environment = Readonly<Record<string, string | undefined>>;

/** The parameters of libpq 18 that take effect or are checked, each with its environment variable. */
const VARIABLES = {
  host: 'PGHOST',
  hostaddr: 'PGHOSTADDR',
  port: 'PGPORT',
  dbname: 'PGDATABASE',
  user: 'PGUSER',
  password: 'PGPASSWORD',
  passfile: 'PGPASSFILE',
  service: 'PGSERVICE',
  options: 'PGOPTIONS',
  application_name: 'PGAPPNAME',
  fallback_application_name: '',
  replication: '',
  connect_timeout: 'PGCONNECT_TIMEOUT',
  keepalives: '',
  keepalives_idle: '',
  target_session_attrs: 'PGTARGETSESSIONATTRS',
  load_balance_hosts: 'PGLOADBALANCEHOSTS',
  client_encoding: '',
  min_protocol_version: 'PGMINPROTOCOLVERSION',
  max_protocol_version: 'PGMAXPROTOCOLVERSION',
  require_auth: 'PGREQUIREAUTH',
  channel_binding: 'PGCHANNELBINDING',
  requirepeer: 'PGREQUIREPEER',
  gssencmode: 'PGGSSENCMODE',
  sslmode: 'PGSSLMODE',
  sslnegotiation: 'PGSSLNEGOTIATION',
  sslrootcert: 'PGSSLROOTCERT',
  sslcrl: 'PGSSLCRL',
  sslcrldir: 'PGSSLCRLDIR',
  sslcert: 'PGSSLCERT',
  sslkey: 'PGSSLKEY',
  sslpassword: '',
  sslcertmode: 'PGSSLCERTMODE',
  sslsni: 'PGSSLSNI',
  sslkeylogfile: '',
  ssl_min_protocol_version: 'PGSSLMINPROTOCOLVERSION',
  ssl_max_protocol_version: 'PGSSLMAXPROTOCOLVERSION',
  scram_client_key: '',
  scram_server_key: '',
  oauth_issuer: '',
  oauth_client_id: '',
  oauth_client_secret: '',
  oauth_scope: '',
  // These are the driver's own.
  ssl: '',
  uselibpqcompat: '',
  statement_timeout: '',
  lock_timeout: '',
  idle_in_transaction_session_timeout: '',
  query_timeout: '',
} as const;

type Name = keyof typeof VARIABLES;

export type Parameters = Readonly<Partial<Record<Name, string>>>;

const TLS_VERSIONS = ['TLSv1', 'TLSv1.1', 'TLSv1.2', 'TLSv1.3'];

/** The values that the hub can honour, where it cannot honour all. */
const SUPPORTED: Readonly<Partial<Record<Name, readonly string[]>>> = {
  target_session_attrs: ['any', 'read-write', 'primary', 'read-only', 'standby', 'prefer-standby'],
  load_balance_hosts: ['disable', 'random'],
  min_protocol_version: ['3.0'],
  max_protocol_version: ['3.0', '3.2', 'latest'],
  channel_binding: ['disable', 'prefer', 'require'],
  gssencmode: ['disable', 'prefer'],
  sslmode: ['disable', 'allow', 'prefer', 'require', 'verify-ca', 'verify-full', 'no-verify'],
  sslnegotiation: ['postgres', 'direct'],
  sslcertmode: ['disable', 'allow'],
  sslsni: ['1'],
  ssl_min_protocol_version: TLS_VERSIONS,
  ssl_max_protocol_version: TLS_VERSIONS,
  sslcrldir: [],
  sslkeylogfile: [],
  scram_client_key: [],
  scram_server_key: [],
  oauth_issuer: [],
  oauth_client_id: [],
  oauth_client_secret: [],
  oauth_scope: [],
};

/** These only tune libpq, the driver's pool or an ORM that shares the URL. They protect nothing, so a warning suffices. */
const WITHOUT_EFFECT = new Set(
  `keepalives_interval keepalives_count tcp_user_timeout sslcompression krbsrvname gsslib gssdelegation
  database binary keepAlive keepAliveInitialDelayMillis connectionTimeoutMillis idleTimeoutMillis max min poolSize maxUses
  maxLifetimeSeconds allowExitOnIdle schema pgbouncer connection_limit pool_timeout socket_timeout statement_cache_size
  supa`.split(/\s+/),
);

const PROTECTING = ['sslmode', 'sslrootcert', 'channel_binding', 'require_auth', 'requirepeer', 'gssencmode'];

/** Preferences that yield to the hub's need for the server that accepts writes, and for UTF-8. */
const OVERRULED: Readonly<Partial<Record<Name, RegExp>>> = {
  target_session_attrs: /^(?:read-only|standby|prefer-standby)$/,
  load_balance_hosts: /^random$/,
  client_encoding: /^(?!utf-?8$|auto$)./i,
};

/** For these, an empty value selects the default and hides the variable. For the others, it is no value. */
const MAY_BE_EMPTY = new Set(['host', 'hostaddr', 'port', 'dbname', 'user', 'password', 'options']);

type Pair = readonly [name: string, value: string];

/** Throws ERR_OPTION unless every parameter is honoured or listed in `ignored`. */
export function parametersOf(url: string, env: Environment): { parameters: Parameters; ignored: readonly string[] } {
  // A URL from a file often ends with a line break.
  const own = pairsOf(url.trim());
  const service = new Map(own).get('service') || env['PGSERVICE'];
  const inherited = Object.entries(VARIABLES).flatMap(([name, variable]): Pair[] =>
    env[variable] ? [[name, env[variable]]] : [],
  );
  if (env['PGREQUIRESSL']?.startsWith('1')) inherited.unshift(['sslmode', 'require']);
  const found: Record<string, string> = Object.create(null);
  for (const [name, value] of [...inherited, ...(service ? servicePairs(service, env) : []), ...own]) {
    if (name === 'requiressl') found['sslmode'] = value.startsWith('1') ? 'require' : 'prefer';
    else if (value !== '' || MAY_BE_EMPTY.has(name)) found[name] = value;
    // This replaces an earlier `sslmode` in libpq. Here it only replaces one that allows plain text.
    if (name === 'ssl' && value === 'true' && allowsPlainText(found['sslmode'])) found['sslmode'] = 'require';
  }
  for (const [name, values] of Object.entries(SUPPORTED)) {
    const value = found[name]?.replace(/^tlsv/i, 'TLSv');
    if (value === undefined) continue;
    found[name] = value;
    if (values.includes(value)) continue;
    const variable = VARIABLES[name as Name];
    const named = env[variable] ? `${name} (or ${variable})` : name;
    throw unsupported(values.length === 0 ? named : `${named} other than ${values.join(', ')}`);
  }
  const ignored = Object.keys(found).filter(
    (name) => !Object.hasOwn(VARIABLES, name) || OVERRULED[name as Name]?.test(found[name] as string),
  );
  return { parameters: found, ignored };
}

export function allowsPlainText(sslmode: string | undefined): boolean {
  return sslmode === 'disable' || sslmode === 'allow' || sslmode === 'prefer';
}

function isKnown(name: string): boolean {
  return Object.hasOwn(VARIABLES, name) || name === 'requiressl' || WITHOUT_EFFECT.has(name);
}

/**
 * True for a parameter of another program that shares the URL, such as JDBC's `currentSchema`. libpq refuses those, but
 * released versions of the hub accept them. A parameter about security, even a misspelled one, is not among them.
 */
function isForeign(name: string): boolean {
  return !/ssl|tls|auth|crypt|cert|secur/i.test(name) && nearestOf(name, PROTECTING) === null;
}

/** Unlike in a web URL, `+` and `#` are ordinary characters, and so is `?` in a password. A later pair wins. */
function pairsOf(url: string): readonly Pair[] {
  const rest = url.replace(/^postgres(?:ql)?:\/\//, '');
  // libpq ends the password at the first @. A later one is part of the password here, unless it is in a parameter.
  const [, first = '', name = ''] = /^([^/@]*)@[^/?@]*\?(\w+)=/.exec(rest) ?? [];
  const login = isKnown(name) ? first : /^([^/]*)@/.exec(rest)?.[1];
  const after = login === undefined ? rest : rest.slice(login.length + 1);
  const [, authority = '', path = '', query = ''] = /^([^/?]*)(?:\/([^?]*))?(?:\?(.*))?$/s.exec(after) ?? [];
  // A part of the password would be taken for a host, a user or a database, which messages quote.
  if (/[?&](?:ssl)?password=/.test(login ?? '') || (/@.*[/:]/s.test(path) && `${login}${authority}`.includes(':')))
    throw invalid('it has an @ or a / that is not percent-encoded');
  const [user = '', ...password] = (login ?? '').split(':');
  const places = authority.split(',').map((place) => {
    const parts = /^(?:\[([^\]]+)\]|([^:[]*))(?::(.*))?$/s.exec(place);
    if (parts === null) throw invalid('an IPv6 address is malformed');
    return { host: parts[1] ?? parts[2], port: parts[3] };
  });
  const parts: Pair[] = [
    ['user', decoded(withLonePercents(user))],
    ['password', decoded(withLonePercents(password.join(':')))],
    ['host', decoded(places.map(({ host }) => host).join())],
    ['port', decoded(places.map(({ port }) => port).join())],
    ['dbname', decoded(withLonePercents(path))],
  ];
  return [...parts.filter(([, value]) => value !== ''), ...queryPairs(query)];
}

function queryPairs(query: string): readonly Pair[] {
  const pairs = query.split('&').filter((pair) => pair !== '');
  return pairs.map((pair, i) => {
    const [encoded = '', ...rest] = pair.split('=');
    const name = decoded(encoded);
    const value = rest.join('=');
    // It may be the rest of a password that has an & or a ?.
    const mayQuote = /^\w+$/.test(name) && !/@|password/i.test(pairs.map(decoded).join());
    if (rest.length === 0 || !(isKnown(name) || (mayQuote && isForeign(name)))) {
      throw invalid(`parameter ${mayQuote ? name : i + 1} ${isKnown(name) ? 'has no value' : 'is unknown'}`);
    }
    // The driver reads + as a space. No server accepts `-c+`, so this takes no URL away from libpq.
    return [name, decoded(name === 'options' && value.startsWith('-c+') ? value.replaceAll('+', ' ') : value)];
  });
}

/** Reads a section of the first connection service file that has it. */
function servicePairs(service: string, env: Environment): readonly Pair[] {
  const { PGSERVICEFILE: named, PGSYSCONFDIR: folder } = env;
  const files = [named || join(homedir(), '.pg_service.conf'), ...(folder ? [join(folder, 'pg_service.conf')] : [])];
  for (const file of files.filter((path) => path === named || existsSync(path))) {
    const lines = textIn(file)
      .split('\n')
      .map((line) => line.trim());
    const start = lines.findIndex((line) => line.startsWith(`[${service}]`));
    if (start === -1) continue;
    const pairs: Pair[] = [];
    for (const [i, line] of lines.entries()) {
      if (i <= start || line === '' || line.startsWith('#')) continue;
      if (line.startsWith('[')) break;
      const [name = '', ...rest] = line.split('=');
      if (!isKnown(name) || name === 'service' || rest.length === 0) throw invalid(`line ${i + 1} of ${file} is wrong`);
      // In this file, the first value wins.
      pairs.unshift([name, rest.join('=')]);
    }
    return pairs;
  }
  throw invalid(`its service (or PGSERVICE) is not defined in ${files.join(' or ')}`);
}

export function textIn(file: string): string {
  try {
    return readFileSync(file, 'utf8');
  } catch (thrown) {
    throw fileError('ERR_OPTION', thrown, 'read', file);
  }
}

/** The driver accepts a % that begins no escape, and libpq does not. */
function withLonePercents(text: string): string {
  return text.replace(/%(?![\da-f]{2})/gi, '%25');
}

function decoded(text: string): string {
  // A zero byte would end the value in the startup message, and begin another parameter.
  if (text.includes('%00')) throw invalid('it contains %00');
  try {
    return decodeURIComponent(text.replace(/^ +| +$/g, ''));
  } catch {
    throw invalid('its percent-encoding is malformed, or is not UTF-8');
  }
}

/** The reason must not quote the URL, which may contain a password. */
export function invalid(reason: string): BaristaError {
  const advice = 'Use postgres://USER@HOST:PORT/DATABASE. Percent-encode special characters in the password.';
  return new BaristaError('ERR_OPTION', `the URL of the engine is invalid: ${reason}`, { advice });
}

export function unsupported(what: string): BaristaError {
  const advice = 'Correct or remove the parameter. No connection was made.';
  return new BaristaError('ERR_OPTION', `the URL of the engine is invalid: the hub does not support ${what}`, {
    advice,
  });
}

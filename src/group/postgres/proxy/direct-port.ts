import { createHash, createHmac, pbkdf2Sync, randomBytes } from 'node:crypto';
import { createServer } from 'node:net';
import { join } from 'node:path';
import { listenAt } from '../../../net/listen.js';
import { issue } from '../../../net/tls/issue.js';
import { quoted } from '../server/configuration.js';
import { ControlConnection, OWN_ROLE } from '../server/control-connection.js';
import type { HostCertificate } from '../server/host-certificate.js';
import type { Workspace } from '../server/workspace.js';

/** The milliseconds within which a direct connection to the primary must be established. */
const CONNECT_MS = 2_000;
const CERTIFICATE_MS = 10 * 365 * 24 * 3_600_000;
const SCRAM_ITERATIONS = 4_096;
/** The listening addresses that include `localhost`. */
const LOCAL_HOSTS: readonly string[] = ['localhost', '127.0.0.1', '::1', '0.0.0.0', '::'];

export interface DirectOptions {
  /** The address that PostgreSQL listens on. */
  readonly host: string;
  /** The port for clients and standbys; 0: the system picks one. Null: there is none for clients. */
  readonly port: number | null;
  /** True if the cluster has certificates, so that nothing may cross the network in plain text. */
  readonly isSecure: boolean;
  readonly certificate?: HostCertificate | undefined;
}

/** The TCP port of a member's PostgreSQL, and direct connections to that of the primary. */
export class DirectPort {
  /** The port of the running server; undefined if it has none. */
  port: number | undefined;
  readonly #workspace: Workspace;
  readonly #options: DirectOptions;

  constructor(workspace: Workspace, options: DirectOptions) {
    this.#workspace = workspace;
    this.#options = options;
  }

  get hasClients(): boolean {
    return this.#options.port !== null;
  }

  /** True if clients can connect to `localhost` under the user's own rules, as on a plain PostgreSQL. */
  get admitsLocalhost(): boolean {
    return this.hasClients && !this.#options.isSecure && LOCAL_HOSTS.includes(this.#options.host);
  }

  /** Chooses the port before a start. A port that only standbys use is chosen each time, and only without certificates. */
  async choose(): Promise<void> {
    const { host, port, isSecure } = this.#options;
    if (port === null ? isSecure : this.port !== undefined) return;
    const server = createServer();
    this.port = (await listenAt(server, { host, port: port ?? 0 })).port;
    await new Promise((resolve) => server.close(resolve));
  }

  /** The settings that the server needs on its command line. */
  get settings(): Readonly<Record<string, string>> {
    if (this.port === undefined) return { listen_addresses: '' };
    return { listen_addresses: this.#options.host, ...(this.#options.isSecure ? { ssl: 'on' } : {}) };
  }

  /** Returns the defaults for TLS. Standbys authenticate the server by channel binding, so any certificate serves them. */
  tlsDefaults(): Readonly<Record<string, string>> {
    const { isSecure, certificate } = this.#options;
    if (this.port === undefined || (!isSecure && certificate === undefined)) return {};
    const { cert, key } = certificate?.current() ?? throwawayCertificate();
    const path = join(this.#workspace.sockets, 'server.pem');
    this.#workspace.write(path, `${cert}\n${key}`, false);
    return { ssl: 'on', ssl_cert_file: path, ssl_key_file: path };
  }

  /** Resolves to the `primary_conninfo` for streaming from a primary; null if that does not accept this member. */
  async sourceFor(host: string, port: number, password: string, name: string): Promise<string | null> {
    const { isSecure } = this.#options;
    const ssl = isSecure ? { rejectUnauthorized: false } : false;
    const identified = ControlConnection.once(
      { host, port, password, ssl, replication: 'true' },
      'IDENTIFY_SYSTEM',
      CONNECT_MS,
    );
    if ((await identified.catch(() => null)) === null) return null;
    const { sockets } = this.#workspace;
    // A file for each password, so that a standby that is being fenced cannot connect to the next primary.
    const passfile = join(sockets, `password-${createHash('sha256').update(password).digest('hex').slice(0, 8)}`);
    this.#workspace.write(passfile, `*:*:*:${OWN_ROLE}:${password}\n`, false);
    // Otherwise libpq looks for these files in $HOME, and fails if that is root's.
    const none = join(sockets, 'none');
    const tls = isSecure
      ? { sslmode: 'require', channel_binding: 'require', sslrootcert: none, sslcert: none }
      : { sslmode: 'disable' };
    const fields = { host, port, user: OWN_ROLE, application_name: name, passfile, gssencmode: 'disable', ...tls };
    return Object.entries(fields)
      .map(([field, value]) => `${field}=${quoted(`${value}`)}`)
      .join(' ');
  }
}

function throwawayCertificate(): { readonly cert: string; readonly key: string } {
  const until = Date.now() + CERTIFICATE_MS;
  const authority = issue('postgres', { kind: 'authority', name: 'postgres' }, until, null);
  const { certificate, key } = issue('postgres', { kind: 'replica', name: 'postgres' }, until, authority);
  return { cert: certificate.toString(), key: key.export({ type: 'pkcs8', format: 'pem' }).toString() };
}

/** The password with which standbys stream in one epoch. The primary of another epoch does not accept it. */
export function streamingPassword(secret: string, epoch: number): string {
  return createHmac('sha256', secret).update(`streaming ${epoch}`).digest('hex');
}

/** Returns the form in which PostgreSQL stores a password (RFC 5803), so that no statement contains the password itself. */
export function scramVerifier(password: string): string {
  const salt = randomBytes(16);
  const salted = pbkdf2Sync(password, salt, SCRAM_ITERATIONS, 32, 'sha256');
  const keyOf = (purpose: string): Buffer => createHmac('sha256', salted).update(purpose).digest();
  const stored = createHash('sha256').update(keyOf('Client Key')).digest('base64');
  return `SCRAM-SHA-256$${SCRAM_ITERATIONS}:${salt.toString('base64')}$${stored}:${keyOf('Server Key').toString('base64')}`;
}

import type { X509Certificate } from 'node:crypto';
import { type ConnectionOptions, connect, type TLSSocket } from 'node:tls';
import { type Address, nameAddress } from '../base/address.js';
import { BaristaError, messageOf } from '../base/errors.js';
import { systemCodeOf } from '../base/file-error.js';
import { type Done, fail, succeed } from '../base/outcome.js';
import { CertifiedConnections } from './certified-connections.js';
import { noteHandshake } from './frames.js';
import { CredentialFiles } from './tls/credential-files.js';
import type { Credentials } from './tls/credentials.js';
import type { ClientTlsOptions } from './tls/options.js';
import { checkServer } from './tls/trust.js';

/** The number of servers whose sessions are kept. */
const SESSIONS_MAX = 1024;

/** The codes of OpenSSL for data that is no TLS. */
const NOT_TLS: ReadonlySet<string> = new Set([
  'ERR_SSL_WRONG_VERSION_NUMBER',
  'ERR_SSL_PACKET_LENGTH_TOO_LONG',
  'ERR_SSL_RECORD_LAYER_FAILURE',
  'EPROTO',
]);

/** A session that can be resumed, and the certificate that the server showed when it began. */
interface Session {
  readonly ticket: Buffer;
  readonly certificate: X509Certificate;
}

/** A connection from its beginning to the end of its handshake. */
interface Begun {
  readonly credentials: Credentials;
  /** The certificate of the session that it offers to resume. */
  readonly resumed: X509Certificate | undefined;
}

/** Secures connections to servers with TLS 1.3, and checks that a replica of the authority is there. */
export class SecureDialer {
  /** The token that says who calls; undefined: the certificate does. */
  readonly token: string | undefined;
  readonly #files: CredentialFiles;
  /** The sessions to resume, by server. They spare a slow link the certificates. */
  readonly #sessions = new Map<string, Session>();
  /** The certificates that the sessions were made with. */
  #credentials: Credentials;
  readonly #certified: CertifiedConnections;
  readonly #begun = new WeakMap<TLSSocket, Begun>();

  constructor(files: CredentialFiles, token?: string) {
    this.token = token;
    this.#files = files;
    this.#certified = new CertifiedConnections(files);
    this.#credentials = files.current();
  }

  /** Begins a connection to a server, at one of the addresses of its host. */
  connect(to: ConnectionOptions, address: Address): TLSSocket {
    const credentials = this.#files.current();
    if (credentials !== this.#credentials) this.#sessions.clear();
    this.#credentials = credentials;
    const session = this.#sessions.get(nameAddress(address));
    const socket = connect({
      ...to,
      secureContext: credentials.context,
      // `handshake` checks the certificate, to say what is wrong with it. Nothing is sent before.
      rejectUnauthorized: false,
      // Certificates name replicas and not hosts, whose addresses may change.
      checkServerIdentity: () => undefined,
      ...(session === undefined ? {} : { session: session.ticket }),
    });
    this.#begun.set(socket, { credentials, resumed: session?.certificate });
    return socket;
  }

  /**
   * Waits for the handshake of a connected socket, and checks that a replica is there, with the id `expects` unless that
   * is null. Answers once.
   */
  handshake(socket: TLSSocket, address: Address, expects: string | null, done: Done<TLSSocket>): void {
    const { credentials, resumed } = this.#begun.get(socket) as Begun;
    const begun = performance.now();
    let certificate: X509Certificate | undefined;
    const end = (error: BaristaError): void => {
      socket.off('error', onError).off('close', onClose).off('secureConnect', onSecure);
      socket.on('error', () => undefined);
      socket.destroy();
      done(fail(error));
    };
    const onError = (cause: Error): void => end(handshakeError(address, cause));
    const onClose = (): void => end(handshakeError(address, null));
    const onSecure = (): void => {
      certificate = socket.isSessionReused() ? resumed : socket.getPeerX509Certificate();
      try {
        checkServer(socket, certificate, credentials, expects, Date.now());
      } catch (thrown) {
        if (!(thrown instanceof BaristaError)) throw thrown;
        return end(thrown.told(`no connection to ${nameAddress(address)}: ${thrown.message}`));
      }
      socket.off('error', onError).off('close', onClose);
      this.#certified.add(socket, certificate as X509Certificate, credentials);
      noteHandshake(socket, performance.now() - begun);
      done(succeed(socket));
    };
    socket.setNoDelay(true);
    socket.on('error', onError).on('close', onClose).once('secureConnect', onSecure);
    socket.on('session', (ticket) => {
      if (this.#credentials !== credentials || certificate === undefined) return;
      if (this.#sessions.size >= SESSIONS_MAX) this.#sessions.clear();
      this.#sessions.set(nameAddress(address), { ticket, certificate });
    });
  }
}

/** Returns the dialer for these certificates; undefined for none. Throws ERR_OPTION if they are wrong. */
export function secureDialer(tls: ClientTlsOptions | null | undefined): SecureDialer | undefined {
  if (tls == null) return undefined;
  const { token, ...files } = tls;
  return new SecureDialer(new CredentialFiles(files), token);
}

function handshakeError(address: Address, cause: Error | null): BaristaError {
  const where = nameAddress(address);
  const code = systemCodeOf(cause);
  const reason = cause === null ? '' : messageOf(cause);
  if (/protocol.version|unsupported.protocol/i.test(`${code} ${reason}`)) {
    return new BaristaError('ERR_TLS', `${where} speaks an older TLS than 1.3`, {
      cause,
      advice: 'Upgrade that server.',
    });
  }
  if (NOT_TLS.has(code)) {
    const advice = 'Leave out --tls-ca and --tls-cert (the option tls), or start that server with certificates.';
    return new BaristaError('ERR_TLS', `${where} does not speak TLS`, { cause, advice });
  }
  const message = `the connection to ${where} was lost before it was secure${cause === null ? '' : `: ${reason}`}`;
  return new BaristaError('ERR_CONN', message, { cause });
}

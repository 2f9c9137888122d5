import type { X509Certificate } from 'node:crypto';
import { type ConnectionOptions, connect, type TLSSocket } from 'node:tls';
import { type Address, formatAddress, tcpAddressOf } from '../base/address.js';
import { BaristaError, messageOf } from '../base/errors.js';
import { systemCodeOf } from '../base/file-error.js';
import { type Done, fail, succeed } from '../base/outcome.js';
import { StepError } from '../base/step-error.js';
import { CertifiedConnections } from './certified-connections.js';
import { noteHandshake } from './frames.js';
import { serverNameOf } from './server-name.js';
import { isSameKey } from './tls/chain.js';
import { CredentialFiles } from './tls/credential-files.js';
import type { Credentials } from './tls/credentials.js';
import { fileWarning, PROCESS_WARNINGS, trustWarnings } from './tls/expiry.js';
import type { ClientTlsOptions } from './tls/options.js';
import { subjectOf } from './tls/subject.js';
import { checkServer, isCertified } from './tls/trust.js';

/** The maximum number of servers whose TLS sessions are cached. */
const SESSIONS_MAX = 1024;

/** How often a client with an open connection checks whether its certificates end soon, in milliseconds. */
const EXPIRY_CHECK_MS = 3_600_000;

/** OpenSSL's error codes for data that is not TLS. */
const NOT_TLS: ReadonlySet<string> = new Set([
  'ERR_SSL_WRONG_VERSION_NUMBER',
  'ERR_SSL_PACKET_LENGTH_TOO_LONG',
  'ERR_SSL_RECORD_LAYER_FAILURE',
  'EPROTO',
]);

/** A resumable session, and the certificate that the server presented when it was established. */
interface Session {
  readonly ticket: Buffer;
  readonly certificate: X509Certificate;
}

/** A connection whose handshake has not finished. */
interface PendingHandshake {
  readonly credentials: Credentials;
  /** The certificate of the session that it offers to resume. */
  readonly resumed: X509Certificate | undefined;
}

/** Returns why nothing may be sent to a replica; null if there is no such reason. */
type Embargo = (replica: string) => BaristaError | null;

/** Opens TLS 1.3 connections, and verifies that the server is a replica certified by a trusted CA. */
export class SecureDialer {
  /** The token that authenticates the caller; undefined if the certificate does. */
  readonly token: string | undefined;
  readonly #files: CredentialFiles;
  /** Resumable sessions by server. Resumption saves a slow link the certificate exchange. */
  readonly #sessions = new Map<string, Session>();
  /** The credentials that the cached sessions were established with. */
  #credentials: Credentials;
  readonly #certified: CertifiedConnections;
  readonly #pending = new WeakMap<TLSSocket, PendingHandshake>();
  readonly #embargo: Embargo | undefined;
  /** The replica that the certificate of each open connection names. Empty without an embargo. */
  readonly #servers = new Map<TLSSocket, string>();

  constructor(files: CredentialFiles, token?: string, embargo?: Embargo) {
    this.token = token;
    this.#embargo = embargo;
    this.#files = files;
    this.#certified = new CertifiedConnections(files);
    this.#credentials = files.current();
  }

  /** Returns why nothing may be sent to a replica; null if it may be contacted, or is not known yet. */
  refusalOf(replica: string | null | undefined): BaristaError | null {
    return replica == null ? null : (this.#embargo?.(replica) ?? null);
  }

  /** Closes the connections to the replicas under the embargo, and discards their unsent data. */
  closeRefused(): void {
    for (const [socket, replica] of this.#servers) if (this.refusalOf(replica) !== null) socket.destroy();
  }

  /** Starts connecting to one of the addresses of a server's host. */
  connect(to: ConnectionOptions, address: Address): TLSSocket {
    const credentials = this.#files.current();
    if (credentials !== this.#credentials) this.#sessions.clear();
    this.#credentials = credentials;
    const session = this.#sessions.get(formatAddress(address));
    const socket = connect({
      ...to,
      servername: serverNameOf(tcpAddressOf(address).host),
      secureContext: credentials.context,
      // `handshake` verifies the certificate, to give a precise error. Nothing is sent before that.
      rejectUnauthorized: false,
      // Certificates name replicas, not hosts, whose addresses may change.
      checkServerIdentity: () => undefined,
      ...(session === undefined ? {} : { session: session.ticket }),
    });
    this.#pending.set(socket, { credentials, resumed: session?.certificate });
    return socket;
  }

  /** Waits for the handshake, and verifies that the server is a replica, with the id `expects` unless that is null. */
  handshake(socket: TLSSocket, address: Address, expects: string | null, done: Done<TLSSocket>): void {
    const { credentials, resumed } = this.#pending.get(socket) as PendingHandshake;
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
        // The right replica with an expired certificate stays so until an operator acts. A stranger may go at any time.
        const step = isCertified(certificate, credentials, expects) ? 'admission' : 'tls';
        const message = `cannot connect to ${formatAddress(address)}: ${thrown.message}`;
        return end(new StepError(step, thrown.code, message, { cause: thrown }));
      }
      const revoked = this.#files.keys.refusalOf(certificate as X509Certificate, credentials.own);
      if (revoked !== null) return end(new StepError('tls', revoked.code, revoked.message, { cause: revoked }));
      const refusal = this.#admit(socket, certificate as X509Certificate);
      if (refusal !== null) return end(refusal);
      socket.off('error', onError).off('close', onClose);
      this.#certified.add(socket, certificate as X509Certificate, credentials);
      // Only a replica has an embargo, and it has its own notices.
      if (this.#embargo === undefined) this.#watchExpiry(socket, certificate as X509Certificate);
      noteHandshake(socket, performance.now() - begun);
      done(succeed(socket));
    };
    socket.setNoDelay(true);
    socket.on('error', onError).on('close', onClose).once('secureConnect', onSecure);
    socket.on('session', (ticket) => {
      if (this.#credentials !== credentials || certificate === undefined) return;
      if (this.#sessions.size >= SESSIONS_MAX) this.#sessions.clear();
      this.#sessions.set(formatAddress(address), { ticket, certificate });
    });
  }

  #watchExpiry(socket: TLSSocket, server: X509Certificate): void {
    const check = (): void => {
      const [credentials, now] = [this.#files.current(), Date.now()];
      const { own } = credentials;
      // A replica admits its own key also after the end of the file.
      const ofOwn = own === null || isSameKey(own, server) ? null : fileWarning(own, now);
      PROCESS_WARNINGS.give([...trustWarnings(credentials, now), ofOwn], now);
    };
    const timer = setInterval(check, EXPIRY_CHECK_MS).unref();
    socket.once('close', () => clearInterval(timer));
    check();
  }

  /** Applies the embargo to the name in a certificate, because the caller may know only the address. */
  #admit(socket: TLSSocket, certificate: X509Certificate): BaristaError | null {
    const principal = this.#embargo === undefined ? null : subjectOf(certificate).principal;
    if (principal?.kind !== 'replica') return null;
    this.#servers.set(socket, principal.id);
    socket.once('close', () => this.#servers.delete(socket));
    return this.refusalOf(principal.id);
  }
}

/** Returns a dialer for these options; undefined without TLS. Throws ERR_OPTION if they are invalid. */
export function secureDialer(tls: ClientTlsOptions | null | undefined): SecureDialer | undefined {
  if (tls == null) return undefined;
  const { token, ...files } = tls;
  return new SecureDialer(new CredentialFiles(files), token);
}

function handshakeError(address: Address, cause: Error | null): BaristaError {
  const where = formatAddress(address);
  const code = systemCodeOf(cause);
  const reason = cause === null ? '' : messageOf(cause);
  if (/protocol.version|unsupported.protocol/i.test(`${code} ${reason}`)) {
    return new StepError('tls', 'ERR_TLS', `${where} does not support TLS 1.3`, {
      cause,
      advice: 'Check the address, and whether this network has a login page or a filter.',
    });
  }
  if (NOT_TLS.has(code)) {
    const advice =
      'Check whether this network has a login page. If that server has no certificates, start it with some, or omit --tls-ca and --tls-cert (library: tls).';
    return new StepError('tls', 'ERR_TLS', `${where} does not use TLS`, { cause, advice });
  }
  const message = `the connection to ${where} was lost during the TLS handshake${cause === null ? '' : `: ${reason}`}`;
  return new StepError('tls', 'ERR_CONN', message, { cause });
}

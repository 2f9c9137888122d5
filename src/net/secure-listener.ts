import type { Socket } from 'node:net';
import { createServer, type Server, type TLSSocket } from 'node:tls';
import { formatAddress } from '../base/address.js';
import { BaristaError, messageOf } from '../base/errors.js';
import { systemCodeOf } from '../base/file-error.js';
import type { Log } from '../base/log.js';
import type { Principal } from '../base/principal.js';
import { carrierOf, noteCarrier } from './carrier.js';
import { CertifiedConnections } from './certified-connections.js';
import type { TableEntry } from './connection-table.js';
import { noteHandshake } from './frames.js';
import type { CredentialFiles } from './tls/credential-files.js';
import type { Credentials } from './tls/credentials.js';
import { principalOf } from './tls/trust.js';

/** The first byte of a TLS connection: the type of a handshake record. */
const HANDSHAKE = 0x16;

/** A connection whose handshake has finished. */
export interface Admitted {
  readonly socket: Socket;
  readonly principal: Principal;
  /** The error to return for its first call before closing it; null if it is served. */
  readonly refusal: BaristaError | null;
}

/** A connection whose handshake has not finished. */
export interface Arrival extends TableEntry {
  close(): void;
}

export interface SecureListenerParts {
  /** The cluster's certificates. If null, no client certificate is requested, and `identity` is required. */
  readonly files: CredentialFiles | null;
  /** The certificate and key to present, in PEM; absent: those of `files`. */
  readonly identity?: { current(): { readonly cert: string; readonly key: string } };
  /** The application protocols that it accepts (ALPN); absent: it negotiates none. */
  readonly protocols?: readonly string[];
  /** How long a handshake may take. */
  readonly handshakeMsMax: number;
  /** Receives messages about peers, which may repeat. */
  readonly log: Log;
  /** Called once for each connection; with null if it closed before it was admitted. */
  readonly onSettled: (arrival: Arrival, admitted: Admitted | null) => void;
}

interface Handshake {
  readonly since: number;
  /** The socket beneath a WebSocket; null for a direct connection. */
  readonly carrier: Socket | null;
  credentials?: Credentials | undefined;
  settle(admitted: Admitted | null): void;
}

/**
 * Performs TLS 1.3 handshakes and authenticates clients. A plaintext client, or one whose certificate is rejected, is
 * admitted too, but only to receive the error in reply to its first call.
 */
export class SecureListener {
  readonly #parts: SecureListenerParts;
  readonly #server: Server;
  #credentials: Credentials | undefined;
  readonly #certified: CertifiedConnections | null;
  #identity: object | undefined;
  /** The handshakes in progress, by socket addresses. */
  readonly #arrivals = new Map<string, Handshake>();

  constructor(parts: SecureListenerParts) {
    this.#parts = parts;
    this.#credentials = parts.files?.current();
    this.#certified = parts.files === null ? null : new CertifiedConnections(parts.files, parts.log);
    this.#identity = parts.identity?.current();
    this.#server = this.#createServer((socket) => this.#arrivals.get(nameOf(socket)));
  }

  #createServer(handshakeOf: (socket: TLSSocket) => Handshake | undefined): Server {
    const { protocols, files, log } = this.#parts;
    const server = createServer({
      ...this.#options(),
      ...(protocols === undefined ? {} : { ALPNProtocols: [...protocols] }),
      requestCert: files !== null,
      rejectUnauthorized: false,
    });
    server.on('secureConnection', (socket) => {
      const arrived = handshakeOf(socket);
      if (arrived === undefined) return void socket.destroy();
      if (arrived.carrier !== null) noteCarrier(socket, arrived.carrier);
      noteHandshake(socket, performance.now() - arrived.since);
      arrived.settle(this.#admitted(socket, arrived.credentials));
    });
    server.on('tlsClientError', (error, socket) => {
      log.warn({ code: 'ERR_TLS', peer: socket.remoteAddress ?? null }, failureOf(error));
      handshakeOf(socket)?.settle(null);
    });
    return server;
  }

  /** `raw` is a TCP socket, or a stream that has a carrier. */
  accept(raw: Socket): Arrival {
    const { handshakeMsMax, onSettled } = this.#parts;
    const carrier = carrierOf(raw) === raw ? null : carrierOf(raw);
    const name = nameOf(raw);
    let isSettled = false;
    const settle = (admitted: Admitted | null): void => {
      if (isSettled) return;
      isSettled = true;
      this.#arrivals.delete(name);
      clearTimeout(timer);
      raw.off('close', onClose);
      if (admitted === null) raw.destroy();
      onSettled(arrival, admitted);
    };
    const onClose = (): void => settle(null);
    const arrival = { isIdle: true, evict: onClose, close: onClose };
    const timer = setTimeout(onClose, handshakeMsMax).unref();
    const handshake: Handshake = { since: performance.now(), carrier, settle };
    if (carrier === null) this.#arrivals.set(name, handshake);
    raw.on('error', () => undefined).on('close', onClose);
    raw.once('data', (chunk: Buffer) => {
      raw.pause();
      raw.unshift(chunk);
      if (chunk[0] === HANDSHAKE) return this.#secure(raw, handshake);
      if (carrier !== null) return settle(null);
      settle({ socket: raw, principal: { kind: 'nobody' }, refusal: plainRefusal(raw) });
      raw.resume();
    });
    return arrival;
  }

  #secure(raw: Socket, handshake: Handshake): void {
    const [credentials, identity] = [this.#parts.files?.current(), this.#parts.identity?.current()];
    if (credentials !== this.#credentials || identity !== this.#identity) {
      this.#credentials = credentials;
      this.#identity = identity;
      // A new context has new ticket keys, so sessions established with the old certificates cannot be resumed.
      this.#server.setSecureContext(this.#options());
    }
    handshake.credentials = credentials;
    if (handshake.carrier === null) return void this.#server.emit('connection', raw);
    // A stream has no addresses by which its TLS socket could be recognized, so it gets a server of its own.
    const server = this.#createServer(() => handshake);
    server.setTicketKeys(this.#server.getTicketKeys());
    server.emit('connection', raw);
  }

  #options() {
    return {
      ...this.#credentials?.pem,
      ...this.#identity,
      minVersion: 'TLSv1.3' as const,
      sessionIdContext: 'barista',
    };
  }

  /** `credentials` are those with which the handshake began. They may have been replaced since. */
  #admitted(socket: TLSSocket, credentials: Credentials | undefined): Admitted {
    if (credentials === undefined) return { socket, principal: { kind: 'nobody' }, refusal: null };
    const shown = socket.getPeerX509Certificate();
    try {
      const principal = principalOf(socket, shown, credentials, Date.now());
      const revoked = shown && this.#parts.files?.keys.refusalOf(shown, credentials.own);
      if (revoked != null) throw revoked;
      if (shown !== undefined) this.#certified?.add(socket, shown, credentials);
      return { socket, principal, refusal: null };
    } catch (thrown) {
      if (!(thrown instanceof BaristaError)) throw thrown;
      if (shown !== undefined) this.#parts.files?.peers.rejected(shown, thrown.message);
      return { socket, principal: { kind: 'nobody' }, refusal: thrown };
    }
  }
}

/** Identifies a connection; the same for the TCP socket and its TLS wrapper. */
function nameOf(socket: Socket): string {
  return `${socket.remoteAddress} ${socket.remotePort} ${socket.localAddress}`;
}

function plainRefusal({ localAddress: host = '', localPort: port = 0 }: Socket): BaristaError {
  const where = formatAddress({ host, port });
  const message = `${where} requires TLS: specify --tls-ca FILE, and --tls-cert if you have a certificate (library: tls)`;
  return new BaristaError('ERR_TLS', message);
}

function failureOf(error: Error): string {
  if (/UNSUPPORTED_PROTOCOL|VERSION_TOO_LOW/.test(systemCodeOf(error))) {
    return 'rejected a client: it does not support TLS 1.3';
  }
  if (systemCodeOf(error) === 'ECONNRESET') {
    return "a client aborted its TLS handshake: it may not trust this server's certificate";
  }
  return `rejected a client: the TLS handshake failed: ${messageOf(error)}`;
}

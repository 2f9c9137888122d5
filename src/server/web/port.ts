import { createPrivateKey, X509Certificate } from 'node:crypto';
import { createServer, type IncomingMessage, type Server, type ServerResponse } from 'node:http';
import { createServer as createSecureServer, type Server as SecureServer } from 'node:https';
import type { AddressInfo, Socket } from 'node:net';
import { createSecureContext } from 'node:tls';
import { formatAddress } from '../../base/address.js';
import { BaristaError, messageOf } from '../../base/errors.js';
import type { Log } from '../../base/log.js';
import { ConnectionTable, type TableEntry } from '../../net/connection-table.js';
import { listenAt } from '../../net/listen.js';
import { isLoopback } from '../../net/local-network.js';
import { endOfPem } from '../../net/tls/expiry.js';
import { limitUpgrades, serveWithoutUpgrade } from '../../net/upgrade.js';
import type { WebEndpoint } from './endpoint.js';
import { HttpError, sendError } from './http.js';
import { readKeyText } from './key-files.js';
import {
  CERTIFICATE_CHECK_MS,
  HEADER_BYTES_MAX,
  HEADERS_MS,
  IDLE_SOCKETS_MAX,
  KEEP_ALIVE_MS,
  STALL_MS,
} from './limits.js';
import { type AcceptLink, asksForLink, upgradeToLink } from './links.js';
import type { WebPortOptions } from './options.js';

type CertificateFiles = NonNullable<WebPortOptions['tls']>;

/** A TCP connection that has not become a WebSocket. */
interface HttpSocket extends TableEntry {
  requests: number;
  /** Stops tracking it. */
  readonly forget: () => void;
}

/** A replica's own HTTP or HTTPS server. */
export class WebPort {
  url = '';
  isLocal = true;
  readonly #options: WebPortOptions;
  readonly #endpoint: WebEndpoint | null;
  readonly #log: Log;
  readonly #server: Server;
  /** By the peer's address, which is all that a TLS socket has in common with its TCP socket. */
  readonly #sockets = new Map<string, HttpSocket>();
  readonly #idle = new ConnectionTable<HttpSocket>({ connectionsMax: IDLE_SOCKETS_MAX, heldBytesMax: 0, idleMsMin: 0 });
  #certificate: CertificateFiles | undefined;
  #timer: NodeJS.Timeout | undefined;

  /** `endpoint` is null if it serves no devices, and `acceptLink` if it serves no links. Throws ERR_OPTION for an invalid certificate. */
  constructor(options: WebPortOptions, endpoint: WebEndpoint | null, acceptLink: AcceptLink | null, log: Log) {
    this.#options = options;
    this.#endpoint = endpoint;
    this.#log = log;
    // A large message may take an hour on a slow link, so only a stall is limited.
    const limits = {
      maxHeaderSize: HEADER_BYTES_MAX,
      headersTimeout: HEADERS_MS,
      requestTimeout: 0,
      keepAliveTimeout: KEEP_ALIVE_MS,
    };
    this.#certificate = options.tls && readCertificate(options.tls);
    const server =
      this.#certificate === undefined
        ? createServer(limits)
        : createSecureServer({ ...limits, ...this.#certificate, handshakeTimeout: HEADERS_MS });
    server.setTimeout(STALL_MS);
    server.on('connection', (socket: Socket) => this.#accept(socket));
    server.on('request', (request, response) => this.#serve(request, response));
    limitUpgrades(
      server,
      (request) => (acceptLink !== null && asksForLink(request)) || endpoint?.upgrades(request) === true,
    );
    server.on('upgrade', (request, socket, head) => {
      const tracked = this.#sockets.get(nameOf(request.socket));
      if (acceptLink !== null && asksForLink(request)) {
        tracked?.forget();
        upgradeToLink(request, socket, head, acceptLink);
      } else if (endpoint?.upgrade(request, socket, head)) tracked?.forget();
      else serveWithoutUpgrade(server, request, socket, head);
    });
    this.#server = server;
  }

  async listen(): Promise<void> {
    const { listen, tls } = this.#options;
    const { host, port } = await listenAt(this.#server, listen);
    this.#server.on('error', ({ message }) => this.#log.warn({}, `cannot accept a web connection: ${message}`));
    this.isLocal = isLoopback((this.#server.address() as AddressInfo).address);
    // Browsers do not connect to the wildcard address.
    const reachable = ['0.0.0.0', '::'].includes(host) ? '127.0.0.1' : host;
    this.url = `${tls === undefined ? 'http' : 'https'}://${formatAddress({ host: reachable, port })}`;
    if (tls !== undefined) this.#timer = setInterval(() => this.reloadCertificate(), CERTIFICATE_CHECK_MS).unref();
  }

  /** If the files are invalid, as they are in the middle of a renewal, the previous certificate stays in use. */
  reloadCertificate(): void {
    if (this.#options.tls === undefined) return;
    try {
      const certificate = readCertificate(this.#options.tls);
      if (certificate.cert === this.#certificate?.cert) return;
      (this.#server as SecureServer).setSecureContext(certificate);
      this.#certificate = certificate;
      this.#log.info({}, 'the web port has a new certificate');
    } catch (thrown) {
      this.#log.warn({}, `the web port keeps its certificate: ${messageOf(thrown)}`);
    }
  }

  certificateEnd(): number {
    return endOfPem(this.#certificate?.cert);
  }

  close(): void {
    clearInterval(this.#timer);
    this.#server.close();
    for (const socket of [...this.#sockets.values()]) socket.evict('the replica is closing');
  }

  #accept(socket: Socket): void {
    const name = nameOf(socket);
    // A declined upgrade comes here again.
    if (this.#sockets.has(name)) return;
    const refusal = this.#idle.makeRoom();
    if (refusal !== null) this.#log.warn({}, `closed a web connection: ${refusal}`);
    if (refusal !== null || socket.remotePort === undefined) return void socket.destroy();
    const forget = (): void => {
      socket.off('close', forget);
      this.#sockets.delete(name);
      this.#idle.remove(tracked);
    };
    const tracked: HttpSocket = { isIdle: true, requests: 0, forget, evict: () => void socket.destroy() };
    socket.on('close', forget);
    this.#sockets.set(name, tracked);
    this.#idle.add(tracked);
  }

  #serve(request: IncomingMessage, response: ServerResponse): void {
    const name = nameOf(request.socket);
    const tracked = this.#sockets.get(name);
    if (tracked !== undefined) {
      tracked.requests += 1;
      this.#idle.remove(tracked);
      response.once('close', () => {
        if (--tracked.requests > 0 || this.#sockets.get(name) !== tracked) return;
        if (this.#idle.load.connections >= IDLE_SOCKETS_MAX) this.#idle.evictIdle();
        this.#idle.add(tracked);
      });
    }
    if (this.#endpoint?.request(request, response)) return;
    const hint = this.#endpoint === null ? 'it serves only links' : 'try /keys';
    sendError(response, new HttpError(404, 'ERR_NOT_FOUND', `this is the web port of a Barista replica; ${hint}`));
  }
}

function nameOf({ localAddress, remoteAddress, remotePort }: Socket): string {
  return `${localAddress} ${remoteAddress} ${remotePort}`;
}

function readCertificate(files: CertificateFiles): CertificateFiles {
  const cert = readKeyText(files.cert, 'the certificate of the web port');
  const key = readKeyText(files.key, 'the key of the web port');
  try {
    if (!new X509Certificate(cert).checkPrivateKey(createPrivateKey(key)))
      throw new Error('the key belongs to another certificate');
    createSecureContext({ cert, key });
  } catch (cause) {
    const advice = 'Specify a certificate chain and its unencrypted private key, both in PEM form.';
    throw new BaristaError('ERR_OPTION', `cannot use the certificate of the web port: ${messageOf(cause)}`, {
      cause,
      advice,
    });
  }
  return { cert, key };
}

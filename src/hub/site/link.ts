import { randomInt, type X509Certificate } from 'node:crypto';
import type { IncomingMessage } from 'node:http';
import { checkServerIdentity, type PeerCertificate, TLSSocket } from 'node:tls';
import type { WebSocket } from 'ws';
import { BaristaError, isErrorCode, toBaristaError } from '../../base/errors.js';
import { RELEASE_MIN } from '../../base/release.js';
import { describeStepFailure, type Step, StepError } from '../../base/step-error.js';
import { DeflateHistory } from '../../net/deflate-history.js';
import { webFailureOf } from '../../net/dial-http.js';
import { DialedWebSocket } from '../../net/dial-websocket.js';
import { Cuts } from '../../net/silence-watch.js';
import { monotonicMs } from '../../net/system.js';
import { chainOfPeer, firstExpiry, issuersOf } from '../../net/tls/chain.js';
import { CredentialFiles } from '../../net/tls/credential-files.js';
import { TrafficMeter } from '../../net/traffic-meter.js';
import type { Row } from '../engine.js';
import { keepAlive } from '../heartbeat.js';
import { LIFT_BYTES_MAX, MESSAGE_BYTES_MAX, SILENCE_MS_MAX } from '../limits.js';
import { PacedSender } from '../paced-sender.js';
import {
  CERTIFICATE_HEADER,
  decodeMessage,
  encodeMessage,
  errorOf,
  type HubCalls,
  isRoutine,
  LIFT_HEADER,
  type Message,
  malformed,
  QUIET_HEADER,
  type Replies,
  type Request,
  type Response,
  SITE_HEADER,
  SUBPROTOCOL,
} from '../protocol.js';
import { type HubOptions, workerUrlsOf } from './options.js';

const REFUSAL_BYTES_MAX = 4_096;
const CONNECTION_ADVICE =
  'Check the address, and that `barista hub serve` runs there. If the network requires a proxy, set --proxy. The replica retries automatically.';
const STATUS_ADVICE =
  'That is not the answer of a worker. Check the address, the reverse proxy, and whether this network has a login page.';
const TLS_ADVICE =
  "Check whether this network has a login page or a filter. If not, pass the CA of the worker's certificate with --hub-ca (library: hubCa). For a worker without TLS, use ws://HOST:PORT.";

interface Pending {
  resolve(message: Message<unknown>): void;
  reject(error: BaristaError): void;
}

/** A site's connection to one worker at a time. After any failure, the next call goes to the next worker. */
export class HubLink implements HubCalls {
  onWake: () => void = () => undefined;
  /** Returns the record that has lifted the replica's revocation; null if there is none. */
  lift: () => string | null = () => null;
  readonly #site: string;
  readonly #options: HubOptions;
  readonly #urls: readonly URL[];
  readonly #own: CredentialFiles | null;
  readonly #trusted: CredentialFiles | null;
  /** The certificate of the last worker, with its issuers. */
  #chain: readonly X509Certificate[] = [];
  #turn: number;
  #socket: DialedWebSocket | null = null;
  readonly #cuts = new Cuts();
  /** These two are null until the worker has accepted the connection. */
  #heads: { readonly sent: DeflateHistory; readonly received: DeflateHistory } | null = null;
  #paced: PacedSender | null = null;
  #pending: Pending | null = null;
  #sentAt = 0;
  roundTripMs: number | undefined;
  #calls = 0;
  readonly meter: TrafficMeter;
  /** True if a call waits until the link is resumed. Otherwise it fails. */
  waitsWhilePaused = false;
  #wake: () => void = () => undefined;
  #isClosed = false;

  /** `own` has the replica's certificate, if any. Throws ERR_OPTION if the options are invalid. */
  constructor(site: string, options: HubOptions, own: CredentialFiles | null, meter = new TrafficMeter()) {
    this.meter = meter;
    this.#site = site;
    this.#options = options;
    this.#urls = workerUrlsOf(options, own !== null);
    this.#own = own;
    this.#trusted = options.ca === undefined ? null : new CredentialFiles({ ca: options.ca });
    this.#turn = randomInt(this.#urls.length);
    meter.limit?.listeners.add(this.#limitChanged);
  }

  /** Makes a call, and connects first if necessary. It has no deadline, since a page may need minutes on a slow link. */
  async call<Name extends Request['call']>(
    request: Request & { readonly call: Name },
    rows: readonly Row[] = [],
  ): Promise<Message<Replies[Name]>> {
    for (;;) {
      try {
        const reply = await this.#callOnce<Name>(request, rows);
        // The rate limit delays the request for the next page of a download.
        while (reply.rows.length > 0 && this.#receivingMs > 0) await this.#sleep(this.#receivingMs);
        return reply;
      } catch (thrown) {
        if (toBaristaError(thrown).reason !== 'paused' || !this.waitsWhilePaused) throw thrown;
        // Every call may be repeated. The hub refuses a page that it has committed meanwhile.
        while (this.#isPaused) await this.#sleep(null);
      }
    }
  }

  #callOnce<Name extends Request['call']>(
    request: Request & { readonly call: Name },
    rows: readonly Row[],
  ): Promise<Message<Replies[Name]>> {
    return new Promise((resolve, reject) => {
      if (this.#isClosed) throw closed();
      if (this.#isPaused) throw paused();
      const bytes = encodeMessage(request, rows, isRoutine(request) ? this.#heads?.sent : undefined);
      this.#calls += 1;
      if (this.#socket === null) this.#connect(bytes);
      else this.#send(this.#socket, bytes);
      this.#pending = { resolve: resolve as Pending['resolve'], reject };
    });
  }

  get #isPaused(): boolean {
    return !this.#isClosed && this.meter.limit?.throttle.paused === true;
  }

  get #receivingMs(): number {
    return this.#isClosed ? 0 : (this.meter.limit?.receiving.waitMs ?? 0);
  }

  /** Waits for this time, or with null without end. A change of the limit and `close` end the wait. */
  #sleep(ms: number | null): Promise<void> {
    return new Promise((resolve) => {
      const timer = ms === null ? undefined : setTimeout(resolve, ms);
      this.#wake = () => resolve(clearTimeout(timer));
    });
  }

  readonly #limitChanged = (): void => {
    if (this.#isPaused && this.#socket !== null) this.#drop(this.#socket, paused());
    this.#wake();
  };

  get isQuiet(): boolean {
    return this.#heads !== null;
  }

  credentials(): string {
    return JSON.stringify([this.#own?.current().pem.cert, this.lift()]);
  }

  another(): HubLink {
    const link = new HubLink(this.#site, this.#options, this.#own, this.meter);
    link.lift = this.lift;
    return link;
  }

  /** When the certificate of the last worker, or a CA above it, expires; infinite if none is known. */
  certificatesEnd(): number {
    const issuers = issuersOf(this.#chain, this.#trusted?.current().authorities ?? [], Date.now());
    return firstExpiry([...this.#chain.slice(0, 1), ...(issuers ?? [])]);
  }

  close(): void {
    this.#isClosed = true;
    this.meter.limit?.listeners.delete(this.#limitChanged);
    this.#wake();
    if (this.#socket !== null) this.#drop(this.#socket, closed());
  }

  #connect(first: Uint8Array): void {
    const url = this.#urls[this.#turn++ % this.#urls.length] as URL;
    const { token } = this.#options;
    const { own, pem } = this.#own?.current() ?? {};
    const { cert, key } = pem ?? {};
    const lift = Buffer.from(this.lift() ?? '');
    const socket = new DialedWebSocket(
      url,
      [SUBPROTOCOL],
      {
        headers: {
          [SITE_HEADER]: encodeURIComponent(this.#site),
          [QUIET_HEADER]: '1',
          ...(token === undefined ? {} : { authorization: `Bearer ${token}` }),
          ...(own == null ? {} : { [CERTIFICATE_HEADER]: own.raw.toString('base64') }),
          ...(lift.length === 0 || lift.length > LIFT_BYTES_MAX ? {} : { [LIFT_HEADER]: lift.toString('base64') }),
        },
        handshakeTimeout: SILENCE_MS_MAX,
        maxPayload: MESSAGE_BYTES_MAX,
        perMessageDeflate: false,
        cert,
        key,
        ...(this.#trusted === null
          ? {}
          : { ca: this.#trusted.current().pem.ca, checkServerIdentity: checkWorker as never }),
      },
      { proxy: this.#options.proxy, cuts: this.#cuts },
    );
    socket.awaitsReply = () => this.#pending !== null;
    this.#socket = socket;
    socket
      .once('upgrade', (response) => {
        const shown = response.socket instanceof TLSSocket ? response.socket.getPeerX509Certificate() : undefined;
        if (shown !== undefined) this.#chain = chainOfPeer(shown);
        const countTraffic = this.meter.watch(response.socket);
        socket.on('message', countTraffic).on('ping', countTraffic);
        if (socket !== this.#socket) return;
        if (!(QUIET_HEADER in response.headers)) return this.#drop(socket, outdatedWorker(url));
        this.#heads = { sent: new DeflateHistory(), received: new DeflateHistory() };
        this.#paced = new PacedSender(socket, response.socket);
        keepAlive(socket, response.socket, () => this.#pending && this.#calls);
      })
      .once('open', () => this.#send(socket, first))
      .once('unexpected-response', (_request, response) => {
        this.meter.watch(response.socket);
        void refusalIn(response, url).then((error) => this.#drop(socket, error));
      })
      .on('message', (bytes: Buffer) => this.#receive(socket, bytes))
      .on('error', (cause) => this.#drop(socket, connectionError(url, cause)))
      .once('close', () => this.#drop(socket, connectionError(url, 'the connection was closed or timed out')));
  }

  #send(socket: DialedWebSocket, bytes: Uint8Array): void {
    this.#sentAt = monotonicMs();
    this.#paced?.send(bytes);
    socket.watchSent(bytes.length);
  }

  #receive(socket: WebSocket, bytes: Buffer): void {
    if (socket !== this.#socket) return;
    try {
      const { head, rows } = decodeMessage(bytes, this.#heads?.received) as Message<unknown> as Message<Response>;
      if ('wake' in head) return this.onWake();
      if ('error' in head) throw errorOf(head.error);
      if (this.#pending === null) throw malformed('a reply without a call');
      this.roundTripMs = Math.min(this.roundTripMs ?? Number.POSITIVE_INFINITY, monotonicMs() - this.#sentAt);
      this.#pending.resolve({ head: head.reply, rows });
      this.#pending = null;
    } catch (thrown) {
      this.#drop(socket, toBaristaError(thrown, 'ERR_PROTOCOL'));
    }
  }

  #drop(socket: WebSocket, error: BaristaError): void {
    if (socket !== this.#socket) return;
    const pending = this.#pending;
    this.#socket = null;
    this.#heads = this.#paced = null;
    this.roundTripMs = undefined;
    this.#pending = null;
    socket.terminate();
    if (pending === null) this.onWake();
    else pending.reject(error);
  }
}

/**
 * Checks a worker's name, after its chain was verified. A certificate from `barista certs` names no host. It must be a
 * replica's in the CA's own cluster, which excludes the sites that a shared CA has certified.
 */
function checkWorker(host: string, certificate: PeerCertificate): Error | undefined {
  const { subject, issuer, subjectaltname } = certificate;
  const isOwn = subjectaltname === undefined && subject.OU === 'replica' && subject.O === issuer.O;
  return isOwn ? undefined : checkServerIdentity(host, certificate);
}

/** Reads why a worker, or a proxy before it, refused the connection. */
async function refusalIn(response: IncomingMessage, url: URL): Promise<BaristaError> {
  try {
    let body = '';
    for await (const chunk of response.setEncoding('utf8')) {
      body += chunk;
      if (body.length > REFUSAL_BYTES_MAX) break;
    }
    const failure = JSON.parse(body);
    if (typeof failure.code === 'string' && isErrorCode(failure.code)) return errorOf(failure);
  } catch {
    // The response is not a worker's.
  }
  return stepError(url, 'proxy', `HTTP status ${response.statusCode}`, STATUS_ADVICE);
}

function connectionError(url: URL, cause: unknown): BaristaError {
  const { step, why, advice } = webFailureOf(cause);
  const own = step === 'tls' ? TLS_ADVICE : step === 'connection' ? CONNECTION_ADVICE : advice;
  return stepError(url, step, why, own, cause);
}

function stepError(url: URL, step: Step, text: string, advice: string, cause?: unknown): BaristaError {
  const code = step === 'tls' && /certificate|SSL routines|not TLS/i.test(text) ? 'ERR_TLS' : 'ERR_CONN';
  const message = `cannot reach the hub at ${url.origin}: ${describeStepFailure({ step, text })}`;
  return new StepError(step, code, message, { cause, advice });
}

function paused(): BaristaError {
  const details = { advice: 'Resume it: barista throttle --hub --resume.', reason: 'paused' } as const;
  return new BaristaError('ERR_NOT_LINKED', 'the link to the hub is paused', details);
}

function closed(): BaristaError {
  return new BaristaError('ERR_CLOSED', 'the replica was closed');
}

function outdatedWorker({ host }: URL): BaristaError {
  const advice = 'Upgrade the workers before the sites. This replica keeps its writes, and sends them then.';
  return new BaristaError('ERR_VERSION_MISMATCH', `the worker at ${host} runs a release before ${RELEASE_MIN}`, {
    advice,
  });
}

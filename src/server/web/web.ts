import type { Server } from 'node:http';
import { BaristaError } from '../../base/errors.js';
import type { DeviceCounts } from '../../device/service/ports.js';
import { throttledLog } from '../../net/throttled-log.js';
import type { DeviceServer, HttpServer, ServeDevicesOptions, WebAccessOptions } from './api.js';
import { WebEndpoint, type WebHost } from './endpoint.js';
import type { AcceptLink } from './links.js';
import { mount } from './mount.js';
import { checkPortOptions, checkServeOptions, hasAccessRule, noAccessRule, type WebPortOptions } from './options.js';
import { WebPort } from './port.js';
import { loadValidate } from './validation.js';

/** The load of a replica's web endpoints, and their totals since the start. */
export interface WebCounts extends Readonly<DeviceCounts> {
  readonly connected: number;
  /** The connections that are not authenticated yet. */
  readonly pending: number;
  readonly heldBytes: number;
}

/** The web endpoints of a replica: its own port, and those on a program's servers. */
export class Web {
  readonly #host: WebHost;
  #port: WebPort | null = null;
  #url: string | null = null;
  /** Each open endpoint, with the function that detaches it from its server. */
  readonly #endpoints = new Map<WebEndpoint, () => void>();
  /** The totals of the closed endpoints. */
  readonly #past: DeviceCounts = { accepted: 0, refused: 0, states: 0, rejected: 0 };
  #isClosed = false;

  constructor(host: WebHost) {
    this.#host = { ...host, log: throttledLog(host.log) };
  }

  /** The address of the replica's own web port, such as `http://127.0.0.1:7080`; null if it has none. */
  get url(): string | null {
    return this.#url;
  }

  /** The open endpoints, oldest first. */
  get endpoints(): readonly WebEndpoint[] {
    return [...this.#endpoints.keys()];
  }

  /** True if an endpoint lets anyone read and write. */
  get isOpen(): boolean {
    return this.endpoints.some(({ isOpen }) => isOpen);
  }

  /** Names the users whose devices are refused because of their release. */
  get notices(): readonly string[] {
    return this.endpoints.flatMap(({ notice }) => notice ?? []);
  }

  counts(): WebCounts {
    const sum = { ...this.#past, connected: 0, pending: 0, heldBytes: 0 };
    for (const { counts, load } of this.#endpoints.keys()) addTo(sum, { ...counts, ...load });
    return sum;
  }

  /** Opens the replica's own port. If it rejects, `close` releases the port. `acceptLink` is that of the main port. */
  async listen(options: WebPortOptions, acceptLink?: AcceptLink): Promise<void> {
    checkPortOptions(options);
    const { log } = this.#host;
    const validate = options.validateFile === undefined ? options.validate : await loadValidate(options.validateFile);
    const links = options.links === true ? acceptLink : null;
    if (links === undefined) {
      throw new BaristaError('ERR_OPTION', '--web-links (library: web.links) requires certificates and a main port', {
        advice: 'Add --tls-cert (library: tls and listen). Only its certificate authenticates a peer behind a proxy.',
      });
    }
    const endpoint = links !== null && !hasAccessRule(options) ? null : await this.#open({ ...options, validate });
    const port = new WebPort(options, endpoint, links, log);
    this.#port = port;
    if (endpoint !== null) this.#endpoints.set(endpoint, () => undefined);
    await port.listen();
    this.#url = port.url;
    if (!port.isLocal && endpoint !== null && options.open !== true && options.tls === undefined) {
      log.warn(
        {},
        'the web port has no certificate: tokens travel unencrypted, unless a proxy in front of it uses HTTPS',
      );
    }
  }

  async serve(server: HttpServer, options: ServeDevicesOptions): Promise<DeviceServer> {
    checkServeOptions(options);
    if (typeof (server as Partial<Server> | null)?.closeAllConnections !== 'function') {
      const message = 'serveDevices takes a server of node:http or node:https, such as the result of app.listen()';
      throw new BaristaError('ERR_OPTION', message);
    }
    const endpoint = await this.#open(options);
    this.#endpoints.set(endpoint, mount(server as Server, endpoint));
    return {
      get connected() {
        return endpoint.load.connected;
      },
      disconnect: (user) => endpoint.disconnect(user),
      close: () => this.#close(endpoint),
    };
  }

  /** Opens an endpoint without a server, for devices in this process. It stands for the replica's own port at `url`. */
  async serveInProcess(options: WebAccessOptions, url: string): Promise<void> {
    checkPortOptions({ ...options, listen: { host: 'localhost', port: 0 } });
    this.#endpoints.set(await this.#open(options), () => undefined);
    this.#url = url;
  }

  certificateEnd(): number | undefined {
    return this.#port?.certificateEnd();
  }

  reloadCertificate(): void {
    this.#port?.reloadCertificate();
  }

  close(): void {
    this.#isClosed = true;
    for (const endpoint of this.endpoints) this.#close(endpoint);
    this.#port?.close();
  }

  async #open(options: ServeDevicesOptions): Promise<WebEndpoint> {
    const { hasCertificates, log } = this.#host;
    if (hasCertificates && !hasAccessRule(options)) throw noAccessRule('the replica authenticates its clients');
    const endpoint = await WebEndpoint.open(this.#host, options);
    if (this.#isClosed) throw new BaristaError('ERR_CLOSED', 'the replica was closed');
    if (endpoint.isOpen) log.warn({}, 'anyone who can connect to the web port may read and write');
    return endpoint;
  }

  #close(endpoint: WebEndpoint): void {
    const detach = this.#endpoints.get(endpoint);
    if (detach === undefined) return;
    this.#endpoints.delete(endpoint);
    addTo(this.#past, endpoint.counts);
    endpoint.close();
    detach();
  }
}

function addTo<Name extends string>(sum: Record<Name, number>, more: Readonly<Record<NoInfer<Name>, number>>): void {
  for (const name of Object.keys(sum) as Name[]) sum[name] += more[name];
}

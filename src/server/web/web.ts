import { createServer, type Server } from 'node:http';
import { type Address, formatAddress } from '../../base/address.js';
import { listenAt } from '../../net/listen.js';
import type { DeviceServer, HttpServer, ServeDevicesOptions, WebOptions } from './api.js';
import { WebEndpoint, type WebHost } from './endpoint.js';
import { HttpError, sendError } from './http.js';
import { mount } from './mount.js';

/** The options of a replica's own web port. */
export interface WebPortOptions extends Omit<WebOptions, 'listen'> {
  readonly listen: Address;
}

/** The web endpoints of a replica: its own port, and those on a program's servers. */
export class Web {
  /** The address of the replica's own web port, such as `http://127.0.0.1:7080`; null if it has none. */
  url: string | null = null;
  readonly #host: WebHost;
  readonly #closers = new Set<() => void>();

  constructor(host: WebHost) {
    this.#host = host;
  }

  async listen(options: WebPortOptions): Promise<void> {
    const server = createServer((_, response) => sendError(response, new HttpError(404, 'ERR_NOT_FOUND', 'not found')));
    await this.serve(server, options);
    this.url = `http://${formatAddress(await listenAt(server, options.listen))}`;
    this.#closers.add(() => server.close().closeAllConnections());
  }

  async serve(server: HttpServer, options: ServeDevicesOptions): Promise<DeviceServer> {
    const endpoint = await WebEndpoint.open(this.#host, options);
    const unmount = mount(server as Server, endpoint);
    const close = (): void => {
      this.#closers.delete(close);
      unmount();
      endpoint.close();
    };
    this.#closers.add(close);
    return {
      get connected() {
        return endpoint.connected;
      },
      disconnect: (user) => endpoint.disconnect(user),
      close,
    };
  }

  close(): void {
    for (const close of [...this.#closers]) close();
  }
}

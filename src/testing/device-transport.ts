import { createServer, request as sendRequest } from 'node:http';
import { Duplex, PassThrough } from 'node:stream';
import { buffer } from 'node:stream/consumers';
import { BaristaError } from '../base/errors.js';
import type { ContentRequest, ContentResponse } from '../device/attachments/module.js';
import type { Channel, ChannelEvents } from '../device/protocol/messages.js';
import type { Connection } from '../server/web/connections.js';
import type { WebEndpoint } from '../server/web/endpoint.js';
import type { Machine } from './machine.js';
import type { Network } from './network.js';
import type { ReplicaNode } from './replica-node.js';

/* The two ways from a device to a replica in a test cluster, in place of a WebSocket and `fetch`. */

/** The approximate size of a WebSocket frame's header, and of the headers of an HTTP message. */
const FRAME_BYTES = 8;
const HEADER_BYTES = 300;

const sizeOf = (text: string) => (): number => FRAME_BYTES + Buffer.byteLength(text);

/** Opens the connection over which a device syncs. */
export function dialInMemory(network: Network, device: Machine, server: ReplicaNode, events: ChannelEvents): Channel {
  const { endpoint, machine, url } = server;
  let accepted: Connection | undefined;
  let isOpen = true;
  const end = (error: BaristaError): void => {
    pipe.close();
    accepted?.ended();
    if (isOpen) events.closed(error);
    isOpen = false;
  };
  const pipe = network.open(device, endpoint && machine, url, end);
  const hangUp = (): void =>
    pipe.send(machine, sizeOf(''), () => end(new BaristaError('ERR_CONN', `${url} closed the connection`)));
  const reply = (text: string): void => pipe.send(machine, sizeOf(text), () => isOpen && events.message(text));
  const receive = (text: string): void => {
    // The program may have replaced the endpoint since the device dialed.
    if (server.endpoint !== endpoint && accepted === undefined) return hangUp();
    accepted ??= endpoint?.accept({ send: reply, close: hangUp, destroy: hangUp });
    accepted?.receive(text);
  };
  return {
    send: (text) => pipe.send(device, sizeOf(text), () => receive(text)),
    close: () => {
      isOpen = false;
      pipe.send(device, sizeOf(''), () => end(new BaristaError('ERR_CLOSED', 'the device closed the connection')));
    },
  };
}

/** Sends a request for the content of an attachment. `path` follows the server's address, and begins with a slash. */
export function fetchInMemory(
  network: Network,
  device: Machine,
  server: ReplicaNode,
  path: string,
  request: ContentRequest,
): Promise<ContentResponse> {
  const { endpoint, machine, url } = server;
  return new Promise((resolve, reject) => {
    const pipe = network.open(device, endpoint && machine, url, reject);
    const reply = (bytes: number, settle: () => void): void =>
      pipe.send(
        machine,
        () => HEADER_BYTES + bytes,
        () => {
          pipe.close();
          settle();
        },
      );
    if (endpoint === null) return;
    pipe.send(
      device,
      () => HEADER_BYTES + (request.body?.length ?? 0),
      () =>
        exchange(endpoint, path, request).then(
          (response) => reply(response.bytes, () => resolve(response)),
          (thrown: unknown) => reply(0, () => reject(thrown)),
        ),
    );
  });
}

type SizedResponse = ContentResponse & { readonly bytes: number };

/** `@types/node` lacks this documented form of `Duplex.from`. */
function joined(readable: PassThrough, writable: PassThrough): Duplex {
  return Duplex.from({ readable, writable } as unknown as Duplex);
}

/** Passes a request through a real HTTP client and server, joined by streams instead of sockets. */
function exchange(
  endpoint: WebEndpoint,
  path: string,
  { method, headers, body }: ContentRequest,
): Promise<SizedResponse> {
  const [up, down] = [new PassThrough(), new PassThrough()];
  // An endpoint without access rules serves only its own machine.
  const accepted = Object.assign(joined(up, down), { remoteAddress: '127.0.0.1' });
  createServer((incoming, response) => endpoint.request(incoming, response)).emit('connection', accepted);
  const createConnection = (): Duplex => joined(down, up);
  return new Promise((resolve, reject) => {
    const options = { method, headers, path: endpoint.prefix + path.slice(1), createConnection };
    const sent = sendRequest(options, (response) => {
      const get = (name: string): string | null => response.headers[name]?.toString() ?? null;
      const responseOf = (bytes: Uint8Array): SizedResponse => ({
        bytes: bytes.length,
        status: response.statusCode ?? 0,
        headers: { get },
        arrayBuffer: async () => new Uint8Array(bytes).buffer,
      });
      resolve(buffer(response).then(responseOf));
    });
    sent.on('error', reject).end(body);
  });
}

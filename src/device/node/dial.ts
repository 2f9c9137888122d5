import { WebSocket } from 'ws';
import { MESSAGE_BYTES_MAX } from '../protocol/limits.js';
import type { Dial } from '../protocol/messages.js';
import { dialWith } from '../transport.js';

class DeviceSocket extends WebSocket {
  constructor(url: string) {
    super(url, { maxPayload: MESSAGE_BYTES_MAX, perMessageDeflate: false });
  }

  /** The closing handshake would keep the process alive for 30 seconds if the server is unreachable. */
  override close(): void {
    this.terminate();
  }
}

export const dial: Dial = dialWith(DeviceSocket, (url, init) => fetch(url, init));

import { DialedWebSocket } from '../../net/dial-websocket.js';
import { fetchFromAnyAddress } from '../../net/fetch.js';
import { ZLIB_DEFLATE } from '../../net/zlib-deflate.js';
import { MESSAGE_BYTES_MAX } from '../protocol/limits.js';
import type { Dial } from '../protocol/messages.js';
import { dialWith } from '../transport.js';

class DeviceSocket extends DialedWebSocket {
  constructor(url: string) {
    super(url, [], { maxPayload: MESSAGE_BYTES_MAX, perMessageDeflate: false });
  }

  /** The closing handshake would keep the process alive for 30 seconds if the server is unreachable. */
  override close(): void {
    this.terminate();
  }
}

/** A polling channel begins with `open`, which may be repeated: an unused channel expires. */
export const dial: Dial = dialWith(
  DeviceSocket,
  (url, init) => fetchFromAnyAddress(url, init, url.endsWith('/open')),
  ZLIB_DEFLATE,
);

import { type ClientOptions, WebSocket } from 'ws';
import { connector } from './dial-http.js';

/** A WebSocket client that connects with `dial`. */
export class DialedWebSocket extends WebSocket {
  constructor(url: string | URL, protocols: readonly string[], options: ClientOptions) {
    const closed = new AbortController();
    const createConnection = connector(new URL(url).protocol === 'wss:', closed.signal);
    super(url, [...protocols], { ...options, createConnection: createConnection as never });
    this.once('close', () => closed.abort());
  }
}

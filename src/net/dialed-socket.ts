import dns from 'node:dns';
import { type LookupFunction, Socket } from 'node:net';
import type { Address } from '../base/address.js';
import { dial } from './dial.js';

/**
 * A socket for code that needs one before it is connected, such as the `pg` driver. Node.js abandons each address of a host
 * but the last after 250 or 500 ms, which is too early for a slow link. If a host has several addresses, this socket lets
 * `dial` find one that responds, and then connects to it. That costs a second TCP handshake.
 */
export class DialedSocket extends Socket {
  static to({ host, port }: Address): Socket {
    return new DialedSocket().setNoDelay(true).connect(port, host);
  }

  override connect(...words: readonly unknown[]): this {
    const [port, host] = words;
    // The path of a Unix socket.
    if (typeof host !== 'string') return super.connect(...(words as [string]));
    const address = { host, port: Number(port) };
    const lookup: LookupFunction = (_host, _options, found) =>
      dns.lookup(host, { all: true }, (error, all) => {
        const [first, second] = all ?? [];
        if (second === undefined || this.destroyed) return found(error, first?.address ?? '', first?.family);
        const cancel = dial(address, (outcome) => {
          if (!outcome.ok) return found(outcome.error.cause as Error, '');
          const { remoteAddress = first?.address as string } = outcome.value;
          outcome.value.destroy();
          found(null, remoteAddress, remoteAddress.includes(':') ? 6 : 4);
        });
        this.once('close', cancel);
      });
    return super.connect({ ...address, lookup, autoSelectFamily: false });
  }
}

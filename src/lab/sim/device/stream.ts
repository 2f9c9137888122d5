import { BaristaError } from '../../../base/errors.js';
import type { Channel, ChannelEvents } from '../../../device/protocol/messages.js';
import type { AnyHost, Served } from '../host.js';
import type { SimProcess } from '../process.js';
import type { ReplicaNetwork } from '../replica-calls.js';

/** Distinguishes the messages of devices in the hash of a run. */
const MESSAGE_EVENT = 300;

/** The server's end of a connection. */
export interface Accepted {
  receive(text: string): void;
  close(): void;
}

export interface StreamEnds {
  readonly network: ReplicaNetwork;
  readonly from: AnyHost;
  /** The process that dials. */
  readonly process: SimProcess;
  readonly to: AnyHost;
  readonly events: ChannelEvents;
  /** Called in the server's process when the first message arrives. */
  accept(channel: Channel): Accepted;
}

/**
 * A device's connection, as a WebSocket behaves: messages keep their order. After a lost one nothing more arrives in its
 * direction, and the connection either breaks or hangs.
 */
export class SimStream implements Channel {
  readonly #ends: StreamEnds;
  readonly #up: (arrive: () => void, text: string) => void;
  readonly #down: (arrive: () => void, text: string) => void;
  #server: { readonly process: SimProcess; accepted: Accepted | null; readonly release: () => void } | null = null;
  #isOpen = true;
  #unreceived = 0;

  constructor(ends: StreamEnds) {
    this.#ends = ends;
    this.#up = this.#direction(ends.from, ends.to);
    this.#down = this.#direction(ends.to, ends.from);
  }

  get isOpen(): boolean {
    return this.#isOpen;
  }

  /** True while a message from the server has not arrived. */
  get isReceiving(): boolean {
    return this.#isOpen && this.#unreceived > 0;
  }

  send(text: string): void {
    if (this.#isOpen) this.#up(() => this.#serve(text), text);
  }

  close(): void {
    if (!this.#isOpen) return;
    this.#isOpen = false;
    this.#up(() => this.#endServer(), '');
  }

  /** Ends the connection for the device at once. Messages that it has sent may still arrive. */
  break(): void {
    const { process, events, to } = this.#ends;
    process.soon(() => {
      if (!this.#isOpen) return;
      this.close();
      events.closed(new BaristaError('ERR_CONN', `the connection to ${to.name} has ended`));
    });
  }

  #serve(text: string): void {
    const { to, process, events, accept } = this.#ends;
    const { endpoint } = to;
    const reset = (): void => this.#down(() => this.break(), '');
    if (endpoint === null || endpoint.process !== (this.#server ?? endpoint).process) return void (to.isOn && reset());
    if (this.#server === null) {
      // It counts as a call without a deadline, so that the end of the process resets the connection.
      const call: Served = { name: 'device', since: Number.POSITIVE_INFINITY, lost: reset };
      endpoint.calls.add(call);
      this.#server = { process: endpoint.process, accepted: null, release: () => endpoint.calls.delete(call) };
    }
    const server = this.#server;
    const send = (reply: string): void => {
      const receive = (): void => {
        this.#unreceived -= 1;
        if (this.#isOpen) events.message(reply);
      };
      this.#unreceived += 1;
      this.#down(() => process.run(receive), reply);
    };
    server.process.run(() => {
      server.accepted ??= accept({ send, close: reset });
      server.accepted.receive(text);
    });
  }

  #endServer(): void {
    const server = this.#server;
    server?.release();
    server?.process.run(() => server.accepted?.close());
  }

  #direction(from: AnyHost, to: AnyHost): (arrive: () => void, text: string) => void {
    const { network } = this.#ends;
    const wire = network.wire(from, to);
    const arrived = new Map<number, () => void>();
    let [sent, delivered] = [0, 0];
    return (arrive, text) => {
      const number = sent++;
      const deliver = (): void => {
        network.recorder.event(MESSAGE_EVENT, to.number, text.length);
        arrived.set(number, arrive);
        for (let next = arrived.get(delivered); next !== undefined; next = arrived.get(delivered)) {
          arrived.delete(delivered++);
          next();
        }
      };
      const isMuted = from.mutedUntil > network.scheduler.now;
      if (!isMuted && network.send(wire, this, text.length + 1, () => undefined, deliver)) return;
      const afterMs = network.breakAfter();
      if (afterMs !== null) network.scheduler.after(afterMs, () => this.break());
    };
  }
}

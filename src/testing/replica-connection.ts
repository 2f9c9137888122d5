import { BaristaError } from '../base/errors.js';
import { type Done, fail } from '../base/outcome.js';
import { answerCall, Caller, type CallName } from '../kv/core/messages/calls.js';
import type { KvOperation } from '../kv/machine/kv.js';
import { REPLICA_CALLS } from '../lab/sim/replica-calls.js';
import type { Machine } from './machine.js';
import type { Network, Pipe } from './network.js';

/** A running replica, as its peers see it. */
export interface Listening {
  readonly machine: Machine;
  readonly service: Readonly<Record<CallName, unknown>>;
}

interface Connected {
  readonly pipe: Pipe;
  readonly peer: Listening | null;
  readonly calls: Set<(error: BaristaError) => void>;
}

/** Calls a replica of a test cluster. Calls need no timeout: the network loses no message without breaking the connection. */
export class MemoryConnection extends Caller<KvOperation, Uint8Array> {
  readonly #network: Network;
  readonly #from: Machine;
  readonly #address: string;
  readonly #find: () => Listening | null;
  #connected: Connected | null = null;
  #isClosed = false;

  constructor(network: Network, from: Machine, address: string, find: () => Listening | null) {
    super();
    this.#network = network;
    this.#from = from;
    this.#address = address;
    this.#find = find;
  }

  call(name: CallName, request: unknown, _timeoutMs: number, done: Done<never>): void {
    if (this.#isClosed) return this.#from.timers.soon(() => done(fail(closed())));
    this.#connected ??= this.#connect();
    const { pipe, peer, calls } = this.#connected;
    const lose = (error: BaristaError): void => done(fail(error));
    calls.add(lose);
    if (peer === null) return;
    const sizeOf = (what: 'request' | 'reply', message: unknown) => () =>
      REPLICA_CALLS.bytesOf(name, what, message, false);
    const reply: Done<never> = (outcome) =>
      pipe.send(
        peer.machine,
        sizeOf('reply', outcome.ok ? outcome.value : undefined),
        () => calls.delete(lose) && done(outcome),
      );
    pipe.send(this.#from, sizeOf('request', request), () => answerCall(peer.service, name, request, reply));
  }

  close(): void {
    this.#isClosed = true;
    this.#connected?.pipe.close();
    this.#from.timers.soon(() => this.#drop(closed()));
  }

  #connect(): Connected {
    const peer = this.#find();
    const pipe = this.#network.open(this.#from, peer?.machine ?? null, this.#address, (error) => this.#drop(error));
    return { pipe, peer, calls: new Set() };
  }

  #drop(error: BaristaError): void {
    const calls = this.#connected?.calls ?? [];
    this.#connected = null;
    for (const lose of calls) lose(error);
  }
}

function closed(): BaristaError {
  return new BaristaError('ERR_CLOSED', 'the connection was closed');
}

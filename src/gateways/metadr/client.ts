import { once } from 'node:events';
import type { Socket } from 'node:net';
import type { Address } from '../../base/address.js';
import { DEFAULT_LIMITS } from '../../base/limits.js';
import { DialedSocket } from '../../net/dialed-socket.js';
import { SLOWEST_BYTES_PER_MS } from '../../net/limits.js';
import { type Call, KEY_BYTES_MAX, procedureNamed, type Result, readResult, writeArgument } from './calls.js';
import { type Received, RecordSplitter } from './records.js';
import { type AcceptStatus, readReply, writeCall } from './rpc.js';
import { XdrError } from './xdr.js';

/** The maximum reply size, reached when listing the children of a node in a full tree. */
const ANSWER_BYTES_MAX = 64 * 1024 * 1024;
/** The reply timeout, excluding the time to send the call. */
const ANSWER_MS_MAX = 30_000;

/** The likely cause of each rejection. */
const REASONS: Readonly<Partial<Record<AcceptStatus, string>>> = {
  'garbage arguments': `a key has at most ${KEY_BYTES_MAX} bytes, and a value ${DEFAULT_LIMITS.valueBytesMax}`,
  'system error': 'its tree is full',
};

/** Thrown when the server received a call but did not execute it. */
export class RefusedError extends Error {
  constructor(end: AcceptStatus) {
    super(`The server refused the command: ${REASONS[end] ?? end}`);
  }
}

/** A connection to a metaDR server. One call at a time. */
export class MetadrClient {
  readonly #socket: Socket;
  readonly #answers: AsyncGenerator<Received>;
  #xid = 0;

  private constructor(socket: Socket) {
    this.#socket = socket;
    this.#answers = answersOf(socket);
  }

  static async connect(address: Address): Promise<MetadrClient> {
    const socket = DialedSocket.to(address).setTimeout(ANSWER_MS_MAX);
    socket.on('timeout', () => socket.destroy(new Error('The server does not answer')));
    await once(socket, 'connect');
    socket.setTimeout(0);
    // An error between two calls fails the next one.
    socket.on('error', () => undefined);
    return new MetadrClient(socket);
  }

  close(): void {
    this.#socket.destroy();
  }

  async call(call: Call): Promise<Result> {
    const xid = ++this.#xid;
    const message = writeCall(xid, procedureNamed(call.name), writeArgument(call));
    this.#socket.setTimeout(ANSWER_MS_MAX + message.length / SLOWEST_BYTES_PER_MS);
    this.#socket.write(message);
    try {
      const answer = await this.#answers.next();
      if (answer.done === true) {
        const advice = xid === 1 ? ' without an answer: is this its ClientPort?' : '';
        throw new Error(`The server closed the connection${advice}`);
      }
      this.#socket.setTimeout(0);
      const { end, content } = readReply(answer.value.bytes, xid);
      if (end !== 'success') throw new RefusedError(end);
      return readResult(content);
    } catch (thrown) {
      if (!(thrown instanceof XdrError)) throw thrown;
      throw new Error("The server does not speak metaDR's protocol: is this its ClientPort?", { cause: thrown });
    }
  }
}

async function* answersOf(socket: Socket): AsyncGenerator<Received> {
  const splitter = new RecordSplitter(ANSWER_BYTES_MAX);
  for await (const chunk of socket) yield* splitter.split(chunk as Buffer);
}

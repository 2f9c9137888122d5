import { createConnection } from 'node:net';
import { listenToBaristaSql } from '../../../src/gateways/barista-sql/listener.js';
import { BaristaSql } from '../../../src/gateways/barista-sql/service.js';

/* Members over one PostgreSQL, and a client written from the description of the service alone. */

const LOG = { info() {}, warn() {} };

/** Answers clients in this process, as a member does. */
export async function startMember(postgres, { transactionIdleMs } = {}) {
  const service = new BaristaSql({
    postgres: { host: '127.0.0.1', port: postgres.port },
    reachedAt: async () => `127.0.0.1:${port}`,
    transactionIdleMs,
  });
  const listener = await listenToBaristaSql({ host: '127.0.0.1', port: 0 }, service, () => true, LOG);
  const { port } = listener.address;
  return {
    port,
    stop() {
      listener.close();
      service.close();
    },
  };
}

const i16 = (value) => Buffer.from([value >> 8, value & 0xff]);
export const i32 = (value) => {
  const bytes = Buffer.alloc(4);
  bytes.writeInt32BE(value);
  return bytes;
};
const string = (value) => {
  const bytes = Buffer.from(value);
  return Buffer.concat([i32(bytes.length), bytes]);
};
export const field = (type, id, value) => Buffer.concat([Buffer.from([type]), i16(id), value]);
const struct = (...fields) => Buffer.concat([...fields, Buffer.from([0])]);
const texts = (...values) =>
  struct(...values.flatMap((value, n) => (value == null ? [] : [field(11, n + 1, string(value))])));

/** The bytes of a call, in the strict binary protocol. */
export function message(name, ...args) {
  return Buffer.concat([Buffer.from([0x80, 1, 0, 1]), string(name), i32(7), struct(...args)]);
}

export const params = ({ client, seq, user = 'postgres', password = 'postgres', database = 'postgres' }) =>
  field(12, 1, texts(client, seq, user, password, database));
export const connection = ({ client, seq, user = 'postgres', database = 'postgres' }) =>
  field(12, 1, texts(client, seq, user, database));

/** The arguments of a statement. */
export const statement = (names, text, values) => [
  connection(names),
  field(11, 2, string(text)),
  ...(values ? [field(15, 3, Buffer.concat([Buffer.from([11]), i32(values.length), ...values.map(string)]))] : []),
];

/** The arguments of `connect`, in the draft of the service. */
export const draftParams = (user, password, database) => field(12, 1, texts(user, password, database));

/** Reads any value of the binary protocol: a struct as an object by field number, a string as bytes. */
function reader(bytes) {
  let at = 0;
  const take = (length) => {
    if (at + length > bytes.length) throw new Error('more');
    at += length;
    return bytes.subarray(at - length, at);
  };
  const value = (type) => {
    if (type === 2) return take(1)[0] === 1;
    if (type === 4) return take(8).readDoubleBE();
    if (type === 8) return take(4).readInt32BE();
    if (type === 11) return take(take(4).readInt32BE());
    if (type === 12) {
      const fields = {};
      for (let next = take(1)[0]; next !== 0; next = take(1)[0]) fields[take(2).readInt16BE()] = value(next);
      return fields;
    }
    if (type !== 15) throw new Error(`type ${type}`);
    const [element] = take(1);
    return Array.from({ length: take(4).readInt32BE() }, () => value(element));
  };
  return { take, value, length: () => at };
}

/** The outcome of a call: its result, or the error. */
export function readReply(bytes) {
  const { take, value, length } = reader(bytes);
  const type = take(4)[3];
  take(take(4).readInt32BE() + 4);
  const content = value(12);
  return { type, content, length: length() };
}

/** A client with one connection. */
export class Client {
  /** The bytes that came and were not read yet, and room for more. */
  #held = Buffer.alloc(65_536);
  #filled = 0;
  isOver = false;

  constructor(port) {
    this.port = port;
    this.socket = createConnection({ port, host: '127.0.0.1' });
    this.socket
      .on('error', () => undefined)
      .on('data', (chunk) => {
        const end = this.#filled + chunk.length;
        if (end > this.#held.length) this.#held = Buffer.concat([this.#held.subarray(0, this.#filled)], 2 * end);
        chunk.copy(this.#held, this.#filled);
        this.#filled = end;
        this.socket.emit('more');
      })
      .on('close', () => {
        this.isOver = true;
        this.socket.emit('more');
      });
  }

  close() {
    this.socket.destroy();
  }

  /** The result of `read` on the next bytes; `read` throws while it needs more. Null once the connection has closed. */
  async next(read) {
    for (;;) {
      try {
        const { length, ...rest } = read(this.#held.subarray(0, this.#filled));
        this.#held = this.#held.subarray(length);
        this.#filled -= length;
        return rest;
      } catch (thrown) {
        if (!(thrown instanceof RangeError) && !['more'].includes(thrown.message)) throw thrown;
      }
      if (this.isOver) return null;
      await new Promise((resolve) => this.socket.once('more', resolve));
    }
  }

  /** The result of a call. Throws an error with the fields of a DBException. */
  async call(name, ...args) {
    this.socket.write(message(name, ...args));
    const reply = await this.next(readReply);
    if (reply === null) throw new Error('the connection has ended');
    const { type, content } = reply;
    if (type === 3) throw Object.assign(new Error(String(content[1])), { exception: content[2] });
    if (content[1] !== undefined) {
      const { 1: errorCode, 2: text, 3: details } = content[1];
      throw Object.assign(new Error(String(text)), { errorCode, details: String(details) });
    }
    return content[0];
  }
}

/** A program: one client id, calls numbered from 1, each at the member that it names. */
export class Program {
  seq = 0;

  constructor(client, ports, options = {}) {
    this.client = client;
    this.options = options;
    this.clients = ports.map((port) => new Client(port));
  }

  /** The connection to a member, which is a new one if the last has ended. */
  #at(at) {
    if (this.clients[at].isOver) this.clients[at] = new Client(this.clients[at].port);
    return this.clients[at];
  }

  close() {
    for (const client of this.clients) client.close();
  }

  #names(seq) {
    return { ...this.options, client: this.client, seq: seq === null ? undefined : `${seq}` };
  }

  open(at = 0, seq = ++this.seq) {
    return this.#at(at).call('open_connection', params(this.#names(seq)));
  }

  call(name, at = 0, seq = ++this.seq) {
    return this.#at(at).call(name, connection(this.#names(seq)));
  }

  /** The rows of a statement, as texts. */
  async sql(text, { at = 0, values, seq = ++this.seq, name = 'execute_sql' } = {}) {
    const args = statement(this.#names(seq), text, values);
    const { 1: status, 3: count, 4: tuples, 5: names } = await this.#at(at).call(name, ...args);
    const rows = tuples.map(({ 1: cells }) => cells.map(String));
    return { status, count, names: names.map(String), rows, cells: tuples.map((tuple) => tuple[1]) };
  }
}

import { once } from 'node:events';
import { createConnection } from 'node:net';
import { createInterface } from 'node:readline';
import { execa } from 'execa';
import { runHere } from '../../cli/here.js';
import { CLI } from '../../support/barista.js';

/* Servers for metaDR's clients, and such a client, written from the description of the protocol alone. */

/** Starts a process of the command line that announces where it listens. */
export async function start(...words) {
  const child = execa(process.execPath, [CLI, ...words, '--lifeline'], { reject: false, stdin: 'pipe' });
  const [line] = await once(createInterface({ input: child.stdout }), 'line');
  return { child, ...JSON.parse(line) };
}

/** Starts replicas, initializes their group, and returns them, leader first. */
export async function startGroup(ids) {
  const replicas = await Promise.all(
    ids.map((id) =>
      start('server', '--id', id, '--in-memory', '--group', 'shop', '--metadr', '0', '--log-level', 'off'),
    ),
  );
  const at = replicas.map(({ port }) => `127.0.0.1:${port}`).join();
  const { out } = await runHere(['group', 'init', '--at', at]);
  const leader = ids.indexOf(/(\w+) leads/.exec(out)[1]);
  return [replicas[leader], ...replicas.filter((_, i) => i !== leader)];
}

export function word(number) {
  const bytes = Buffer.alloc(4);
  bytes.writeUInt32BE(number);
  return bytes;
}

export function string(content) {
  const bytes = Buffer.from(content);
  return Buffer.concat([word(bytes.length), bytes, Buffer.alloc(-bytes.length & 3)]);
}

export const record = (...parts) => {
  const bytes = Buffer.concat(parts);
  return Buffer.concat([word(0x8000_0000 + bytes.length), bytes]);
};

const NUMBERS = { create: 1, remove: 2, set: 3, get: 4, list: 5 };

export class Client {
  #got = Buffer.alloc(0);
  #xid = 0;

  constructor(port) {
    this.socket = createConnection({ port, host: '127.0.0.1' });
    this.closed = new Promise((resolve) => this.socket.once('close', resolve));
    this.socket
      .on('error', () => undefined)
      .on('data', (chunk) => {
        this.#got = Buffer.concat([this.#got, chunk]);
        this.socket.emit('more');
      });
  }

  close() {
    this.socket.destroy();
  }

  /** The next record, with its mark. Null once the connection has ended. */
  async answer() {
    for (;;) {
      const end = this.#got.length < 4 ? Number.POSITIVE_INFINITY : 4 + (this.#got.readUInt32BE() & 0x7fff_ffff);
      if (this.#got.length >= end) {
        const answer = this.#got.subarray(0, end);
        this.#got = this.#got.subarray(end);
        return answer;
      }
      const isOver = await Promise.race([this.closed.then(() => true), this.#more()]);
      if (isOver && this.#got.length < 4) return null;
    }
  }

  #more() {
    return new Promise((resolve) => this.socket.once('more', () => resolve(false)));
  }

  async ask(bytes) {
    this.socket.write(bytes);
    return this.answer();
  }

  /** The status of a reply, and the bytes after it. */
  async rpc(program, version, procedure, ...argument) {
    const header = [++this.#xid, 0, 2, program, version, procedure, 0, 0, 0, 0].map(word);
    const answer = await this.ask(record(...header, ...argument));
    if (answer === null) return null;
    if (answer.readUInt32BE(4) !== this.#xid) throw new Error('the answer belongs to another call');
    return { status: answer.readUInt32BE(24), content: answer.subarray(28) };
  }

  /** The value, the names, or the number of the error. */
  async call(name, ...strings) {
    const answer = await this.rpc(0x4004_8086, 1, NUMBERS[name], ...strings.map(string));
    if (answer === null) return 'closed';
    const { status, content } = answer;
    if (status !== 0) return `refused with ${status}`;
    const kind = content.readUInt32BE();
    if (kind === 0) return content.readUInt32BE(4);
    const texts = [];
    for (let at = kind === 1 ? 4 : 8; at < content.length;) {
      const length = content.readUInt32BE(at);
      texts.push(content.subarray(at + 4, at + 4 + length));
      at += 4 + length + (-length & 3);
    }
    return kind === 1 ? texts[0] : texts.map(String);
  }
}

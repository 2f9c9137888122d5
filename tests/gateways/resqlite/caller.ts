import { connect } from 'node:http2';

/* A client of gRPC, written from the description of the protocol alone. */

/** A field that holds text, or the bytes of a message. */
export function field(number, content) {
  const bytes = Buffer.from(content);
  const length = [];
  for (let left = bytes.length; ; left >>= 7) {
    length.push(left > 127 ? (left & 127) | 128 : left);
    if (left <= 127) break;
  }
  return Buffer.concat([Buffer.from([(number << 3) | 2, ...length]), bytes]);
}

export const framed = (message) => {
  const prefix = Buffer.alloc(5);
  prefix.writeUInt32BE(message.length, 1);
  return Buffer.concat([prefix, message]);
};

export class Caller {
  constructor(port) {
    this.session = connect(`http://127.0.0.1:${port}`, { maxSessionMemory: 256 }).on('error', () => undefined);
  }

  close() {
    this.session.destroy();
  }

  /** The message of the answer, its status, and the encoded text of that. */
  async call(path, ...parts) {
    const headers = { ':method': 'POST', ':path': path, 'content-type': 'application/grpc', te: 'trailers' };
    const stream = this.session.request(headers);
    let status = null;
    let said = '';
    stream.on('trailers', (trailers) => {
      status = trailers['grpc-status'];
      said = trailers['grpc-message'] ?? '';
    });
    for (const part of parts) stream.write(part);
    stream.end();
    const chunks = [];
    for await (const chunk of stream) chunks.push(chunk);
    return { status, said, messages: messagesIn(Buffer.concat(chunks)) };
  }

  /** The bytes of the answer to a command of ReSqlite. */
  async ask(...fields) {
    const { status, messages } = await this.call('/proto_raft.Raft/ClientCommand', framed(Buffer.concat(fields)));
    if (status !== '0') throw new Error(`status ${status}`);
    return messages[0].toString('latin1');
  }

  command(text) {
    return this.ask(field(1, text));
  }

  query(text) {
    return this.ask(field(2, text));
  }
}

function messagesIn(bytes) {
  const messages = [];
  for (let at = 0; at < bytes.length;) {
    const length = bytes.readUInt32BE(at + 1);
    messages.push(bytes.subarray(at + 5, at + 5 + length));
    at += 5 + length;
  }
  return messages;
}

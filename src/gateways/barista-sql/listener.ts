import type { Socket } from 'node:net';
import type { Address } from '../../base/address.js';
import type { Log } from '../../base/log.js';
import { type CallListener, type Dialogue, listenToCalls } from '../../net/call-listener.js';
import { FieldError } from '../../net/field-error.js';
import { headOf, readCall, writeException, writeReply } from './calls.js';
import { callFromJson, headOfJson, replyToJson } from './json.js';
import { type Encoding, MESSAGE_BYTES_MAX, type Message, MessageSplitter } from './message-splitter.js';
import type { BaristaSql } from './service.js';

/** Serves Barista SQL clients on a port: binary or JSON protocol, framed or unframed. Those that it `trusts` need no password. */
export function listenToBaristaSql(
  address: Address,
  service: BaristaSql,
  trusts: (client: Socket) => boolean,
  log: Log,
): Promise<CallListener> {
  return listenToCalls(address, 'a client of Barista SQL', (client) => dialogueWith(service, !trusts(client)), log);
}

function dialogueWith(service: BaristaSql, isRemote: boolean): Dialogue<Message> {
  const splitter = new MessageSplitter();
  return {
    splitter,
    async answer(message) {
      const { encoding, bytes } = message;
      try {
        return await packed(
          encoding,
          await answer(service, encoding.isJson ? callFromJson(bytes, 2 * MESSAGE_BYTES_MAX) : bytes, isRemote),
        );
      } catch (thrown) {
        if (thrown instanceof FieldError) return refusal(thrown, message);
        throw thrown;
      }
    },
    finalReply: async (thrown) =>
      thrown instanceof FieldError && splitter.partial !== null ? refusal(thrown, splitter.partial) : null,
  };
}

/** The reply to a malformed or truncated message. Some clients hang unless it echoes their call's header. */
function refusal({ message }: FieldError, { encoding, bytes }: Message): Promise<Buffer> {
  const { method, sequenceId } = encoding.isJson ? headOfJson(bytes) : headOf(bytes);
  return packed(encoding, writeException(method, sequenceId, 'protocolError', message));
}

async function answer(service: BaristaSql, bytes: Buffer, isRemote: boolean): Promise<Buffer> {
  const { method, sequenceId, call } = readCall(bytes);
  if (call !== null) return writeReply(method, sequenceId, await service.answer(call, isRemote));
  return writeException(method, sequenceId, 'unknownMethod', `Unknown function ${Buffer.from(method)}`);
}

/** Encodes a reply with the protocol and framing of its call. */
async function packed({ isFramed, isJson }: Encoding, reply: Buffer): Promise<Buffer> {
  const message = isJson ? await replyToJson(reply) : reply;
  if (!isFramed) return message;
  const length = Buffer.alloc(4);
  length.writeUInt32BE(message.length);
  return Buffer.concat([length, message]);
}

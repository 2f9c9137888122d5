import { ByteReader, ByteWriter } from '../../base/byte-codec.js';
import { ORDER_NAMES, type OrderName } from './election-policy.js';
import type { Entry, Position } from './entry.js';
import { readEntry, readMembers, writeEntry, writeMembers } from './entry-codec.js';
import type { Message } from './message.js';

const KINDS = [
  'ask',
  'support',
  'append',
  'appended',
  'fetch',
  'tail',
  'piece',
  'pieceTaken',
  'handOver',
  'agreed',
  'wait',
  'alive',
  'quiesce',
  'wake',
] as const satisfies readonly Message['kind'][];

/** Starts a header. A member of version 1 reads it as one message of an unknown kind, and rejects the whole call. */
const HEADER_MARK = [1, 127] as const;

/** Precedes messages that a member of version 1 must not process. */
export interface Header {
  /** The version that the receiver must be able to read. */
  readonly version: number;
  readonly order: OrderName;
}

const WRITER = new ByteWriter(64 * 1024);

export function encodeMessages(messages: readonly Message[], header: Header | null = null): Uint8Array {
  const writer = WRITER;
  if (header !== null) {
    for (const number of [...HEADER_MARK, header.version, ORDER_NAMES.indexOf(header.order)]) writer.number(number);
  }
  writer.number(messages.length);
  for (const message of messages) {
    writer.number(KINDS.indexOf(message.kind));
    writer.number(message.epoch);
    writeRest(writer, message);
  }
  return writer.cut();
}

/** Decodes the header of messages; null if they have none. Throws a RangeError if it is malformed. */
export function decodeHeader(bytes: Uint8Array): Header | null {
  return hasHeader(bytes) ? readHeader(new ByteReader(bytes)) : null;
}

function hasHeader(bytes: Uint8Array): boolean {
  return bytes[0] === HEADER_MARK[0] && bytes[1] === HEADER_MARK[1];
}

function readHeader(reader: ByteReader): Header {
  for (const _ of HEADER_MARK) reader.number();
  const [version, order] = [reader.number(), ORDER_NAMES[reader.number()]];
  if (order === undefined) throw new RangeError('unknown election protocol');
  return { version, order };
}

/** Throws a RangeError if the bytes are malformed. */
export function decodeMessages(bytes: Uint8Array): readonly Message[] {
  const reader = new ByteReader(bytes);
  if (hasHeader(bytes)) readHeader(reader);
  const messages: Message[] = [];
  for (let left = reader.number(); left > 0; left--) {
    const kind = KINDS[reader.number()];
    if (kind === undefined) throw new RangeError('unknown message kind');
    messages.push(readRest(reader, kind, reader.number()));
  }
  return messages;
}

function writeRest(writer: ByteWriter, message: Message): void {
  switch (message.kind) {
    case 'ask':
      writer.number(Number(message.isPreVote) + 2 * Number(message.isTransfer));
      return writePosition(writer, message.last);
    case 'support':
      writer.number(Number(message.isPreVote) + 2 * Number(message.isGranted));
      return writePosition(writer, message.last);
    case 'append':
      writePosition(writer, message.before);
      writeEntries(writer, message.entries);
      writer.number(message.commitIndex);
      return writer.number(message.round);
    case 'appended':
      writer.number(Number(message.isAccepted) + 2 * Number(message.isWaiting));
      for (const number of [message.index, message.before, message.round]) writer.number(number);
      return;
    case 'fetch':
      return writer.number(message.after);
    case 'tail':
      writer.number(Number(message.before !== null));
      if (message.before !== null) writePosition(writer, message.before);
      return writeEntries(writer, message.entries);
    case 'piece':
      writePosition(writer, message.snapshot);
      writeMembers(writer, message.snapshot.members);
      writer.number(message.offset);
      writer.number(Number(message.isLast));
      return writer.bytes(message.bytes);
    case 'pieceTaken':
      writer.number(message.index);
      return writer.number(message.offset + 1);
    case 'handOver':
    case 'wait':
    case 'alive':
    case 'quiesce':
    case 'wake':
      return;
    case 'agreed':
      return writePosition(writer, message.position);
  }
}

function readRest(reader: ByteReader, kind: Message['kind'], epoch: number): Message {
  switch (kind) {
    case 'ask': {
      const flags = reader.number();
      return { kind, epoch, isPreVote: flags % 2 === 1, isTransfer: flags >= 2, last: readPosition(reader) };
    }
    case 'support': {
      const flags = reader.number();
      return { kind, epoch, isPreVote: flags % 2 === 1, isGranted: flags >= 2, last: readPosition(reader) };
    }
    case 'append': {
      const [before, entries] = [readPosition(reader), readEntries(reader)];
      return { kind, epoch, before, entries, commitIndex: reader.number(), round: reader.number() };
    }
    case 'appended': {
      const [flags, index, before, round] = [reader.number(), reader.number(), reader.number(), reader.number()];
      return { kind, epoch, isAccepted: flags % 2 === 1, isWaiting: flags >= 2, index, before, round };
    }
    case 'fetch':
      return { kind, epoch, after: reader.number() };
    case 'tail': {
      const before = reader.number() === 1 ? readPosition(reader) : null;
      return { kind, epoch, before, entries: readEntries(reader) };
    }
    case 'piece': {
      const snapshot = { ...readPosition(reader), members: readMembers(reader) };
      const [offset, isLast] = [reader.number(), reader.number() === 1];
      return { kind, epoch, snapshot, offset, isLast, bytes: reader.bytes() };
    }
    case 'pieceTaken':
      return { kind, epoch, index: reader.number(), offset: reader.number() - 1 };
    case 'handOver':
    case 'wait':
    case 'alive':
    case 'quiesce':
    case 'wake':
      return { kind, epoch };
    case 'agreed':
      return { kind, epoch, position: readPosition(reader) };
  }
}

function writePosition(writer: ByteWriter, { index, epoch }: Position): void {
  writer.number(index);
  writer.number(epoch);
}

function readPosition(reader: ByteReader): Position {
  return { index: reader.number(), epoch: reader.number() };
}

function writeEntries(writer: ByteWriter, entries: readonly Entry[]): void {
  writer.number(entries.length);
  for (const entry of entries) writeEntry(writer, entry);
}

function readEntries(reader: ByteReader): readonly Entry[] {
  const entries: Entry[] = [];
  for (let left = reader.number(); left > 0; left--) entries.push(readEntry(reader));
  return entries;
}

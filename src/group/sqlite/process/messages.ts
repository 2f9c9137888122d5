import { ByteReader, ByteWriter } from '../../../base/byte-codec.js';
import { PrefixSplitter } from '../../../net/prefix-splitter.js';
import { readList } from '../../machine/group-codec.js';
import type { SqlSessionCall } from '../../machine/sql-values.js';

/* The messages between a member and its database processes. Each frame is a 4-byte length followed by the data. */

/** The path of a database that does not exist. It reads as an empty one. */
export const ABSENT_PATH = ':memory:';

/** How a connection treats the statements of a request. */
export interface ConnectionOptions {
  readonly foreignKeys: boolean;
  readonly looseQuotes: boolean;
}

/** The SQL to execute: one statement with its parameters, or a script. */
export interface Statement extends ConnectionOptions {
  readonly isScript: boolean;
  readonly text: string;
  /** Encoded by `encodeParameters`. */
  readonly parameters: Uint8Array;
  /** The file for the chunks of a large result; absent: a large result is an error. */
  readonly pieces?: string | undefined;
  /** Absent: the statement executes on a shared connection. */
  readonly session?: SqlSessionCall | undefined;
}

export type SqlCommand =
  /** `run` executes statements. `begin` opens a transaction for the following ones, until `commit` or `rollback`. */
  | ({ readonly kind: 'run' | 'begin'; readonly id: number } & Statement)
  | { readonly kind: 'commit' | 'rollback'; readonly id: number }
  /** The next chunk of a file that replaces the database when the open transaction commits. */
  | { readonly kind: 'replace'; readonly id: number; readonly bytes: Uint8Array }
  /** Applies the page changes of a replicated commit, or of a part of one. */
  | ({ readonly kind: 'put'; readonly id: number; readonly changes: Uint8Array } & PartOfCommit)
  /** Checkpoints everything up to `index`, the last entry, into the database file, and flushes it. */
  | { readonly kind: 'checkpoint'; readonly id: number; readonly index: number }
  /** `digest` returns the encoded `Digest`. `accept` renews the checksums of the pages that fail them. */
  | { readonly kind: 'digest' | 'accept'; readonly id: number }
  /** Lets other programs see all commits so far, which the group must have committed. */
  | { readonly kind: 'reveal'; readonly id: number }
  /** Copies the current database to a file, and verifies the copy. */
  | { readonly kind: 'copy'; readonly id: number; readonly path: string };

/** The result of a `put` or a `copy` that has met a damaged page of the file. It is 0 for any other mismatch of a `put`. */
export const OWN_DAMAGE = 2;

export interface PartOfCommit {
  readonly isFirst: boolean;
  readonly isLast: boolean;
}

export interface Done {
  readonly id: number;
  /** Empty for a chunk, which is in the command's file. */
  readonly answer: Uint8Array;
  /** True if another chunk of the result follows. */
  readonly isPart?: boolean;
}

export interface Report {
  /** The finished commands, with their results. */
  readonly done: readonly Done[];
  /** The page changes that they have committed, in parts. */
  readonly changes: readonly Uint8Array[];
  /** The database's commit count at that point. It shows which commits a read may have seen. */
  readonly commits: number;
  /** True if a client's transaction is open. */
  readonly isTransaction: boolean;
  /** True if the WAL has grown so long, or the database has shrunk so much, that a checkpoint is due. */
  readonly isLogLong?: boolean;
  /** True if a session has state that would be lost with the process. */
  readonly hasSessionState?: boolean;
}

const KINDS: readonly SqlCommand['kind'][] = [
  'run',
  'begin',
  'commit',
  'rollback',
  'put',
  'checkpoint',
  'copy',
  'replace',
  'digest',
  'accept',
  'reveal',
];

/** Shared by all messages, because allocating a small buffer takes longer than filling it. */
const WRITER = new ByteWriter(64 * 1024);

/** The size at which a frame of commands ends. */
const FRAME_BYTES = 8 * 1024 * 1024;

/** Encodes commands into frames. The process executes each frame as one batch, however many reads deliver it. */
export function encodeSqlCommands(commands: readonly SqlCommand[]): readonly Uint8Array[] {
  const frames: Uint8Array[] = [];
  for (let at = 0; at < commands.length;) {
    frames.push(
      framed((writer) => {
        while (at < commands.length && writer.length < FRAME_BYTES) writeCommand(writer, commands[at++] as SqlCommand);
      }),
    );
  }
  return frames;
}

function writeCommand(writer: ByteWriter, command: SqlCommand): void {
  writer.number(KINDS.indexOf(command.kind));
  writer.number(command.id);
  if (command.kind === 'run' || command.kind === 'begin') {
    writer.number(Number(command.isScript) + 2 * Number(command.foreignKeys) + 4 * Number(command.looseQuotes));
    writer.text(command.pieces ?? '');
    writer.text(command.text);
    writer.bytes(command.parameters);
    writeSession(writer, command.session);
  } else if (command.kind === 'put') {
    writer.number(Number(command.isFirst) + 2 * Number(command.isLast));
    writer.bytes(command.changes);
  } else if (command.kind === 'replace') writer.bytes(command.bytes);
  else if (command.kind === 'checkpoint') writer.number(command.index);
  else if (command.kind === 'copy') writer.text(command.path);
}

function writeSession(writer: ByteWriter, session: SqlSessionCall | undefined): void {
  writer.number(session === undefined ? 0 : 1 + Number(session.needsState));
  if (session === undefined) return;
  writer.text(session.id);
  writer.number(session.sequence);
  writer.text(`${session.lastInsertRowid}`);
}

function readSession(reader: ByteReader): SqlSessionCall | undefined {
  const mode = reader.number();
  if (mode === 0) return undefined;
  return {
    id: reader.uncachedText(),
    sequence: reader.number(),
    needsState: mode === 2,
    lastInsertRowid: BigInt(reader.uncachedText()),
  };
}

/** Decodes the commands of a frame. They share its memory. */
export function decodeSqlCommands(bytes: Uint8Array): readonly SqlCommand[] {
  const reader = new ByteReader(new Uint8Array(bytes.buffer, bytes.byteOffset, bytes.length));
  const commands: SqlCommand[] = [];
  while (reader.remaining > 0) commands.push(readCommand(reader));
  return commands;
}

function readCommand(reader: ByteReader): SqlCommand {
  const kind = KINDS[reader.number()] as SqlCommand['kind'];
  const id = reader.number();
  switch (kind) {
    case 'run':
    case 'begin': {
      const flags = reader.number();
      return {
        kind,
        id,
        isScript: (flags & 1) !== 0,
        foreignKeys: (flags & 2) !== 0,
        looseQuotes: (flags & 4) !== 0,
        pieces: reader.text() || undefined,
        text: reader.text(),
        parameters: reader.view(),
        session: readSession(reader),
      };
    }
    case 'put': {
      const flags = reader.number();
      return { kind, id, isFirst: (flags & 1) !== 0, isLast: (flags & 2) !== 0, changes: reader.view() };
    }
    case 'replace':
      return { kind, id, bytes: reader.view() };
    case 'checkpoint':
      return { kind, id, index: reader.number() };
    case 'copy':
      return { kind, id, path: reader.uncachedText() };
    default:
      return { kind, id };
  }
}

/**
 * Encodes a report. Each part of the changes but the last precedes it in a separate frame, which keeps frames small.
 */
export function encodeReport(report: Report): readonly Uint8Array[] {
  const { changes, commits } = report;
  const before = changes.slice(0, -1).map((part) => ({ done: [], changes: [part], commits, isTransaction: false }));
  return [...before, report].map((part) => framed((writer) => writePart(writer, part, part === report)));
}

/** Writes a report with the last part of its changes. */
function writePart(writer: ByteWriter, report: Report, isLastFrame: boolean): void {
  const { done, changes, commits, isTransaction, isLogLong = false, hasSessionState = false } = report;
  writer.number(Number(isLastFrame) + 2 * Number(isTransaction) + 4 * Number(isLogLong) + 8 * Number(hasSessionState));
  writer.number(commits);
  writer.number(done.length);
  for (const { id, answer, isPart = false } of done) {
    writer.number(id);
    writer.number(Number(isPart));
    writer.bytes(answer);
  }
  const last = changes.at(-1);
  if (last !== undefined) writer.bytes(last);
}

/** A frame of a report. `isLastFrame`: it is the last one. */
export interface ReportPart extends Report {
  readonly isLastFrame: boolean;
}

export function decodeReport(bytes: Uint8Array): ReportPart {
  const reader = new ByteReader(bytes);
  const flags = reader.number();
  const commits = reader.number();
  const done = readList(reader, () => ({ id: reader.number(), isPart: reader.number() === 1, answer: reader.bytes() }));
  const changes = reader.remaining > 0 ? [reader.view()] : [];
  return {
    done,
    changes,
    commits,
    isLastFrame: (flags & 1) !== 0,
    isTransaction: (flags & 2) !== 0,
    isLogLong: (flags & 4) !== 0,
    hasSessionState: (flags & 8) !== 0,
  };
}

/** Prefixes a message with its 4-byte length. */
function framed(write: (writer: ByteWriter) => void): Uint8Array {
  WRITER.word(0);
  write(WRITER);
  const bytes = WRITER.cut();
  new DataView(bytes.buffer, bytes.byteOffset).setUint32(0, bytes.length - 4, true);
  return bytes;
}

/** Returns a splitter for a stream of framed messages. */
export function frameSplitter(): PrefixSplitter {
  return new PrefixSplitter(4, (prefix) => prefix.readUInt32LE(0));
}

import { recordOf } from './records.js';
import { words, XdrError, XdrReader } from './xdr.js';

/* Calls and replies of ONC RPC, version 2 (RFC 5531, section 9). */

const RPC_VERSION = 2;
const CALL = 0;
const REPLY = 1;
const ACCEPTED = 0;
const DENIED = 1;
const RPC_MISMATCH = 0;
const AUTH_NONE = [0, 0] as const;
/** The longest credentials and verifier, in bytes. */
const AUTH_BYTES_MAX = 400;

/** The values of `accept_stat`, in numeric order. */
const ACCEPT_STATUSES = [
  'success',
  'program unavailable',
  'program mismatch',
  'procedure unavailable',
  'garbage arguments',
  'system error',
] as const;
export type AcceptStatus = (typeof ACCEPT_STATUSES)[number];

/** Identifies a remote procedure. */
export interface Procedure {
  readonly program: number;
  readonly version: number;
  readonly procedure: number;
}

export interface RpcCall extends Procedure {
  readonly xid: number;
  readonly argument: Buffer;
}

/** Decodes a call. For another RPC version, returns the rejection to send. Throws an XdrError if it is not a call. */
export function readCall(message: Buffer): RpcCall | Buffer {
  const reader = new XdrReader(message);
  const xid = reader.word();
  if (reader.word() !== CALL) throw new XdrError('the message is no call');
  if (reader.word() !== RPC_VERSION) {
    return recordOf(words(xid, REPLY, DENIED, RPC_MISMATCH, RPC_VERSION, RPC_VERSION));
  }
  const [program, version, procedure] = [reader.word(), reader.word(), reader.word()];
  for (const _ of ['credentials', 'verifier']) {
    reader.word();
    reader.string(AUTH_BYTES_MAX);
  }
  return { xid, program, version, procedure, argument: reader.rest() };
}

export function writeCall(xid: number, { program, version, procedure }: Procedure, argument: Uint8Array): Buffer {
  const header = words(xid, CALL, RPC_VERSION, program, version, procedure, ...AUTH_NONE, ...AUTH_NONE);
  return recordOf(header, argument);
}

export function writeReply(xid: number, end: AcceptStatus, content: Uint8Array = new Uint8Array()): Buffer {
  return recordOf(words(xid, REPLY, ACCEPTED, ...AUTH_NONE, ACCEPT_STATUSES.indexOf(end)), content);
}

/** Decodes the reply to a call. Throws an XdrError if it is malformed. */
export function readReply(message: Buffer, xid: number): { readonly end: AcceptStatus; readonly content: Buffer } {
  const reader = new XdrReader(message);
  if (reader.word() !== xid || reader.word() !== REPLY) throw new XdrError('the answer belongs to no call');
  if (reader.word() !== ACCEPTED) throw new XdrError('the server denied the call');
  reader.word();
  reader.string(AUTH_BYTES_MAX);
  const end = ACCEPT_STATUSES[reader.word()];
  if (end === undefined) throw new XdrError('the answer has an unknown status');
  return { end, content: reader.rest() };
}

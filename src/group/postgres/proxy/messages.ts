/*
 * The messages of PostgreSQL's protocol that Barista reads or writes: those of a login, and errors. All others pass
 * through unchanged. See "Message Formats" in PostgreSQL's documentation.
 */

/** The size limit of a first message, as in PostgreSQL. */
export const FIRST_BYTES_MAX = 10_000;

export const PROTOCOL_3 = 0x3_0000;
const SSL_REQUEST = 80_877_103;
const GSS_REQUEST = 80_877_104;
const CANCEL_REQUEST = 80_877_102;
/** Starts a connection from another member. No protocol version has this number. */
const MEMBER_REQUEST = 0x4241_5249;

/** The first byte of a TLS connection. No message of PostgreSQL is that long. */
const HANDSHAKE = 0x16;

/** The first message of a connection. */
export type FirstMessage =
  /** A TLS handshake. PostgreSQL's clients name their protocol in it (ALPN), and members do not. */
  | { readonly kind: 'handshake'; readonly isClient: boolean }
  | { readonly kind: 'encryption'; readonly isTls: boolean }
  | { readonly kind: 'cancel' }
  | { readonly kind: 'member'; readonly request: MemberRequest }
  | { readonly kind: 'startup'; readonly version: number; readonly parameters: ReadonlyMap<string, string> };

/** A member's request to the primary's proxy: to relay a client session, or to stream WAL. */
export interface MemberRequest {
  readonly wants: 'session' | 'wal';
  readonly epoch: number;
  /** The number of the member, and its nonce for the handshake. Members of earlier versions send neither. */
  readonly member?: number;
  readonly nonce?: string;
}

/** Returns null until the message is complete. Throws if it is malformed. */
export function readFirst(bytes: Buffer): { readonly first: FirstMessage; readonly length: number } | null {
  if (bytes.length < 8) return null;
  if (bytes[0] === HANDSHAKE) {
    // A TLS record header has five bytes, the last two of which are the length.
    if (bytes.length < 5 + bytes.readUInt16BE(3)) return null;
    return { first: { kind: 'handshake', isClient: bytes.includes('\npostgresql') }, length: 0 };
  }
  const length = bytes.readUInt32BE(0);
  if (length < 8 || length > FIRST_BYTES_MAX) throw new Error('invalid PostgreSQL startup message');
  if (bytes.length < length) return null;
  return { first: firstOf(bytes.readUInt32BE(4), bytes.subarray(8, length)), length };
}

function firstOf(code: number, content: Buffer): FirstMessage {
  if (code === SSL_REQUEST || code === GSS_REQUEST) return { kind: 'encryption', isTls: code === SSL_REQUEST };
  if (code === CANCEL_REQUEST) return { kind: 'cancel' };
  if (code === MEMBER_REQUEST) {
    return { kind: 'member', request: { ...(JSON.parse(content.toString()) as MemberRequest) } };
  }
  const words = content.toString().split('\0');
  const parameters = new Map<string, string>();
  for (let at = 0; at + 1 < words.length && words[at] !== ''; at += 2) {
    parameters.set(words[at] as string, words[at + 1] as string);
  }
  return { kind: 'startup', version: code, parameters };
}

export function writeStartup(version: number, parameters: ReadonlyMap<string, string>): Buffer {
  const words = [...parameters].flat().map((word) => `${word}\0`);
  return message(version, Buffer.from(`${words.join('')}\0`));
}

export function writeMemberRequest(request: MemberRequest): Buffer {
  return message(MEMBER_REQUEST, Buffer.from(JSON.stringify(request)));
}

function message(code: number, content: Buffer): Buffer {
  const head = Buffer.alloc(8);
  head.writeUInt32BE(8 + content.length, 0);
  head.writeUInt32BE(code, 4);
  return Buffer.concat([head, content]);
}

/** Encodes a FATAL error. `code` is its SQLSTATE. */
export function writeError(code: string, text: string, hint?: string): Buffer {
  const fields = ['SFATAL', 'VFATAL', `C${code}`, `M${text}`, ...(hint === undefined ? [] : [`H${hint}`])];
  return writeMessage('E', Buffer.from(`${fields.join('\0')}\0\0`));
}

/** Encodes a message that follows the first one. `type` is its letter. */
export function writeMessage(type: string, content: Buffer = Buffer.alloc(0)): Buffer {
  const head = Buffer.alloc(5);
  head.write(type);
  head.writeUInt32BE(4 + content.length, 1);
  return Buffer.concat([head, content]);
}

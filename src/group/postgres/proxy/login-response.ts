import type { Socket } from 'node:net';
import { readBytes } from './first-message.js';

/** The most bytes that PostgreSQL may send before it decides on a login. */
const RESPONSE_BYTES_MAX = 64 * 1024;
const HEAD_BYTES = 5;

/** NegotiateProtocolVersion and NoticeResponse, which may precede the decision. */
const PRELIMINARY = ['v', 'N'];
/** The authentication requests that ask for credentials: clear text, MD5, GSSAPI, SSPI and SASL. */
const CHALLENGES = [3, 5, 7, 9, 10];

/** PostgreSQL's response to a startup message, up to and including its decision. */
export interface LoginResponse {
  /** `challenge`: it asks for credentials. `error`: it refuses the client. `other`: anything else, such as AuthenticationOk. */
  readonly kind: 'challenge' | 'error' | 'other';
  readonly bytes: Buffer;
}

/** Reads whole messages, and pauses the socket after them. Resolves to null if it closes or times out first. */
export async function readLoginResponse(socket: Socket, limitMs: number): Promise<LoginResponse | null> {
  const until = performance.now() + limitMs;
  let bytes = Buffer.alloc(0);
  for (;;) {
    const head = await readBytes(socket, HEAD_BYTES, until - performance.now());
    if (head === null) return null;
    bytes = Buffer.concat([bytes, head]);
    const length = head.readUInt32BE(1) - 4;
    if (length <= 0 || bytes.length + length > RESPONSE_BYTES_MAX) return { kind: 'other', bytes };
    const content = await readBytes(socket, length, until - performance.now());
    if (content === null) return null;
    bytes = Buffer.concat([bytes, content]);
    const type = head.toString('latin1', 0, 1);
    if (PRELIMINARY.includes(type)) continue;
    if (type === 'E') return { kind: 'error', bytes };
    const isChallenge = type === 'R' && length >= 4 && CHALLENGES.includes(content.readUInt32BE(0));
    return { kind: isChallenge ? 'challenge' : 'other', bytes };
  }
}

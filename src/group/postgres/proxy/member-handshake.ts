import { createHmac, randomBytes, timingSafeEqual } from 'node:crypto';
import type { Socket } from 'node:net';
import { readBytes } from './first-message.js';
import { type MemberRequest, writeMemberRequest } from './messages.js';

/*
 * Two members prove to each other that they know the group's secret, without sending it:
 *
 *   member  → primary   the request, with a nonce
 *   primary → member    C, a nonce, and the primary's proof
 *   member  → primary   the member's proof
 *   primary → member    Y or N
 *
 * Until the group has a secret, the primary answers every request with N.
 */

const [ACCEPTED, REFUSED, CHALLENGE] = [Buffer.from('Y'), Buffer.from('N'), Buffer.from('C')];
const NONCE_BYTES = 32;
const PROOF_BYTES = 32;

/** Performs the member's side. Resolves to true if the primary accepts the request. */
export async function requestAsMember(
  socket: Socket,
  fields: MemberRequest,
  secret: string | undefined,
): Promise<boolean> {
  const request = { ...fields, nonce: randomBytes(NONCE_BYTES).toString('hex') };
  socket.write(writeMemberRequest(request));
  const reply = await readBytes(socket, 1);
  if (secret === undefined) return reply?.equals(ACCEPTED) === true;
  const challenge = reply?.equals(CHALLENGE) === true ? await readBytes(socket, NONCE_BYTES + PROOF_BYTES) : null;
  if (challenge === null) return false;
  const nonce = challenge.subarray(0, NONCE_BYTES);
  if (!timingSafeEqual(challenge.subarray(NONCE_BYTES), proofOf('primary', secret, request, nonce))) return false;
  socket.write(proofOf('member', secret, request, nonce));
  return (await readBytes(socket, 1))?.equals(ACCEPTED) === true;
}

/** Performs the primary's side, except for the final Y or N. Resolves to true if the peer is a member. */
export async function authenticateMember(
  socket: Socket,
  request: MemberRequest,
  secret: string | undefined,
): Promise<boolean> {
  if (secret === undefined || typeof request.nonce !== 'string') return false;
  const nonce = randomBytes(NONCE_BYTES);
  socket.write(Buffer.concat([CHALLENGE, nonce, proofOf('primary', secret, request, nonce)]));
  const proof = await readBytes(socket, PROOF_BYTES);
  return proof !== null && timingSafeEqual(proof, proofOf('member', secret, request, nonce));
}

export function answerMember(socket: Socket, isAccepted: boolean): void {
  if (isAccepted) socket.write(ACCEPTED);
  else socket.end(REFUSED);
}

function proofOf(side: 'primary' | 'member', secret: string, request: MemberRequest, nonce: Buffer): Buffer {
  const { wants, epoch, member, nonce: own } = request;
  return createHmac('sha256', secret)
    .update(JSON.stringify([side, wants, epoch, member, own]))
    .update(nonce)
    .digest();
}

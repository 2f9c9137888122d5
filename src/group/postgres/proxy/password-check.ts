import { createHash, createHmac, randomBytes, timingSafeEqual } from 'node:crypto';
import type { Socket } from 'node:net';
import { DATABASES, OWN_ROLE, RESPONSE_MS, sessionOptions } from '../server/control-connection.js';
import { readMessage } from './first-message.js';
import { PROTOCOL_3, writeMessage, writeStartup } from './messages.js';

/*
 * PostgreSQL takes every client of the proxy for a local one, so a `trust` or `peer` rule would admit the network. Under
 * such a rule the proxy itself asks another machine for the role's password, with SCRAM-SHA-256 (RFC 5802 and RFC 7677).
 */

const MECHANISM = 'SCRAM-SHA-256';
/** The codes of AuthenticationSASL, AuthenticationSASLContinue and AuthenticationSASLFinal. */
const [SASL, SASL_CONTINUE, SASL_FINAL] = [10, 11, 12];
/** How long a client may take for each step, as in PostgreSQL. */
const STEP_MS_MAX = 60_000;
/** The oldest supported version of PostgreSQL. Every later one knows its settings. */
const VERSION_MIN = 14;

const STORED = /SCRAM-SHA-256\$(\d+):([\w+/=]+)\$([\w+/=]+):([\w+/=]+)/;
/** The client's two messages. The first is preceded by the mechanism and a length. The proxy offers no channel binding. */
const CLIENT_FIRST = /^SCRAM-SHA-256\0.{4}([ny],,)(n=[^,]*,r=([^,]+).*)$/s;
const CLIENT_FINAL = /^(c=([^,]*),r=([^,]*).*),p=([^,]*)$/s;

/** The form in which PostgreSQL stores a password. */
export interface Verifier {
  readonly iterations: string;
  readonly salt: string;
  readonly storedKey: Buffer;
  readonly serverKey: Buffer;
}

export type VerifierLookup =
  | { readonly kind: 'found'; readonly verifier: Verifier }
  /** The role does not exist, or its password is absent, expired or stored as MD5. */
  | { readonly kind: 'none' }
  | { readonly kind: 'error'; readonly bytes: Buffer };

/**
 * Reads a role's verifier as Barista's own role, over a connection of `connect`. Nothing is cached, so a changed password
 * applies to the next login. Resolves to null if the server is lost.
 */
export async function lookUpVerifier(
  connect: () => Promise<Socket | null>,
  role: string,
): Promise<VerifierLookup | null> {
  let lookup: VerifierLookup | null = null;
  for (const database of DATABASES) {
    const socket = await connect();
    if (socket === null) return null;
    lookup = await queryVerifier(socket, database, role);
    socket.resume().end(writeMessage('X'), () => socket.destroy());
    if (lookup?.kind !== 'error') break;
  }
  return lookup;
}

async function queryVerifier(socket: Socket, database: string, role: string): Promise<VerifierLookup | null> {
  const login = { user: OWN_ROLE, database, application_name: 'barista', options: sessionOptions(VERSION_MIN) };
  const query = `select rolpassword from pg_authid
    where textsend(rolname::text) = '\\x${Buffer.from(role).toString('hex')}' and coalesce(rolvaliduntil > now(), true)`;
  socket.write(writeStartup(PROTOCOL_3, new Map(Object.entries(login))));
  socket.write(writeMessage('Q', Buffer.from(`${query}\0`)));

  for (;;) {
    const message = await readMessage(socket, RESPONSE_MS);
    if (message === null) return null;
    if (message.type === 'E') return { kind: 'error', bytes: writeMessage('E', message.content) };
    if (message.type !== 'D' && message.type !== 'C') continue;
    const stored = STORED.exec(message.content.toString('latin1'));
    if (stored === null) return { kind: 'none' };
    const [, iterations = '', salt = '', storedKey = '', serverKey = ''] = stored;
    const keys = { storedKey: Buffer.from(storedKey, 'base64'), serverKey: Buffer.from(serverKey, 'base64') };
    return { kind: 'found', verifier: { iterations, salt, ...keys } };
  }
}

/**
 * Asks the client for the password. After `right`, the client expects AuthenticationOk. `none`: it has left without an
 * answer, as psql does before it prompts.
 */
export async function checkPassword(client: Socket, verifier: Verifier): Promise<'right' | 'wrong' | 'none'> {
  const ask = async (code: number, text: string): Promise<string | null> => {
    client.write(writeRequest(code, text));
    const reply = await readMessage(client, STEP_MS_MAX);
    return reply?.type === 'p' ? reply.content.toString('latin1') : null;
  };

  const first = await ask(SASL, `${MECHANISM}\0\0`);
  if (first === null) return 'none';
  const [, header, clientFirst, clientNonce] = CLIENT_FIRST.exec(first) ?? [];
  if (header === undefined) return 'wrong';

  const nonce = `${clientNonce}${randomBytes(18).toString('base64')}`;
  const serverFirst = `r=${nonce},s=${verifier.salt},i=${verifier.iterations}`;
  const final = await ask(SASL_CONTINUE, serverFirst);
  if (final === null) return 'none';
  const [, clientFinal, binding, echoed, proof = ''] = CLIENT_FINAL.exec(final) ?? [];
  if (binding !== btoa(header) || echoed !== nonce) return 'wrong';

  const sign = (key: Buffer): Buffer =>
    createHmac('sha256', key).update(`${clientFirst},${serverFirst},${clientFinal}`, 'latin1').digest();
  const signature = sign(verifier.storedKey);
  const clientKey = Buffer.from(proof, 'base64').map((byte, at) => byte ^ (signature[at] ?? 0));
  if (!timingSafeEqual(createHash('sha256').update(clientKey).digest(), verifier.storedKey)) return 'wrong';
  client.write(writeRequest(SASL_FINAL, `v=${sign(verifier.serverKey).toString('base64')}`));
  return 'right';
}

function writeRequest(code: number, text: string): Buffer {
  return writeMessage('R', Buffer.concat([Uint8Array.of(0, 0, 0, code), Buffer.from(text, 'latin1')]));
}

import { pipeline } from 'node:stream/promises';
import { BLOCK_BYTES } from '../../attachments/hashing.js';
import { BYTES_TYPE, passiveType } from '../../attachments/passive-type.js';
import {
  ATTACHMENT_BYTES_MAX,
  type AttachmentReference,
  CHECKED_MAX,
  isContent,
  REFERENCES,
} from '../../attachments/reference.js';
import { BaristaError } from '../../base/errors.js';
import { parseLimited } from '../../base/json-scanner.js';
import { TTL_MS_MAX } from '../../base/limits.js';
import { promised } from '../../base/outcome.js';
import { quoted } from '../../base/printable.js';
import { isReservedKey } from '../../base/reserved-keys.js';
import type { Attachments } from '../../client/session/attachments.js';
import { openSession } from '../../client/session/open-session.js';
import type { Route } from '../../client/session/route.js';
import { byUser } from '../../client/session/session-writer.js';
import { isUnder } from '../../device/protocol/values.js';
import type { AttachmentName, ReadAttachmentReply } from '../../kv/core/messages/attachment.js';
import type { AttachmentService } from '../attachments/service.js';
import {
  answersOptions,
  checkWriteHeaders,
  HttpError,
  readBody,
  sendJson,
  type WebCall,
  type WebGrant,
  type WebRoute,
} from './http.js';
import { checkParameters, integerOf, keyOf } from './keys.js';
import { TRANSFERS_MAX, USER_TRANSFERS_MAX } from './limits.js';
import { type ConditionalWrite, isConditional, isNotModified, tagOf } from './preconditions.js';
import type { Validator } from './validation.js';

interface Parts {
  readonly attachments: AttachmentService;
  readonly route: Route;
  readonly validate: Validator | undefined;
  readonly writeIf: ConditionalWrite;
}

interface Host extends Parts {
  readonly all: Attachments;
}

/** Serves `/attachments/KEY`, or `/attachments?key=KEY`, under the permissions of the key. */
export function attachmentsRoute(parts: Parts): WebRoute {
  const host = { ...parts, all: openSession(parts.route, { guarantees: [] }).attachments('') };
  /** Each request in flight holds a few blocks of memory. */
  const inFlight = new Set<{ readonly user: string }>();
  return async (call) => {
    if (answersOptions(call, 'GET', 'HEAD', 'PUT', 'PATCH')) return;
    const { request, path, query } = call;
    const grant = await call.grant();
    call.response.setHeader('barista-holder', encodeURI(parts.attachments.holder));
    const isRead = request.method === 'GET' || request.method === 'HEAD';
    const encoded = path.length > 1 ? path : `/${encodeURIComponent(query.get('key') ?? '')}`;
    const isCheck = request.method === 'PATCH' && path.length <= 1 && query.size === 1 && query.has('check');
    const key = isCheck ? '' : keyOf(encoded, grant, isRead || isQuestion(call) ? 'read' : 'write');
    if (!isCheck)
      checkParameters(
        call,
        request.method === 'PUT' ? ['key', 'ttlMs'] : ['key', 'hash', 'size', ...(isRead ? ['bytes'] : [])],
      );
    if (!isRead) checkWriteHeaders(call);
    const own = [...inFlight].filter(({ user }) => user === grant.user).length;
    if (inFlight.size >= TRANSFERS_MAX || own >= USER_TRANSFERS_MAX) {
      throw new BaristaError('ERR_OVERLOADED', 'too many attachments are being transferred');
    }
    const transfer = { user: grant.user };
    inFlight.add(transfer);
    try {
      if (isCheck) await sendInventory(host, call, grant);
      else if (isRead) await sendContent(host, call, key);
      else await (request.method === 'PUT' ? receiveWhole(host, call, key, grant) : receivePiece(host, call, key));
    } finally {
      inFlight.delete(transfer);
    }
  };
}

/** Stores a request's body, and then validates and writes its reference. */
async function receiveWhole(
  { all, validate, writeIf }: Host,
  call: WebCall,
  key: string,
  grant: WebGrant,
): Promise<void> {
  const { request, response } = call;
  const { 'content-type': type = '', 'content-length': length } = request.headers;
  if (Number(length) > ATTACHMENT_BYTES_MAX) {
    throw new HttpError(413, 'ERR_INVALID_VALUE', `an attachment has at most ${ATTACHMENT_BYTES_MAX} bytes`);
  }
  const hasCondition = isConditional(call);
  const ttlMs = integerOf(call, 'ttlMs', TTL_MS_MAX);
  const lasting = ttlMs === undefined ? {} : { ttlMs };
  // After a failure the rest is discarded, because closing the connection could keep the client from reading the error.
  const reference = await all.upload(key, request.iterator({ destroyOnReturn: false }), { type }).catch((thrown) => {
    request.resume();
    throw thrown instanceof BaristaError ? thrown : new BaristaError('ERR_CONN', 'the client disconnected');
  });
  const operation = { kind: 'put', value: REFERENCES.encode(reference), ...lasting } as const;
  if (validate !== undefined) await promised<void>((done) => validate([{ key, operation }], grant, done));

  let isCreated = false;
  if (hasCondition) isCreated = await writeIf(call, { key, operation }, grant.user, tagOfReference);
  else await all.references.put(key, reference, { ...lasting, ...byUser(grant.user) });
  sendJson(response.setHeader('etag', `"${reference.hash}"`), isCreated ? 201 : 200, reference);
}

function tagOfReference(value: Uint8Array): string {
  try {
    return `"${REFERENCES.decode(value).hash}"`;
  } catch {
    // A key with any other value exists too.
    return tagOf(value);
  }
}

function nameOf({ query }: WebCall, key: string): AttachmentName {
  const name = { key, hash: query.get('hash') ?? '', size: countOf(query.get('size')) };
  if (isContent(name)) return name;
  throw new BaristaError('ERR_OPTION', 'hash must be 64 hexadecimal digits, and size at most 1 GiB');
}

function countOf(text: unknown): number {
  return typeof text === 'string' && /^\d{1,15}$/.test(text) ? Number(text) : Number.NaN;
}

/** Continues the upload of content that the key refers to, so that the validation of the reference covers it. */
async function receivePiece({ attachments }: Host, call: WebCall, key: string): Promise<void> {
  if (isConditional(call)) throw new BaristaError('ERR_OPTION', 'a piece of an upload takes no precondition');
  const name = nameOf(call, key);
  const offset = countOf(call.request.headers['upload-offset']);
  if (Number.isNaN(offset)) throw new BaristaError('ERR_OPTION', 'the header Upload-Offset must be an integer');
  const bytes = await readBody(call.request, BLOCK_BYTES);
  if (!attachments.isReferenced(name))
    throw new HttpError(409, 'ERR_GONE', `${quoted(key)} does not refer to this content`);
  const { store, hasPeers } = attachments;
  const asks = isQuestion(call);
  // All bytes may have arrived before a crash that kept them from being verified. The next piece completes them.
  const known = async (): Promise<number> =>
    store.has(name) ? name.size : Math.min(await store.received(name), name.size - 1);
  const received = await (asks ? known() : store.write({ key, upload: null, content: name, offset, bytes }));
  const mayAsk = bytes.length === 0;
  const replicated = received >= name.size && (!hasPeers || (mayAsk && (await attachments.isAtPeer(name))));
  sendJson(call.response, 200, { received, replicated });
}

/** Says for each content in the body whether its key refers to it, and the server has it whole. Unreadable keys give false. */
async function sendInventory({ attachments }: Host, { request, response }: WebCall, grant: WebGrant): Promise<void> {
  const names = namesIn(await readBody(request, BLOCK_BYTES));
  const isHeld = (name: AttachmentName): boolean =>
    isUnder(grant.read, name.key) &&
    !isReservedKey(name.key) &&
    attachments.isReferenced(name) &&
    attachments.store.has(name);
  sendJson(response, 200, { held: names.map(isHeld) });
}

function namesIn(body: Buffer): readonly AttachmentName[] {
  let cause: unknown;
  try {
    const names = parseLimited(body.toString()) as readonly AttachmentName[];
    if (names.length <= CHECKED_MAX && names.every((name) => typeof name.key === 'string' && isContent(name)))
      return names;
  } catch (thrown) {
    cause = thrown;
  }
  throw new BaristaError(
    'ERR_OPTION',
    `the body must be an array of up to ${CHECKED_MAX} objects with key, hash and size`,
    { cause },
  );
}

/** A piece without bytes only asks how much the server has. It changes nothing, unless the content is empty. */
function isQuestion({ request: { method, headers }, query }: WebCall): boolean {
  return method === 'PATCH' && headers['content-length'] === '0' && countOf(query.get('size')) > 0;
}

async function currentOf({ all }: Host, key: string): Promise<AttachmentReference> {
  const reference = await all.references.get(key);
  if (reference === undefined) throw new HttpError(404, 'ERR_NOT_FOUND', `the key ${quoted(key)} does not exist`);
  return reference;
}

async function sendContent(host: Host, call: WebCall, key: string): Promise<void> {
  const { request, response, query } = call;
  const { hash, size, type } = query.has('hash')
    ? { ...nameOf(call, key), type: BYTES_TYPE }
    : await currentOf(host, key);
  const etag = `"${hash}"`;
  const { 'if-range': ifRange = etag } = request.headers;
  if (isNotModified(call, etag)) return void response.writeHead(304, { etag }).end();
  const piece = pieceOf(call, size);
  // Ranges are defined only for GET (RFC 9110, section 14.2).
  const range = request.method === 'GET' && ifRange === etag && piece === null ? rangeOf(call, size) : null;
  const [start, end] = piece ?? range ?? [0, size];
  const read = async (offset: number): Promise<Uint8Array> => {
    const asked = { name: { key, hash, size }, offset, bytesMax: Math.max(1, end - offset), replicates: false };
    const { bytes, received } = await promised<ReadAttachmentReply>((done) =>
      host.attachments.calls.readAttachment(asked, done),
    );
    if (bytes !== null) return bytes;
    throw new BaristaError('ERR_NO_CONTENT', `the server has ${received} of the ${size} bytes of ${quoted(key)}`);
  };
  const first = await read(start);
  response.writeHead(range === null ? 200 : 206, {
    'content-type': passiveType(type),
    'content-disposition': 'attachment',
    'content-length': end - start,
    'accept-ranges': 'bytes',
    etag,
    ...(range !== null && { 'content-range': `bytes ${start}-${end - 1}/${size}` }),
  });
  if (request.method === 'HEAD') return void response.end();
  async function* pieces(): AsyncGenerator<Uint8Array> {
    yield first;
    for (let offset = start + first.length; offset < end;) {
      const bytes = await read(offset);
      offset += bytes.length;
      yield bytes;
    }
  }
  // After the header, a failure can only break off the response, which `pipeline` does.
  await pipeline(pieces(), response).catch(() => undefined);
}

/** Returns the start and the exclusive end of `?bytes=FIRST-LAST`, which no proxy drops as it may drop `Range`; else null. */
function pieceOf({ query }: WebCall, size: number): readonly [number, number] | null {
  const text = query.get('bytes');
  if (text === null) return null;
  const [first = Number.NaN, last = Number.NaN, ...more] = text.split('-').map(countOf);
  if (first <= last && last < size && more.length === 0) return [first, last + 1];
  throw new HttpError(416, 'ERR_OPTION', `bytes must be FIRST-LAST, within the ${size} bytes of the attachment`);
}

/** Returns the start and the exclusive end of a single range; null for the whole content. */
function rangeOf({ request, response }: WebCall, size: number): readonly [number, number] | null {
  const [, first = '', last = ''] = /^bytes=(\d{0,15})-(\d{0,15})$/.exec(request.headers.range ?? '') ?? [];
  if (first + last === '') return null;
  const start = first === '' ? Math.max(0, size - Number(last)) : Number(first);
  const end = first === '' || last === '' ? size : Math.min(Number(last) + 1, size);
  if (start < end) return [start, end];
  response.setHeader('content-range', `bytes */${size}`);
  throw new HttpError(416, 'ERR_OPTION', `the range is outside the ${size} bytes of the attachment`);
}

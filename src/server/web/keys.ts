import { textOf } from '../../base/byte-codec.js';
import { checkKey } from '../../base/checks.js';
import { BaristaError } from '../../base/errors.js';
import { DEFAULT_LIMITS, TTL_MS_MAX } from '../../base/limits.js';
import { quoted } from '../../base/printable.js';
import { isReservedKey } from '../../base/reserved-keys.js';
import { binary } from '../../client/session/binary-codec.js';
import { openSession } from '../../client/session/open-session.js';
import type { Route } from '../../client/session/route.js';
import type { Session } from '../../client/session/session.js';
import { byUser } from '../../client/session/session-writer.js';
import { isUnder } from '../../device/protocol/values.js';
import type { KvOperation } from '../../kv/machine/kv.js';
import { ConnectionTable, type TableEntry } from '../../net/connection-table.js';
import {
  answersOptions,
  checkWriteHeaders,
  HttpError,
  readBody,
  type WebCall,
  type WebGrant,
  type WebRoute,
} from './http.js';
import { API_BYTES_MAX, API_REQUESTS_MAX, LIST_BYTES, LIST_DEFAULT, LIST_MAX } from './limits.js';
import { checkApplies, PATCH_TYPE, readPatch } from './patch.js';
import { type ConditionalWrite, checkPreconditions, isConditional, isNotModified, tagOf } from './preconditions.js';
import { endResponse } from './unread-body.js';
import type { Validator } from './validation.js';

/** Replies are never of a type that a browser would run. */
type Reply = readonly [
  type: 'text/plain; charset=utf-8' | 'application/octet-stream' | 'application/json',
  body: Uint8Array,
];

type HttpOperation = Extract<KvOperation, { kind: 'put' | 'delete' | 'merge' }>;

interface Writers {
  readonly session: Session<Uint8Array>;
  readonly validate: Validator | undefined;
  readonly writeIf: ConditionalWrite;
}

/** The HTTP API: `GET`, `PUT`, `PATCH` and `DELETE` of `/keys/KEY` or `/keys?key=KEY`, and `GET /keys?prefix=`. */
export function keysRoute(route: Route, validate: Validator | undefined, writeIf: ConditionalWrite): WebRoute {
  // All requests go to one replica, so session guarantees would add nothing.
  const session = openSession(route, { codec: binary, guarantees: [] });
  const limits = { connectionsMax: API_REQUESTS_MAX, heldBytesMax: API_BYTES_MAX, idleMsMin: 0 };
  const requests = new ConnectionTable<TableEntry>(limits);
  return async (asked) => {
    const call = withKeyInPath(asked);
    const { request, response, path } = call;
    const isList = path === '' || path === '/';
    if (request.method === 'OPTIONS' && !isList) response.setHeader('accept-patch', PATCH_TYPE);
    if (answersOptions(call, 'GET', 'HEAD', ...(isList ? [] : ['PUT', 'PATCH', 'DELETE']))) return;
    const grant = await call.grant();
    if (response.destroyed) return;
    if (requests.load.connections >= API_REQUESTS_MAX) {
      throw new BaristaError('ERR_OVERLOADED', `${API_REQUESTS_MAX} requests are in flight already`);
    }
    const entry = { isIdle: false, evict: () => void request.socket.destroy() };
    requests.add(entry);
    response.once('close', () => requests.remove(entry));
    if (request.method !== 'GET' && request.method !== 'HEAD') {
      const key = keyOf(path, grant, 'write');
      const operation = await operationOf(call, (bytes) => requests.holds(entry, bytes));
      return endResponse(response.writeHead(await store({ session, validate, writeIf }, call, grant, key, operation)));
    }
    const [type, body] = await (isList ? list(session, call, grant) : get(session, call, grant));
    const etag = tagOf(body);
    if (isNotModified(call, etag)) return void response.writeHead(304, { etag }).end();
    requests.holds(entry, body.length);
    response.writeHead(200, { 'content-type': type, 'content-length': body.length, etag }).end(body);
  };
}

/** Validates and makes a write. Resolves to the status of the response. */
async function store(
  { session, validate, writeIf }: Writers,
  call: WebCall,
  grant: WebGrant,
  key: string,
  operation: HttpOperation,
): Promise<number> {
  const hasCondition = isConditional(call);
  const current = hasCondition || operation.kind === 'merge' ? await currentOf(session, key) : undefined;
  if (operation.kind === 'merge') checkApplies(operation, key, current);
  // The hook could refuse an outdated write for another reason, and the client would not know to read again.
  if (hasCondition) checkPreconditions(call, current && tagOf(current));

  const write = async (): Promise<number> => {
    if (hasCondition)
      return (await writeIf(call, { key, operation }, grant.user, tagOf)) && operation.kind !== 'delete' ? 201 : 204;
    const written = await (operation.kind === 'merge'
      ? session.merge(key, operation.value, operation.procedure, byUser(grant.user))
      : session.write(key, operation, byUser(grant.user)));
    if (written.kind !== 'accepted') throw behind();
    return 204;
  };
  // The write starts in the same step as the verdict. After an `await`, other requests could have been checked against
  // the same value.
  const status = await (validate === undefined
    ? write()
    : new Promise<number>((resolve, reject) =>
        validate([{ key, operation }], grant, (verdict) => (verdict.ok ? resolve(write()) : reject(verdict.error))),
      ));

  if (operation.kind === 'put') call.response.setHeader('etag', tagOf(operation.value));
  return status;
}

/** Clients and proxies resolve or refuse `..` in a path, even if it is percent-encoded, but leave a query alone. */
function withKeyInPath(call: WebCall): WebCall {
  const [key = '', ...others] = call.query.getAll('key');
  if (call.path.length > 1 || key === '' || others.length > 0) return call;
  const query = new URLSearchParams(call.query);
  query.delete('key');
  return { ...call, path: `/${encodeURIComponent(key)}`, query };
}

async function operationOf(call: WebCall, holds: (bytes: number) => void): Promise<HttpOperation> {
  const { method } = call.request;
  checkParameters(call, method === 'PUT' ? ['ttlMs'] : method === 'PATCH' ? ['create'] : []);
  checkWriteHeaders(call);
  if (method === 'DELETE') return { kind: 'delete' };
  if (method === 'PATCH') return readPatch(call, holds);
  const ttlMs = integerOf(call, 'ttlMs', TTL_MS_MAX);
  const value = await readBody(call.request, DEFAULT_LIMITS.valueBytesMax, holds);
  return { kind: 'put', value, ...(ttlMs !== undefined && { ttlMs }) };
}

async function get(session: Session<Uint8Array>, call: WebCall, grant: WebGrant): Promise<Reply> {
  checkParameters(call, []);
  const key = keyOf(call.path, grant, 'read');
  const value = await currentOf(session, key);
  if (value === undefined) throw new HttpError(404, 'ERR_NOT_FOUND', `the key ${quoted(key)} does not exist`);
  return [textOf(value) === null ? 'application/octet-stream' : 'text/plain; charset=utf-8', value];
}

async function currentOf(session: Session<Uint8Array>, key: string): Promise<Uint8Array | undefined> {
  const read = await session.get(key);
  if (read.kind === 'absent') return undefined;
  if (read.kind !== 'found') throw behind();
  return read.value;
}

async function list(session: Session<Uint8Array>, call: WebCall, grant: WebGrant): Promise<Reply> {
  checkParameters(call, ['prefix', 'from', 'limit']);
  const [prefix, from] = [call.query.get('prefix') ?? '', call.query.get('from') ?? ''];
  const limit = integerOf(call, 'limit', LIST_MAX) ?? LIST_DEFAULT;
  checkPermission(prefix, grant, 'read');
  const scan = await session.scan({ prefix, ...(from !== '' && { from }), limit: limit + 1, snapshot: false });
  if (scan.kind !== 'scan') throw behind();
  const entries: string[] = [];
  let [length, next]: [number, string | null] = [0, null];
  for await (const { key, value } of scan) {
    if (entries.length >= limit || length >= LIST_BYTES) {
      next = key;
      break;
    }
    const text = textOf(value);
    const entry = JSON.stringify(
      text === null ? { key, base64: Buffer.from(value).toString('base64') } : { key, value: text },
    );
    entries.push(entry);
    length += entry.length;
  }
  return ['application/json', Buffer.from(`{"entries":[${entries.join(',')}],"next":${JSON.stringify(next)}}\n`)];
}

export function keyOf(path: string, grant: WebGrant, access: 'read' | 'write'): string {
  let key: string;
  try {
    // Node.js gives the bytes of an unencoded path as Latin-1.
    key = decodeURIComponent(path.slice(1).replace(/[\x80-\xff]/g, (byte) => `%${byte.charCodeAt(0).toString(16)}`));
  } catch {
    throw new BaristaError('ERR_INVALID_KEY', 'the key is not percent-encoded UTF-8');
  }
  const wrong = checkKey(key);
  if (wrong !== null) throw wrong;
  checkPermission(key, grant, access);
  return key;
}

function checkPermission(key: string, grant: WebGrant, access: 'read' | 'write'): void {
  if (isUnder(grant[access], key) && !isReservedKey(key)) return;
  throw new BaristaError('ERR_DENIED', `${grant.user} may not ${access} ${key === '' ? 'all keys' : quoted(key)}`);
}

export function checkParameters({ query }: WebCall, known: readonly string[]): void {
  const unknown = [...query.keys()].find((name) => !known.includes(name));
  if (unknown === undefined) return;
  const hint = known.length === 0 ? 'write a "?" in a key as %3F' : `the request takes ${known.join(', ')}`;
  throw new BaristaError('ERR_OPTION', `unknown parameter ${quoted(unknown)}; ${hint}`);
}

export function integerOf({ query }: WebCall, name: string, max: number): number | undefined {
  const text = query.get(name);
  if (text === null) return undefined;
  if (/^[1-9]\d*$/.test(text) && Number(text) <= max) return Number(text);
  throw new BaristaError('ERR_OPTION', `${name} must be an integer from 1 to ${max}`);
}

function behind(): HttpError {
  return new HttpError(503, 'ERR_BEHIND', 'the replica is catching up');
}

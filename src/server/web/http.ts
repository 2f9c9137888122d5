import type { IncomingMessage, ServerResponse } from 'node:http';
import { BaristaError, type ErrorCode } from '../../base/errors.js';
import type { Grant } from '../../device/service/ports.js';
import { endResponse } from './unread-body.js';

/** The permissions of an authenticated user. `read` includes `write`. */
export interface WebGrant extends Grant {
  readonly claims: Readonly<Record<string, unknown>>;
}

/** A request whose host name and origin are allowed. Its response already has the CORS and security headers. */
export interface WebCall {
  readonly request: IncomingMessage;
  readonly response: ServerResponse;
  /** The path after the route's name, still percent-encoded: `/a/b` for `/keys/a/b`. It may be empty. */
  readonly path: string;
  readonly query: URLSearchParams;
  /** Authenticates the request by its `Authorization: Bearer` header. Rejects with an error for status 401. */
  grant(): Promise<WebGrant>;
}

/** Serves the paths under one name, such as `/keys`. If it rejects, the error is sent with a matching status. */
export type WebRoute = (call: WebCall) => Promise<void>;

/** The statuses of errors that are not the client's mistake, or have a more specific status than 400. */
const STATUSES: Partial<Readonly<Record<ErrorCode, number>>> = {
  ERR_DENIED: 403,
  ERR_NO_CONTENT: 404,
  ERR_FRAME_TOO_LARGE: 413,
  ERR_INTERNAL: 500,
  ERR_CORRUPT: 500,
  ERR_STORAGE: 503,
  ERR_OVERLOADED: 503,
  ERR_CLOSED: 503,
  ERR_CONN: 503,
  ERR_TIMEOUT: 503,
  ERR_BEHIND: 503,
  ERR_DEP: 503,
  ERR_PROCEDURE: 503,
  ERR_RETIRED: 503,
  ERR_NO_ROOM: 507,
};

/** An error with a status other than the default for its code. */
export class HttpError extends Error {
  readonly status: number;
  readonly code: string;

  constructor(status: number, code: ErrorCode | 'ERR_NOT_FOUND', message: string) {
    super(message);
    this.status = status;
    this.code = code;
  }
}

export function sendJson(response: ServerResponse, status: number, value: unknown): void {
  const body = `${JSON.stringify(value)}\n`;
  response.writeHead(status, { 'content-type': 'application/json', 'content-length': Buffer.byteLength(body) });
  endResponse(response, body);
}

export function statusOf(error: BaristaError | HttpError): number {
  return error instanceof BaristaError ? (STATUSES[error.code] ?? 400) : error.status;
}

/** Sends `{"error":{"code":"...","message":"..."}}`, or breaks off a response that has begun. */
export function sendError(response: ServerResponse, error: BaristaError | HttpError): void {
  if (response.headersSent) return void response.destroy();
  const status = statusOf(error);
  if (status === 401) response.setHeader('www-authenticate', 'Bearer');
  if (status === 503) response.setHeader('retry-after', '1');
  sendJson(response, status, { error: { code: error.code, message: error.message } });
}

/** Throws an error for status 405 unless the request has one of the methods. */
export function checkMethod({ request, response }: WebCall, ...methods: readonly string[]): void {
  if (methods.includes(request.method ?? '')) return;
  response.setHeader('allow', methods.join(', '));
  throw new HttpError(405, 'ERR_UNKNOWN_METHOD', `${request.method} is not allowed here; use ${methods.join(', ')}`);
}

/** Answers OPTIONS with the methods, and returns true. For any other request, it is `checkMethod`. */
export function answersOptions(call: WebCall, ...methods: readonly string[]): boolean {
  const isOptions = call.request.method === 'OPTIONS';
  if (isOptions) call.response.writeHead(204, { allow: methods.join(', ') }).end();
  else checkMethod(call, ...methods);
  return isOptions;
}

/**
 * Throws if a write has an unsupported precondition, a range or an encoding. Ignoring it would overwrite what the client
 * meant to protect, or store a part or compressed bytes as the whole value.
 */
export function checkWriteHeaders({ request: { headers } }: WebCall): void {
  // If-Modified-Since applies only to reads, and If-Match replaces If-Unmodified-Since (RFC 9110, section 13.1).
  const isAllowed = (name: string): boolean =>
    /^if-(?:match|none-match|modified-since)$/.test(name) || (name === 'if-unmodified-since' && 'if-match' in headers);
  const header = Object.keys(headers).find(
    (name) => /^(?:if(?:-.*)?|range|content-(?:range|encoding))$/.test(name) && !isAllowed(name),
  );
  if (header !== undefined) throw new BaristaError('ERR_OPTION', `the header ${header} is not supported in a write`);
  if ((headers['transfer-encoding'] ?? 'chunked').toLowerCase() !== 'chunked')
    throw new BaristaError('ERR_OPTION', 'the only supported transfer-encoding is chunked');
}

/** Reads a request's body. `holds` is called with the number of bytes so far. Rejects if the client disconnects. */
export function readBody(request: IncomingMessage, bytesMax: number, holds?: (bytes: number) => void): Promise<Buffer> {
  return new Promise((resolve, reject) => {
    let chunks: Buffer[] = [];
    let bytes = 0;
    const refuse = (): void => {
      // The rest is discarded, because closing the connection could keep the client from reading the error.
      request.off('data', take).resume();
      chunks = [];
      reject(new HttpError(413, 'ERR_FRAME_TOO_LARGE', `the request body exceeds ${bytesMax} bytes`));
    };
    const take = (chunk: Buffer): void => {
      bytes += chunk.length;
      if (bytes > bytesMax) return refuse();
      chunks.push(chunk);
      holds?.(bytes);
    };
    const lost = (): void => reject(new BaristaError('ERR_CONN', 'the client disconnected'));
    if (request.destroyed) return lost();
    if (Number(request.headers['content-length']) > bytesMax) return refuse();
    request.on('data', take).on('error', lost);
    request.once('close', () => request.readableEnded || lost());
    request.once('end', () => resolve(Buffer.concat(chunks.splice(0))));
  });
}

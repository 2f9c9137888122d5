import type { ServerResponse } from 'node:http';
import { DISCARD_MS, DISCARDS_MAX } from './limits.js';

/** The responses that wait for the end of their request, oldest first. */
const waiting = new Set<ServerResponse>();

/**
 * Sends the rest of a response at once, but ends it only when the request's body has arrived, which is discarded.
 * Node.js closes a connection without keep-alive when its response ends. With unread data that causes a reset, and a
 * client or proxy that is still sending loses the response (RFC 9112, section 9.6). A body needs a Content-Length.
 */
export function endResponse(response: ServerResponse, body = ''): void {
  const { req: request } = response;
  const hasBody = 'transfer-encoding' in request.headers || Number(request.headers['content-length']) > 0;
  if (!hasBody || request.complete || request.destroyed) return void response.end(body);
  const [oldest] = waiting;
  if (oldest !== undefined && waiting.size >= DISCARDS_MAX) {
    waiting.delete(oldest);
    oldest.req.destroy();
  }
  waiting.add(response);
  const timer = setTimeout(() => request.destroy(), DISCARD_MS).unref();
  request.once('end', () => response.end());
  request.once('close', () => {
    clearTimeout(timer);
    waiting.delete(response);
  });
  request.resume();
  response.flushHeaders();
  if (body !== '') response.write(body);
}

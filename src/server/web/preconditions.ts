import { createHash, randomBytes } from 'node:crypto';
import { BaristaError } from '../../base/errors.js';
import type { ClientId } from '../../base/ids.js';
import { promised } from '../../base/outcome.js';
import type { Answering } from '../../kv/core/messages/calls.js';
import type { BatchPart, WriteReply } from '../../kv/core/messages/messages.js';
import { Session } from '../../kv/core/sessions/session.js';
import type { KvOperation } from '../../kv/machine/kv.js';
import { HttpError, type WebCall } from './http.js';

const TAG = /(?:W\/)?"[^"\s]*"/g;

/** The entity tag of a value. A stamp would not do: a late increment or patch changes the value under the same stamp. */
export function tagOf(value: Uint8Array): string {
  return `"${createHash('sha256').update(value).digest('base64url')}"`;
}

/** True if a write has If-Match or If-None-Match. Throws if one is malformed, since it might then protect nothing. */
export function isConditional({ request: { headers } }: WebCall): boolean {
  const lists = [headers['if-match'], headers['if-none-match']].filter((list) => list !== undefined);
  if (lists.every((list) => list === '*' || /^[\s,]*$/.test(list.replace(TAG, '')))) return lists.length > 0;
  throw new BaristaError('ERR_OPTION', 'If-Match and If-None-Match take * or entity tags with their double quotes');
}

/** The first header that does not hold (RFC 9110, section 13.2.2), or null. `tag` is undefined for an absent key. */
function failedHeader({ request: { headers } }: WebCall, tag: string | undefined): 'If-Match' | 'If-None-Match' | null {
  const lists = (list: string, isWeak: boolean): boolean =>
    tag !== undefined &&
    (list === '*' || (list.match(TAG) ?? []).some((it) => it === tag || (isWeak && it === `W/${tag}`)));
  if (headers['if-match'] !== undefined && !lists(headers['if-match'], false)) return 'If-Match';
  return lists(headers['if-none-match'] ?? '', true) ? 'If-None-Match' : null;
}

function preconditionFailed(header: string): HttpError {
  return new HttpError(412, 'ERR_CONFLICT', `${header} does not hold for the current value; nothing was changed`);
}

/** True if a read is to be answered with status 304. Throws an error for status 412. */
export function isNotModified(call: WebCall, tag: string): boolean {
  const header = failedHeader(call, tag);
  if (header === 'If-Match') throw preconditionFailed(header);
  return header !== null;
}

/** Throws an error for status 412 unless the preconditions of a write hold. */
export function checkPreconditions(call: WebCall, tag: string | undefined): void {
  const header = failedHeader(call, tag);
  if (header !== null) throw preconditionFailed(header);
}

/** Writes if the preconditions hold in the step that accepts the write. Resolves to true if the key was absent. */
export type ConditionalWrite = (
  call: WebCall,
  part: BatchPart<KvOperation>,
  user: string,
  tagOfValue: typeof tagOf,
) => Promise<boolean>;

export function conditionalWriter(service: Answering<KvOperation, Uint8Array>): ConditionalWrite {
  const session = new Session<KvOperation>(randomBytes(12).toString('base64url') as ClientId, []);
  return async (call, { key, operation }, user, tagOfValue) => {
    let wasAbsent = false;
    let header: string | null = null;
    const precondition = (current: Uint8Array | undefined): boolean => {
      wasAbsent = current === undefined;
      header = failedHeader(call, current && tagOfValue(current));
      return header === null;
    };

    // Without guarantees the request has no needs, so the only reply is a stamp.
    const request = { precondition, user, ...session.write(key, operation) };
    await promised<WriteReply>((done) => service.write(request, done)).catch((thrown) => {
      throw header === null ? thrown : preconditionFailed(header);
    });
    return wasAbsent;
  };
}

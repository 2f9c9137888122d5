import { BaristaError } from '../../base/errors.js';
import { DEFAULT_LIMITS } from '../../base/limits.js';
import { quoted } from '../../base/printable.js';
import { MERGE_PATCH, MERGE_PATCH_EXISTING } from '../../client/session/operations.js';
import { EXACT_PROCEDURES } from '../../kv/machine/exact-procedures.js';
import { jsonOf } from '../../kv/machine/json-bytes.js';
import { isTooDeep } from '../../kv/machine/json-text.js';
import { checkOperation, type KvOperation } from '../../kv/machine/kv.js';
import { HttpError, readBody, type WebCall } from './http.js';

export const PATCH_TYPE = 'application/merge-patch+json';
const { valueBytesMax } = DEFAULT_LIMITS;

export type Patch = Extract<KvOperation, { kind: 'merge' }>;

/** Reads a JSON merge patch (RFC 7396), as the operation that a device's `merge` writes. */
export async function readPatch({ request, response, query }: WebCall, holds: (bytes: number) => void): Promise<Patch> {
  const [type = '', ...parameters] = (request.headers['content-type'] ?? '').toLowerCase().split(';');
  const isOtherCharset = parameters.some((it) => /^\s*charset=(?!"?(?:utf-?8|us-ascii)"?\s*$)/.test(it));
  if (type.trim() !== PATCH_TYPE || isOtherCharset) {
    response.setHeader('accept-patch', PATCH_TYPE);
    throw new HttpError(415, 'ERR_OPTION', `a patch needs the header Content-Type: ${PATCH_TYPE}, and UTF-8`);
  }
  const create = query.get('create') ?? 'true';
  if (create !== 'true' && create !== 'false') throw new BaristaError('ERR_OPTION', 'create must be true or false');
  const body = await readBody(request, valueBytesMax, holds);
  // Some editors on Windows begin a file with a byte order mark.
  const value = body.subarray(body.subarray(0, 3).toString() === '\ufeff' ? 3 : 0);
  const json = jsonOf(value)?.json;
  if (json === undefined) throw new HttpError(400, 'ERR_INVALID_VALUE', 'the patch is not JSON in UTF-8');
  if (isTooDeep(json)) throw new HttpError(400, 'ERR_INVALID_VALUE', 'the patch is nested too deeply');
  const procedure = create === 'true' ? MERGE_PATCH : MERGE_PATCH_EXISTING;
  const patch: Patch = { kind: 'merge', value, expects: null, procedure };
  const tooLarge = checkOperation(patch);
  if (tooLarge !== null) throw new HttpError(413, tooLarge.code, tooLarge.message);
  return patch;
}

/** Throws if the patch cannot apply. A replica would accept it without effect, and the client would take that for success. */
export function checkApplies({ value, procedure }: Patch, key: string, current: Uint8Array | undefined): void {
  if (current === undefined && procedure === MERGE_PATCH_EXISTING)
    throw new HttpError(404, 'ERR_NOT_FOUND', `the key ${quoted(key)} does not exist`);
  const result = EXACT_PROCEDURES.get(MERGE_PATCH)?.({ value, expected: undefined, current });
  if (result === undefined) throw new HttpError(409, 'ERR_INVALID_VALUE', `the value of ${quoted(key)} is not JSON`);
  if (result.length > valueBytesMax)
    throw new HttpError(409, 'ERR_INVALID_VALUE', `the value of ${quoted(key)} would exceed ${valueBytesMax} bytes`);
}

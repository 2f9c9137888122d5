import { bytesOf, textOf } from '../base/byte-codec.js';
import { BaristaError } from '../base/errors.js';

/** The maximum size of an attachment. */
export const ATTACHMENT_BYTES_MAX = 1024 ** 3;
/** The most contents about which a device asks a server in one request. */
export const CHECKED_MAX = 200;

/** Identifies the content of an attachment. */
export interface Content {
  /** The SHA-256 of the concatenated SHA-256 digests of its chunks of 256 KiB, as 64 hexadecimal digits. */
  readonly hash: string;
  /** The size in bytes. */
  readonly size: number;
}

/** The value of an attachment's key. */
export interface AttachmentReference extends Content {
  /** The media type, such as `image/jpeg`. */
  readonly type: string;
}

/** Every reference starts with these bytes, so that other values are recognized without parsing. */
const START = '{"$attachment":"';

/** A media type with optional parameters, in at most 255 characters that are valid in an HTTP header. */
const MEDIA_TYPE = /^(?=.{3,255}$)[\w!#$&^.+-]+\/[\w!#$&^.+-]+(?: ?;[ -~]*)?$/;

const DEFAULT_TYPE = 'application/octet-stream';

export function isContent({ hash, size }: { readonly hash: unknown; readonly size: unknown }): boolean {
  const isSize = Number.isInteger(size) && (size as number) >= 0 && (size as number) <= ATTACHMENT_BYTES_MAX;
  return isSize && typeof hash === 'string' && /^[0-9a-f]{64}$/.test(hash);
}

/** Returns the media type to store. An empty one, as a `Blob` may have, becomes the default. */
export function checkedType(type: unknown): string {
  if (type === undefined || type === '') return DEFAULT_TYPE;
  if (typeof type === 'string' && MEDIA_TYPE.test(type)) return type;
  throw new BaristaError('ERR_OPTION', 'type must be a media type of at most 255 characters, such as image/jpeg');
}

/** Decodes a reference; null for any other value. A value with further fields, or an invalid type, still is one. */
export function referenceIn(value: Uint8Array): AttachmentReference | null {
  for (let i = 0; i < START.length; i++) if (value[i] !== START.charCodeAt(i)) return null;
  try {
    const { $attachment: hash, size, type } = JSON.parse(textOf(value) ?? '');
    const isTyped = typeof type === 'string' && MEDIA_TYPE.test(type);
    return isContent({ hash, size }) ? { hash, size, type: isTyped ? type : DEFAULT_TYPE } : null;
  } catch {
    return null;
  }
}

/** The value codec of references. */
export const REFERENCES = {
  name: 'attachment',
  encode(reference: AttachmentReference): Uint8Array {
    if (!isContent(reference)) throw new TypeError('it is not an attachment reference');
    const { hash, size, type } = reference;
    return bytesOf(JSON.stringify({ $attachment: hash, size, type: checkedType(type) }));
  },
  decode(value: Uint8Array): AttachmentReference {
    const reference = referenceIn(value);
    if (reference === null) throw new TypeError('it is not an attachment reference');
    return reference;
  },
};

export const BYTES_TYPE = 'application/octet-stream';

/**
 * The types that no browser executes. A list of forbidden types would not do: browsers guess the type from the content
 * for several names, such as `application/x-unknown-content-type`, and treat every `+xml` as a document.
 */
const PASSIVE_TYPE =
  /^(?:image\/(?:a?png|jpe?g|gif|webp|avif|hei[cf]|jxl|bmp|tiff|x-icon|vnd\.microsoft\.icon)|(?:audio|video)\/[\w.-]+|application\/(?:pdf|json|ogg|zip)|text\/(?:plain|csv|markdown|vtt))$/i;

/**
 * The type under which a browser may receive another user's content, as a response or as a `Blob`. Any content that is
 * not known to be passive becomes plain bytes. Of the parameters only a charset is kept, because a browser may read
 * another type from the others.
 */
export function passiveType(type: string): string {
  const [essence = ''] = type.split(/ ?;/);
  if (!PASSIVE_TYPE.test(essence)) return BYTES_TYPE;
  const charset = /^text\//i.test(essence) ? /; *charset=("?)([\w.:-]+)\1 *(?:;|$)/i.exec(type)?.[2] : undefined;
  return charset === undefined ? essence : `${essence}; charset=${charset}`;
}

/** An object URL has the page's origin, so the type of its `Blob` decides whether the content can run there. */
export function passiveBlob(blob: Blob): Blob {
  return blob.slice(0, blob.size, passiveType(blob.type));
}

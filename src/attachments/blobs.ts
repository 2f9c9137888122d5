/* Converts between bytes and a `Blob`. That of React Native only refers to native memory, and takes and gives no bytes. */
import { concatBytes } from '../base/byte-codec.js';
import { BaristaError } from '../base/errors.js';

declare class FileReader {
  readonly result: ArrayBuffer;
  readonly error: unknown;
  onload: () => void;
  onerror: () => void;
  readAsArrayBuffer(blob: Blob): void;
}

interface ExpoGlobals {
  readonly expo?: {
    readonly modules?: { readonly ExpoFetchModule?: { unstable_createBlobData?(bytes: Uint8Array): Promise<string> } };
  };
}

/** Also true for the `Blob` of another realm or library, and for a `File` of expo-file-system. */
export function isBlob(source: unknown): source is Blob {
  const { size, slice, arrayBuffer } = Object(source) as Partial<Blob>;
  return (
    source instanceof Blob || (typeof size === 'number' && [slice, arrayBuffer].every((it) => typeof it === 'function'))
  );
}

export async function bytesOfBlob(blob: Blob): Promise<Uint8Array> {
  if (typeof blob.arrayBuffer === 'function') return new Uint8Array(await blob.arrayBuffer());
  return new Promise((resolve, reject) => {
    const reader = new FileReader();
    reader.onload = () => resolve(new Uint8Array(reader.result));
    reader.onerror = () => reject(reader.error);
    reader.readAsArrayBuffer(blob);
  });
}

export async function blobOf(pieces: Uint8Array<ArrayBuffer>[], type: string): Promise<Blob> {
  try {
    return new Blob(pieces, { type });
  } catch (cause) {
    // Expo's `fetch` makes the `Blob` of a response with this function.
    const native = (globalThis as ExpoGlobals).expo?.modules?.ExpoFetchModule;
    if (native?.unstable_createBlobData === undefined) {
      const advice = 'Call bytes(), or use useAttachmentUrl for an image.';
      throw new BaristaError('ERR_OPTION', 'this platform cannot make a Blob of bytes', { cause, advice });
    }
    const bytes = concatBytes(pieces);
    const data = { blobId: await native.unstable_createBlobData(bytes), offset: 0, size: bytes.length };
    // A slice registers the native memory, which is then freed with it.
    return Object.assign(new Blob([]), { data }).slice(0, bytes.length, type);
  }
}

import { createReadStream } from 'node:fs';
import { BaristaError } from '../base/errors.js';
import { isStandardInput } from '../client/files/paths.js';
import { fileTooLarge } from '../net/tls/limited-file.js';

const LINE_FEED = 0x0a;
const CARRIAGE_RETURN = 0x0d;
const TO_UTF8 = 'Save it as UTF-8, or convert it: iconv -f ENCODING -t UTF-8.';

/** A file type, recognized by its first bytes. If `encoding` is null the file is rejected, with advice. */
interface Form {
  readonly mark: readonly number[];
  readonly encoding: 'utf-8' | 'utf-16le' | 'utf-16be' | null;
  readonly what: string;
  readonly advice: string;
}

/** The known types. If one mark is a prefix of another, the longer one comes first. */
const FORMS: readonly Form[] = [
  { mark: [0xff, 0xfe, 0, 0], encoding: null, what: 'it is UTF-32', advice: TO_UTF8 },
  { mark: [0, 0, 0xfe, 0xff], encoding: null, what: 'it is UTF-32', advice: TO_UTF8 },
  { mark: [0xef, 0xbb, 0xbf], encoding: 'utf-8', what: 'it is UTF-8', advice: TO_UTF8 },
  { mark: [0xff, 0xfe], encoding: 'utf-16le', what: 'it is UTF-16', advice: TO_UTF8 },
  { mark: [0xfe, 0xff], encoding: 'utf-16be', what: 'it is UTF-16', advice: TO_UTF8 },
  {
    mark: [0x1f, 0x8b],
    encoding: null,
    what: 'it is compressed with gzip',
    advice: 'Pipe it through zcat, and pass - as the file.',
  },
  {
    mark: [0x50, 0x4b, 3, 4],
    encoding: null,
    what: 'it is a zip archive, such as a word processor or spreadsheet file',
    advice: 'Save it as plain text, or a table as CSV, in UTF-8.',
  },
];

/**
 * Converts the text of a file to UTF-8 without a byte-order mark. Text without a mark stays as it is. Throws ERR_SYNTAX
 * if the file is not text.
 */
export async function* asUtf8(chunks: AsyncIterable<Uint8Array>): AsyncGenerator<Uint8Array> {
  let head: Buffer | null = Buffer.alloc(0);
  let decode: ((chunk?: Uint8Array) => Uint8Array) | null = null;
  for await (const chunk of chunks) {
    if (head === null) {
      yield decode === null ? chunk : decode(chunk);
      continue;
    }
    head = Buffer.concat([head, chunk]);
    // This waits only while the bytes may be the beginning of a mark, since a program may write one line and wait for
    // its result.
    if (FORMS.some(({ mark }) => mark.length > (head?.length ?? 0) && head?.every((byte, at) => byte === mark[at])))
      continue;
    decode = decoderOf(head);
    yield decode === null ? head : decode(head);
    head = null;
  }
  if (head !== null && head.length > 0) {
    decode = decoderOf(head);
    yield decode === null ? head : decode(head);
  }
  if (decode !== null) yield decode();
}

/** Reads a whole text file in the same way. Rejects with ERR_OPTION if it has more than `bytesMax` bytes. */
export async function readUtf8(path: string, bytesMax: number): Promise<Buffer> {
  const chunks: Uint8Array[] = [];
  let bytes = 0;
  for await (const chunk of asUtf8(isStandardInput(path) ? process.stdin : createReadStream(path))) {
    bytes += chunk.length;
    if (bytes > bytesMax) throw fileTooLarge(path, bytesMax);
    chunks.push(chunk);
  }
  return Buffer.concat(chunks);
}

/** Returns a decoder for the file; null if its bytes need no conversion. */
function decoderOf(head: Buffer): ((chunk?: Uint8Array) => Uint8Array) | null {
  const form = FORMS.find(({ mark }) => mark.every((byte, at) => byte === head[at]));
  if (form === undefined) {
    if (head.length < 2 || (head[0] === 0) === (head[1] === 0)) return null;
    const message = 'it seems to be UTF-16, but has no byte-order mark';
    throw new BaristaError('ERR_SYNTAX', message, { advice: TO_UTF8, reason: 'unmarked-utf16' });
  }
  const { encoding, what, advice } = form;
  if (encoding === null) throw unreadable(what, advice);
  if (encoding === 'utf-8') return withoutMark(form.mark.length);
  const decoder = new TextDecoder(encoding, { fatal: true });
  return (chunk) => {
    try {
      return Buffer.from(chunk === undefined ? decoder.decode() : decoder.decode(chunk, { stream: true }));
    } catch (thrown) {
      throw unreadable('it has a UTF-16 byte-order mark, but is not valid UTF-16', TO_UTF8, thrown);
    }
  };
}

/** Strips the first bytes. UTF-8 validation is left to the line reader. */
function withoutMark(bytes: number): (chunk?: Uint8Array) => Uint8Array {
  let left = bytes;
  return (chunk = new Uint8Array()) => {
    const rest = chunk.subarray(left);
    left = 0;
    return rest;
  };
}

function unreadable(what: string, advice: string, cause?: unknown): BaristaError {
  return new BaristaError('ERR_SYNTAX', what, { cause, advice });
}

/**
 * Converts CR line endings to LF if the text has no line feeds. In a text with both, a bare carriage return is an
 * ordinary character. After `heldMax` bytes without a line feed, the text counts as having none.
 */
export async function* withLineFeeds(chunks: AsyncIterable<Uint8Array>, heldMax: number): AsyncGenerator<Uint8Array> {
  let held: Uint8Array[] = [];
  let heldBytes = 0;
  let ends: 'unknown' | 'feeds' | 'returns' = 'unknown';
  for await (const chunk of chunks) {
    if (ends === 'feeds') yield chunk;
    else if (ends === 'returns') yield feedsFor(chunk);
    else {
      if (chunk.includes(LINE_FEED)) ends = 'feeds';
      else if (heldBytes + chunk.length > heldMax && heldBytes > 0) ends = 'returns';
      if (heldBytes === 0 && (ends === 'feeds' || !chunk.includes(CARRIAGE_RETURN))) {
        yield chunk;
        continue;
      }
      held.push(chunk);
      heldBytes += chunk.length;
      if (ends === 'unknown') continue;
      for (const heldChunk of held) yield ends === 'feeds' ? heldChunk : feedsFor(heldChunk);
      held = [];
    }
  }
  for (const heldChunk of held) yield feedsFor(heldChunk);
}

function feedsFor(chunk: Uint8Array): Uint8Array {
  return chunk.map((byte) => (byte === CARRIAGE_RETURN ? LINE_FEED : byte));
}

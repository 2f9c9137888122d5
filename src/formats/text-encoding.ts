import { createReadStream } from 'node:fs';
import { BaristaError } from '../base/errors.js';
import { isStandardInput } from '../client/files/paths.js';
import { fileTooLarge } from '../net/tls/limited-file.js';

const LINE_FEED = 0x0a;
const CARRIAGE_RETURN = 0x0d;
const TO_UTF8 = 'Save it as UTF-8, or convert it: iconv -f ENCODING -t UTF-8.';
const OTHER_ENCODING = 'Specify the correct --encoding, or omit it for UTF-8.';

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
 * Converts the text of a file to UTF-8 without a byte-order mark. The encoding is that of the mark, or else `named`.
 * Text with neither stays as it is. If the file is not such text, this yields what precedes the fault, and then throws
 * ERR_SYNTAX.
 */
export async function* asUtf8(
  chunks: AsyncIterable<Uint8Array>,
  named: string | null = null,
): AsyncGenerator<Uint8Array> {
  const rest = chunks[Symbol.asyncIterator]();
  try {
    const head = await headOf(rest);
    const form = FORMS.find(({ mark }) => mark.every((byte, at) => byte === head[at]));
    if (form?.encoding === null) throw new BaristaError('ERR_SYNTAX', form.what, { advice: form.advice });
    const encoding = form?.encoding ?? named;
    if (encoding === null && head.length > 1 && (head[0] === 0) !== (head[1] === 0)) {
      const message = 'it seems to be UTF-16, but has no byte-order mark';
      throw new BaristaError('ERR_SYNTAX', message, { advice: TO_UTF8, reason: 'unmarked-utf16' });
    }
    const all = following(head.subarray(form?.mark.length), rest);
    // UTF-8 is validated by the line reader, which can continue after a bad line.
    if (encoding === null || encoding === 'utf-8') yield* all;
    else if (form === undefined) yield* decoded(all, encoding, `it is not valid ${encoding}`, OTHER_ENCODING);
    else yield* decoded(all, encoding, 'it has a UTF-16 byte-order mark, but is not valid UTF-16', TO_UTF8);
  } finally {
    await rest.return?.();
  }
}

/**
 * Reads the first bytes. It waits only while they may be the beginning of a mark, since a program may write one line
 * and wait for its result.
 */
async function headOf(chunks: AsyncIterator<Uint8Array>): Promise<Buffer> {
  let head = Buffer.alloc(0);
  while (FORMS.some(({ mark }) => mark.length > head.length && head.every((byte, at) => byte === mark[at]))) {
    const next = await chunks.next();
    if (next.done === true) break;
    head = Buffer.concat([head, next.value]);
  }
  return head;
}

async function* following(head: Uint8Array, rest: AsyncIterator<Uint8Array>): AsyncGenerator<Uint8Array> {
  if (head.length > 0) yield head;
  yield* { [Symbol.asyncIterator]: () => rest };
}

async function* decoded(
  chunks: AsyncIterable<Uint8Array>,
  encoding: string,
  fault: string,
  advice: string,
): AsyncGenerator<Uint8Array> {
  // The decoder of Node.js lacks most syllables of Korean, and garbles them without an error.
  const { TextDecoder } = await import('@exodus/bytes/encoding.js');
  const strict = new TextDecoder(encoding, { fatal: true, ignoreBOM: true });
  // A strict decoder does not report where it failed, so a lenient one supplies the text before the fault.
  const lenient = new TextDecoder(encoding, { ignoreBOM: true });
  function* decode(chunk?: Uint8Array): Generator<Uint8Array> {
    const options = { stream: chunk !== undefined };
    const text = lenient.decode(chunk, options);
    try {
      strict.decode(chunk, options);
    } catch (cause) {
      yield Buffer.from(text.slice(0, text.indexOf('\ufffd')));
      throw new BaristaError('ERR_SYNTAX', fault, { cause, advice });
    }
    yield Buffer.from(text);
  }
  for await (const chunk of chunks) yield* decode(chunk);
  yield* decode();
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

/**
 * Converts CR line endings to LF if the text has no line feeds. In a text with both, a bare carriage return is an
 * ordinary character. After `heldMax` bytes without a line feed, the text counts as having none.
 */
export async function* withLineFeeds(chunks: AsyncIterable<Uint8Array>, heldMax: number): AsyncGenerator<Uint8Array> {
  let held: Uint8Array[] = [];
  let heldBytes = 0;
  let ends: 'unknown' | 'feeds' | 'returns' = 'unknown';
  try {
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
  } catch (thrown) {
    // The lines before a fault are still read.
    yield* held.map(feedsFor);
    throw thrown;
  }
  yield* held.map(feedsFor);
}

function feedsFor(chunk: Uint8Array): Uint8Array {
  return chunk.map((byte) => (byte === CARRIAGE_RETURN ? LINE_FEED : byte));
}

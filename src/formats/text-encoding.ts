import { createReadStream } from 'node:fs';
import { BaristaError } from '../base/errors.js';
import { BYTE_ORDER_MARKS, markOf } from '../base/file-text.js';
import { isStandardInput } from '../client/files/paths.js';
import { fileTooLarge } from '../net/tls/limited-file.js';

const LINE_FEED = 0x0a;
const CARRIAGE_RETURN = 0x0d;
const TO_UTF8 = 'Save it as UTF-8, or convert it: iconv -f ENCODING -t UTF-8.';
const OTHER_ENCODING = 'Specify the correct --encoding, or omit it for UTF-8.';

/** Files that would decode to garbage, by their first bytes. These choose an error message, never a decoder. */
const NOT_TEXT = [
  { bytes: [0xff, 0xfe, 0, 0], what: 'it is UTF-32', advice: TO_UTF8 },
  { bytes: [0, 0, 0xfe, 0xff], what: 'it is UTF-32', advice: TO_UTF8 },
  { bytes: [0x1f, 0x8b], what: 'it is compressed with gzip', advice: 'Pipe it through zcat, and pass - as the file.' },
  {
    bytes: [0x50, 0x4b, 3, 4],
    what: 'it is a zip archive, such as a word processor or spreadsheet file',
    advice: 'Save it as plain text, or a table as CSV, in UTF-8.',
  },
];

/**
 * Decodes a file by the rule of base/file-text.ts. If the file is not such text, this yields what precedes the fault,
 * and then throws ERR_SYNTAX.
 */
export async function* decodedText(chunks: AsyncIterable<Uint8Array>): AsyncGenerator<string> {
  for await (const { body, encoding, isMarked } of opened(chunks, null)) yield* decoded(body, encoding, isMarked);
}

/** Like `decodedText`, but yields UTF-8. It leaves a file in UTF-8 unchecked, so that a reader can continue after a bad line. */
export async function* asUtf8(
  chunks: AsyncIterable<Uint8Array>,
  named: string | null = null,
): AsyncGenerator<Uint8Array> {
  for await (const { body, encoding, isMarked } of opened(chunks, named)) {
    if (encoding === 'utf-8') yield* body;
    else for await (const text of decoded(body, encoding, isMarked)) yield Buffer.from(text);
  }
}

interface OpenedText {
  /** The bytes after the byte-order mark. */
  readonly body: AsyncIterable<Uint8Array>;
  readonly encoding: string;
  readonly isMarked: boolean;
}

/** Yields the file once, and closes it afterwards. */
async function* opened(chunks: AsyncIterable<Uint8Array>, named: string | null): AsyncGenerator<OpenedText> {
  const rest = chunks[Symbol.asyncIterator]();
  try {
    const head = await headOf(rest);
    const other = NOT_TEXT.find(({ bytes }) => bytes.every((byte, at) => byte === head[at]));
    if (other !== undefined) throw new BaristaError('ERR_SYNTAX', other.what, { advice: other.advice });
    const mark = markOf(head);
    if (mark === undefined && named === null && head.length > 1 && (head[0] === 0) !== (head[1] === 0)) {
      const message = 'it seems to be UTF-16, but has no byte-order mark';
      throw new BaristaError('ERR_SYNTAX', message, { advice: TO_UTF8, reason: 'unmarked-utf16' });
    }
    const body = following(head.subarray(mark?.bytes.length), rest);
    yield { body, encoding: mark?.encoding ?? named ?? 'utf-8', isMarked: mark !== undefined };
  } finally {
    await rest.return?.();
  }
}

/**
 * Reads the first bytes. It waits only while they may be the beginning of a mark, since a program may write one line
 * and wait for its result.
 */
async function headOf(chunks: AsyncIterator<Uint8Array>): Promise<Buffer> {
  const marks = [...NOT_TEXT, ...BYTE_ORDER_MARKS];
  let head = Buffer.alloc(0);
  while (marks.some(({ bytes }) => bytes.length > head.length && head.every((byte, at) => byte === bytes[at]))) {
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
  isMarked: boolean,
): AsyncGenerator<string> {
  // The decoder of Node.js lacks most syllables of Korean, and garbles them without an error.
  const { TextDecoder } = encoding.startsWith('utf-') ? globalThis : await import('@exodus/bytes/encoding.js');
  const strict = new TextDecoder(encoding, { fatal: true, ignoreBOM: true });
  // A strict decoder does not report where it failed, so a lenient one supplies the text before the fault.
  const lenient = new TextDecoder(encoding, { ignoreBOM: true });
  function* decode(chunk?: Uint8Array): Generator<string> {
    const options = { stream: chunk !== undefined };
    const text = lenient.decode(chunk, options);
    try {
      strict.decode(chunk, options);
    } catch (cause) {
      yield text.slice(0, text.indexOf('\ufffd'));
      throw undecodable(encoding, isMarked, cause);
    }
    yield text;
  }
  for await (const chunk of chunks) yield* decode(chunk);
  yield* decode();
}

function undecodable(encoding: string, isMarked: boolean, cause: unknown): BaristaError {
  if (encoding === 'utf-8')
    return new BaristaError('ERR_SYNTAX', 'it is not UTF-8', { cause, advice: TO_UTF8, reason: 'not-utf8' });
  const what = isMarked ? 'it has a UTF-16 byte-order mark, but is not valid UTF-16' : `it is not valid ${encoding}`;
  return new BaristaError('ERR_SYNTAX', what, { cause, advice: isMarked ? TO_UTF8 : OTHER_ENCODING });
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

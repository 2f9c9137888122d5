import { closeSync, fstatSync, openSync, readSync } from 'node:fs';
import { cachedDataVersionTag } from 'node:v8';
import { crc32 } from 'node:zlib';

/*
 * A cache file is a label, the CRC-32 of V8's data, and that data. V8 itself compares only its version, its flags and the
 * length of the source. It accepts the cache of another processor, of another Node.js with the same V8 or of other source,
 * and a damaged cache. Then it crashes, or runs the wrong code.
 */

/** The start of an executable has its layout and its build ID: ELF's note, Mach-O's UUID or PE's timestamp. */
const EXECUTABLE_HEAD_BYTES = 4096;
/** V8 reads its data in place only at a multiple of the pointer size. */
const ALIGNMENT_BYTES = 8;
const CHECKSUM_BYTES = 4;

/**
 * Describes everything that a cache of `source` depends on. Undefined in Bun and Deno, which only claim the versions of
 * a Node.js.
 */
export function labelOf(source: Buffer): Buffer | undefined {
  const { versions, platform, arch } = process;
  if ('bun' in versions || 'deno' in versions) return undefined;
  // The tag covers V8's flags and the processor's features.
  const text = JSON.stringify([
    versions,
    platform,
    arch,
    buildOfNode(),
    cachedDataVersionTag(),
    source.length,
    crc32(source),
  ]);
  const bytes = Math.ceil((Buffer.byteLength(text) + CHECKSUM_BYTES) / ALIGNMENT_BYTES) * ALIGNMENT_BYTES;
  const label = Buffer.alloc(bytes - CHECKSUM_BYTES, ' ');
  label.write(text);
  return label;
}

/** Distinguishes builds of one version, such as the official one, a distribution's and one for musl. */
function buildOfNode(): readonly number[] {
  const file = openSync(process.execPath, 'r');
  try {
    const { size, ctimeMs } = fstatSync(file);
    const head = Buffer.alloc(EXECUTABLE_HEAD_BYTES);
    readSync(file, head, 0, head.length, 0);
    // If V8 is in a shared library, two builds may have equal executables. Then only this installation counts as the same.
    const isShared = String((process.config.variables as { node_shared?: unknown }).node_shared) === 'true';
    return [size, crc32(head), isShared ? ctimeMs : 0];
  } finally {
    closeSync(file);
  }
}

export function pack(label: Buffer, data: Buffer): Buffer {
  const checksum = Buffer.alloc(CHECKSUM_BYTES);
  checksum.writeUInt32LE(crc32(data));
  return Buffer.concat([label, checksum, data]);
}

/** Returns V8's data, if the file has this label and is intact. */
export function unpack(label: Buffer, file: Buffer | undefined): Buffer | undefined {
  const start = label.length + CHECKSUM_BYTES;
  if (file === undefined || file.length <= start || !label.equals(file.subarray(0, label.length))) return undefined;
  const data = file.subarray(start);
  return file.readUInt32LE(label.length) === crc32(data) ? data : undefined;
}

import { printable } from '../../base/printable.js';

const BLOCK_BYTES = 512;

/** A chunk of a file in a tar archive, or a directory. An empty file has one empty chunk. */
export interface TarChunk {
  /** A relative path, separated by `/`, without `.` or `..` components. */
  readonly path: string;
  readonly isFolder: boolean;
  /** The size of the whole file. */
  readonly size: number;
  readonly offset: number;
  readonly bytes: Uint8Array;
}

/** An archive that is corrupt, or not safe to unpack. */
export class TarError extends Error {}

/** Reads a tar archive as PostgreSQL writes it. Rejects links, special files, and paths that escape the directory. */
export async function* readTar(chunks: AsyncIterable<Uint8Array>): AsyncGenerator<TarChunk, void> {
  const header = Buffer.alloc(BLOCK_BYTES);
  let filled = 0;
  let file: TarChunk | null = null;
  // The bytes of the file that have been read, including the padding of its last block.
  let offset = 0;
  for await (const chunk of chunks) {
    for (let at = 0; at < chunk.length;) {
      const end = file === null ? 0 : Math.ceil(file.size / BLOCK_BYTES) * BLOCK_BYTES;
      const bytes = chunk.subarray(at, at + (file === null ? BLOCK_BYTES - filled : end - offset));
      at += bytes.length;
      if (file !== null) {
        if (offset < file.size) yield { ...file, offset, bytes: bytes.subarray(0, file.size - offset) };
        offset += bytes.length;
        if (offset === end) file = null;
        continue;
      }
      header.set(bytes, filled);
      filled = (filled + bytes.length) % BLOCK_BYTES;
      // Blocks of zeros mark the end. PostgreSQL 14 sends none.
      if (filled > 0 || header.every((byte) => byte === 0)) continue;
      const entry = parseHeader(header);
      if (entry.size === 0) yield entry;
      else [file, offset] = [entry, 0];
    }
  }
  if (file !== null || filled > 0) throw new TarError('is truncated');
}

function parseHeader(header: Buffer): TarChunk {
  const text = (at: number, length: number): string => header.toString('utf8', at, at + length).split('\0')[0] ?? '';
  const octal = (at: number, length: number): number => Number(`0o${text(at, length).trim()}`);
  // The checksum field counts as spaces.
  const sum = header.reduce((total, byte, at) => total + (at >= 148 && at < 156 ? 0x20 : byte), 0);
  // Sizes from 8 GiB on are binary.
  const size = header[124] === 0x80 ? Number(header.readBigUInt64BE(128)) : octal(124, 12);
  if (octal(148, 8) !== sum || !Number.isSafeInteger(size)) throw new TarError('has a corrupt header');
  const name = [text(345, 155), text(0, 100)].filter((part) => part !== '').join('/');
  const names = name.split('/').filter((one) => one !== '' && one !== '.');
  // Elsewhere a backslash is an ordinary character.
  const hasSeparator = process.platform === 'win32' && name.includes('\\');
  const isOutside = name.startsWith('/') || hasSeparator || names.includes('..') || names.length === 0;
  if (isOutside) throw new TarError(`contains the path ${printable(name)}, which escapes its directory`);
  const type = text(156, 1);
  const isFolder = type === '5';
  if (isFolder ? size > 0 : type !== '0')
    throw new TarError(`contains ${printable(name)}, which is not a file or directory`);
  return { path: names.join('/'), isFolder, size, offset: 0, bytes: new Uint8Array() };
}

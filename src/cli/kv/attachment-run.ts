import { createReadStream, createWriteStream, openAsBlob, statSync } from 'node:fs';
import { open, rename, rm } from 'node:fs/promises';
import { pipeline } from 'node:stream/promises';
import { mismatch } from '../../attachments/attachment.js';
import { blocksOf, Hasher } from '../../attachments/hashing.js';
import { BaristaError } from '../../base/errors.js';
import { fileError, newFileError } from '../../base/file-error.js';
import { formatCount, printable, quoted } from '../../base/printable.js';
import { finalPathOf, isStream } from '../../client/files/paths.js';
import { OutputStream, readStream } from '../../client/files/streams.js';
import type { Attachment, AttachmentReference, AttachmentSource, Attachments } from '../../client/library.js';
import { flushName } from '../../disk/node/flush-output.js';
import { printFailure, show, showLines } from '../standard-streams.js';
import { TerminalLine } from '../terminal-line.js';
import type { ClientRequest } from './client-request.js';
import { libraryClient } from './library-client.js';

type OnProgress = (bytes: number) => void;

interface Flags {
  readonly type?: string;
  readonly ttl?: number;
  readonly json?: true;
}

async function withAttachments<T>(
  request: ClientRequest,
  work: (attachments: Attachments, onProgress: OnProgress) => Promise<T>,
): Promise<T> {
  await using client = await libraryClient(request);
  const attachments = client.session({ timeoutMs: request.timeoutMs }).attachments('');
  const line = new TerminalLine(process.stderr);
  try {
    return await work(attachments, (bytes) => line.show(() => `${formatCount(bytes)} bytes`));
  } finally {
    line.clear();
  }
}

export async function put(
  request: ClientRequest,
  key: string,
  file: string,
  { type, ttl, json }: Flags,
): Promise<number> {
  const path = file === '-' ? null : file;
  const reference = await withAttachments(request, async (attachments, onProgress) => {
    try {
      const options = { onProgress, ...(type === undefined ? {} : { type }) };
      const uploaded = await attachments.upload(key, await sourceOf(path), options);
      await attachments.references.put(key, uploaded, ttl === undefined ? {} : { ttlMs: ttl });
      return uploaded;
    } catch (thrown) {
      throw fileError('ERR_OPTION', thrown, 'read', path ?? 'standard input');
    }
  });
  await showLines([json ? jsonOf(key, reference) : reference.hash]);
  return 0;
}

export function get(request: ClientRequest, key: string, file = '-'): Promise<number> {
  return withAttachments(request, (attachments, onProgress) =>
    save(attachments, key, file === '-' ? null : file, onProgress),
  );
}

export async function remove(request: ClientRequest, key: string): Promise<number> {
  await withAttachments(request, (attachments) => attachments.delete(key));
  return 0;
}

/** A regular file can be read twice, and so its upload can be resumed. */
async function sourceOf(path: string | null): Promise<AttachmentSource> {
  if (path === null) return process.stdin;
  if (isStream(path)) return readStream(path, 'ERR_OPTION');
  const stats = statSync(path);
  // Files such as those in /proc report no size.
  if (!stats.isFile() || stats.size === 0) return createReadStream(path);
  // A `Blob` does not say why its file cannot be read.
  await (await open(path)).close();
  return openAsBlob(path);
}

async function save(
  attachments: Attachments,
  key: string,
  path: string | null,
  onProgress: OnProgress,
): Promise<number> {
  if (path === null && process.stdout.isTTY) {
    throw new BaristaError('ERR_OPTION', 'an attachment is not printed to a terminal', {
      advice: 'Specify a file, or redirect the output.',
    });
  }
  const attachment = await attachments.get(key);
  if (attachment === undefined) {
    const advice = 'Write it first, or query a replica that has received it.';
    printFailure({ code: 'ERR_KEY', message: `key ${quoted(key)} not found`, advice });
    return 1;
  }
  if (path === null) for await (const piece of attachment.stream({ onProgress })) await show(piece);
  else
    await download(attachment, finalPathOf(path), onProgress).catch((thrown) =>
      Promise.reject(newFileError('ERR_OUTPUT', thrown, path)),
    );
  return 0;
}

/** Replaces the file once it is complete. The name of the partial file has the hash, so only the same content resumes. */
async function download(attachment: Attachment, path: string, onProgress: OnProgress): Promise<void> {
  // A device or a pipe must not be replaced.
  if (isStream(path)) {
    await using output = await OutputStream.open(path);
    for await (const piece of attachment.stream({ onProgress })) await output.write(piece);
    return;
  }
  if (statSync(path, { throwIfNoEntry: false })?.isDirectory() === true) {
    throw fileError('ERR_OUTPUT', null, 'write', path, 'EISDIR');
  }
  const part = `${path}.${attachment.hash.slice(0, 12)}.part`;
  const start = statSync(part, { throwIfNoEntry: false })?.size ?? 0;
  const stream = attachment.stream({ start, onProgress: (bytes) => onProgress(start + bytes) });
  await pipeline(stream, createWriteStream(part, { flags: 'a', flush: true }));
  if (start > 0) {
    const hasher = new Hasher();
    for await (const block of blocksOf(createReadStream(part))) await hasher.add(block);
    if ((await hasher.content()).hash !== attachment.hash) {
      await rm(part);
      throw mismatch();
    }
  }
  await rename(part, path);
  flushName(path);
}

export function list(request: ClientRequest, prefix = '', { json }: Flags = {}): Promise<number> {
  return withAttachments(request, async ({ references }) => {
    for await (const { key, value } of references.scan({ prefix, onInvalid: () => undefined, snapshot: false })) {
      if (json) await showLines([jsonOf(key, value)]);
      else await show(`${printable(key)}\t${value.size}\t${value.type}\n`);
    }
    return 0;
  });
}

function jsonOf(key: string, { hash, size, type }: AttachmentReference): string {
  return JSON.stringify({ key, hash, size, type });
}

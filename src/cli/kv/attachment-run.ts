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

export type AttachmentTask = {
  readonly kind: 'attachment';
  readonly subcommand: 'put' | 'get' | 'list' | 'delete';
  /** The key, or the prefix to list. */
  readonly key: string;
  /** Null: standard input or output. */
  readonly path: string | null;
  readonly type: string | null;
  readonly ttlMs: number | null;
  readonly json: boolean;
};

export async function handleAttachment(request: ClientRequest, task: AttachmentTask): Promise<number> {
  await using client = await libraryClient(request);
  const attachments = client.session({ timeoutMs: request.timeoutMs }).attachments('');
  const line = new TerminalLine(process.stderr);
  const onProgress = (bytes: number): void => line.show(() => `${formatCount(bytes)} bytes`);
  try {
    if (task.subcommand === 'get') return await get(attachments, task, onProgress);
    if (task.subcommand === 'list') await list(attachments, task);
    else if (task.subcommand === 'delete') await attachments.delete(task.key);
    else {
      const reference = await put(attachments, task, onProgress);
      line.clear();
      await showLines([task.json ? jsonOf(task.key, reference) : reference.hash]);
    }
    return 0;
  } finally {
    line.clear();
  }
}

type OnProgress = (bytes: number) => void;

async function put(
  attachments: Attachments,
  task: AttachmentTask,
  onProgress: OnProgress,
): Promise<AttachmentReference> {
  const { key, path, type, ttlMs } = task;
  try {
    const options = { onProgress, ...(type === null ? {} : { type }) };
    const reference = await attachments.upload(key, await sourceOf(path), options);
    await attachments.references.put(key, reference, ttlMs === null ? {} : { ttlMs });
    return reference;
  } catch (thrown) {
    throw fileError('ERR_OPTION', thrown, 'read', path ?? 'standard input');
  }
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

async function get(attachments: Attachments, { key, path }: AttachmentTask, onProgress: OnProgress): Promise<number> {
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

async function list(attachments: Attachments, { key: prefix, json }: AttachmentTask): Promise<void> {
  for await (const { key, value } of attachments.references.scan({
    prefix,
    onInvalid: () => undefined,
    snapshot: false,
  })) {
    if (json) await showLines([jsonOf(key, value)]);
    else await show(`${printable(key)}\t${value.size}\t${value.type}\n`);
  }
}

function jsonOf(key: string, { hash, size, type }: AttachmentReference): string {
  return JSON.stringify({ key, hash, size, type });
}

import { fdatasync, fsync } from 'node:fs';
import { promisify } from 'node:util';

/* Yarn's Plug'n'Play replaces `FileHandle` with a class whose `sync` and `datasync` throw. Its descriptors are real. */

/** Makes the content and the metadata of an open file durable. */
export function flushFile({ fd }: { readonly fd: number }): Promise<void> {
  return promisify(fsync)(fd);
}

/** Makes the content and the size of an open file durable. */
export function flushData({ fd }: { readonly fd: number }): Promise<void> {
  return promisify(fdatasync)(fd);
}

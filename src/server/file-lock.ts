/** Locks of files, for commands. */
export { type FileLock, lockFile } from '../disk/node/file-lock.js';

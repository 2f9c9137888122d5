import { closeSync, fstatSync, openSync, readSync } from 'node:fs';

/** Reused for the code and then the cache: most of the time to read a file is spent on fresh memory. */
let memory = Buffer.alloc(0);

/** Reads a file. The buffer is valid until the next read. */
export function read(path: string): Buffer {
  const file = openSync(path, 'r');
  try {
    const { size } = fstatSync(file);
    if (memory.length < size) memory = Buffer.allocUnsafeSlow(size);
    for (let at = 0; at < size;) {
      const count = readSync(file, memory, at, size - at, at);
      if (count === 0) throw new Error(`${path} is truncated`);
      at += count;
    }
    return memory.subarray(0, size);
  } finally {
    closeSync(file);
  }
}

export function releaseMemory(): void {
  memory = Buffer.alloc(0);
}

import { writeSync } from 'node:fs';

/** Writes all of the bytes, or throws. A nearly full disk causes short writes. */
export function writeWhole(
  file: number,
  bytes: NodeJS.ArrayBufferView,
  from: number,
  length: number,
  position: number,
): void {
  for (let done = 0; done < length;) done += writeSync(file, bytes, from + done, length - done, position + done);
}

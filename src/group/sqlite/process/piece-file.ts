import { closeSync, openSync, rmSync, writeFileSync } from 'node:fs';
import { dirname } from 'node:path';
import { freeBytes } from '../../../disk/node/free-bytes.js';
import type { Done } from './messages.js';

/** The bytes that pieces leave free on the disk, which the group needs for its log. */
const FREE_BYTES_MIN = 1024 * 1024 * 1024;
/** How many pieces are written before the disk is asked again for its room. */
const LOOK_AFTER = 64;

/** Tells of an answer, or of a piece of it. */
type Tell = (done: Done) => void;

/**
 * Hands on an answer that may be long. One that is not goes to the member at once. The pieces of others go to a file, each
 * behind 4 bytes with its length, and the member is told of each. So a client that reads slowly keeps neither the database
 * nor the memory of the member, and a statement that goes on keeps no piece back.
 */
export class PieceFile {
  readonly #path: string;
  readonly #id: number;
  readonly #tell: Tell;
  #count = 0;
  #file: number | null = null;

  constructor(path: string, id: number, tell: Tell) {
    this.#path = path;
    this.#id = id;
    this.#tell = tell;
  }

  /** Takes a piece that is not the last one. */
  readonly add = (piece: Uint8Array): void => {
    if (this.#count % LOOK_AFTER === 0 && freeBytes(dirname(this.#path)) < FREE_BYTES_MIN) {
      throw new Error('the disk of the member has no room for so many rows');
    }
    if (this.#file === null) {
      // A member that was killed has left its files.
      rmSync(this.#path, { force: true });
      this.#file = openSync(this.#path, 'wx', 0o600);
    }
    this.#write(this.#file, piece, true);
  };

  /** Takes the last piece. */
  end(piece: Uint8Array): void {
    if (this.#file === null) return this.#tell({ id: this.#id, answer: piece });
    this.#write(this.#file, piece, false);
    closeSync(this.#file);
  }

  #write(file: number, piece: Uint8Array, isPart: boolean): void {
    writeFileSync(
      file,
      Uint8Array.from([24, 16, 8, 0], (shift) => piece.length >>> shift),
    );
    writeFileSync(file, piece);
    this.#count += 1;
    this.#tell({ id: this.#id, answer: new Uint8Array(), isPart });
  }
}

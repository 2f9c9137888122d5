import { createCipheriv, createDecipheriv, hkdfSync, randomBytes, scrypt } from 'node:crypto';
import { BaristaError } from '../../base/errors.js';
import { type Done, fail, succeed } from '../../base/outcome.js';
import { ChunkedBytes } from './chunked.js';
import type { BundleSink } from './export.js';
import { type BundleBytes, damaged } from './format.js';

/*
 * An encrypted bundle is a bundle in chunks, each sealed with AES-256-GCM:
 *
 * - the nine bytes of MAGIC
 * - a salt for the passphrase and one for the file, 16 bytes each
 * - the chunks: 65,536 bytes of the bundle, the last one fewer, encrypted, and then a tag of 16 bytes
 *
 * scrypt makes a key of the passphrase and the first salt, and HKDF-SHA-256 that of the file from it and the second.
 * The nonce of a chunk is its number, and whether it is the last one. The tag covers all before the chunks too. So no
 * byte can be changed, and no chunk moved, repeated or cut off.
 */

const MAGIC: Buffer = Buffer.from([0x89, ...Buffer.from('BARISTA'), 2]);
const SALT_BYTES = 16;
const HEAD_BYTES = MAGIC.length + 2 * SALT_BYTES;
const CHUNK_BYTES = 65_536;
const TAG_BYTES = 16;
const NONCE_BYTES = 12;
const KEY_BYTES = 32;
const PURPOSE = 'barista bundle';
/** Takes 32 MiB of memory, and some tenths of a second. */
const COST = { N: 32_768, r: 8, p: 3, maxmem: 64 * 1024 * 1024 } as const;

const PASSPHRASE_BYTES_MAX = 1_024;

/** Says what is wrong with a passphrase; null if nothing is. */
export function wrongPassphrase(passphrase: string): string | null {
  if (passphrase === '') return 'is empty';
  return Buffer.byteLength(passphrase) > PASSPHRASE_BYTES_MAX ? `has more than ${PASSPHRASE_BYTES_MAX} bytes` : null;
}

/** Encrypts a bundle as it is written. */
export class SealedSink implements BundleSink {
  readonly #sink: BundleSink;
  readonly #passphrase: string;
  #master: { readonly salt: Buffer; readonly key: Buffer } | null = null;
  #file: FileKey | null = null;
  #number = 0;
  /** The bytes that have no chunk yet. */
  #waiting: Buffer = Buffer.alloc(0);
  /** The number of bytes written. */
  bytes = 0;

  constructor(sink: BundleSink, passphrase: string) {
    this.#sink = sink;
    this.#passphrase = passphrase;
  }

  restart(done: Done<void>): void {
    if (this.#master === null) {
      const salt = randomBytes(SALT_BYTES);
      return masterKey(this.#passphrase, salt, (key) => {
        if (!key.ok) return done(key);
        this.#master = { salt, key: key.value };
        this.restart(done);
      });
    }
    // A new key: the bytes of the attempt before may still be on the disk, and were sealed under the same numbers.
    const head = Buffer.concat([MAGIC, this.#master.salt, randomBytes(SALT_BYTES)]);
    this.#file = new FileKey(this.#master.key, head);
    this.#number = 0;
    this.#waiting = Buffer.alloc(0);
    this.bytes = 0;
    this.#sink.restart((outcome) => (outcome.ok ? this.#write(head, done) : done(outcome)));
  }

  append(bytes: Uint8Array, done: Done<void>): void {
    this.#waiting = Buffer.concat([this.#waiting, bytes]);
    const chunks: Buffer[] = [];
    // The last chunk stays, since it is sealed as the last one.
    while (this.#waiting.length > CHUNK_BYTES) {
      chunks.push(this.#seal(this.#waiting.subarray(0, CHUNK_BYTES), false));
      this.#waiting = this.#waiting.subarray(CHUNK_BYTES);
    }
    this.#write(Buffer.concat(chunks), done);
  }

  /** Writes the last chunk. */
  end(done: Done<void>): void {
    this.#write(this.#seal(this.#waiting, true), done);
  }

  #seal(content: Buffer, isLast: boolean): Buffer {
    const sealed = (this.#file as FileKey).seal(content, this.#number, isLast);
    this.#number += 1;
    return sealed;
  }

  #write(bytes: Buffer, done: Done<void>): void {
    this.bytes += bytes.length;
    this.#sink.append(bytes, done);
  }
}

/** Fails if the passphrase is that of an encrypted bundle, and this one is not encrypted: anybody may have made it. */
export function demandSealed(bytes: BundleBytes, done: Done<void>): void {
  const length = Math.min(bytes.size, MAGIC.length);
  bytes.read(0, length, (start) => {
    if (!start.ok) return done(start);
    if (start.value.equals(MAGIC)) return done(succeed(undefined));
    const advice = 'Import it without a passphrase, if you know where it comes from.';
    done(fail(new BaristaError('ERR_BUNDLE', 'the bundle is not encrypted, and a passphrase was named', { advice })));
  });
}

/**
 * Returns the bytes of the bundle in a file: decrypted, if it is encrypted. Fails with ERR_BUNDLE if the passphrase is
 * wrong, or null where one is needed.
 */
export function unsealed(bytes: BundleBytes, passphrase: string | null, done: Done<BundleBytes>): void {
  if (bytes.size < HEAD_BYTES) return done(succeed(bytes));
  bytes.read(0, HEAD_BYTES, (head) => {
    if (!head.ok) return done(head);
    if (!head.value.subarray(0, MAGIC.length).equals(MAGIC)) return done(succeed(bytes));
    if (passphrase === null) {
      const advice = 'Name the file with its passphrase: --decrypt FILE (the option passphrase).';
      return done(fail(new BaristaError('ERR_BUNDLE', 'the bundle is encrypted', { advice })));
    }
    const salt = head.value.subarray(MAGIC.length, MAGIC.length + SALT_BYTES);
    masterKey(passphrase, salt, (key) => {
      if (!key.ok) return done(key);
      const content = new SealedBytes(bytes, new FileKey(key.value, head.value));
      content.check((outcome) => done(outcome.ok ? succeed(content) : outcome));
    });
  });
}

class SealedBytes extends ChunkedBytes {
  readonly size: number;
  readonly #bytes: BundleBytes;
  readonly #key: FileKey;
  readonly #chunks: number;

  constructor(bytes: BundleBytes, key: FileKey) {
    super(CHUNK_BYTES);
    this.#bytes = bytes;
    this.#key = key;
    const sealed = bytes.size - HEAD_BYTES;
    this.#chunks = Math.ceil(sealed / (CHUNK_BYTES + TAG_BYTES));
    this.size = Math.max(0, sealed - this.#chunks * TAG_BYTES);
  }

  /** Opens the first chunk, so that a wrong passphrase is told from damage. */
  check(done: Done<void>): void {
    this.readChunk(0, (outcome) => {
      if (outcome.ok || outcome.error.code !== 'ERR_BUNDLE') return done(outcome.ok ? succeed(undefined) : outcome);
      const advice = 'Check the passphrase. If it is right, copy the file again, or export another.';
      const message = 'the passphrase does not fit the bundle, or its beginning was changed: nothing was taken from it';
      done(fail(new BaristaError('ERR_BUNDLE', message, { advice })));
    });
  }

  protected readChunk(number: number, done: Done<Buffer>): void {
    const at = HEAD_BYTES + number * (CHUNK_BYTES + TAG_BYTES);
    const length = Math.min(CHUNK_BYTES + TAG_BYTES, this.#bytes.size - at);
    if (length < TAG_BYTES) return done(fail(damaged(at, 'it is cut off')));
    this.#bytes.read(at, length, (sealed) => {
      if (!sealed.ok) return done(sealed);
      const content = this.#key.open(sealed.value, number, number === this.#chunks - 1);
      done(content === null ? fail(damaged(at, 'it is not what was written, or cut off')) : succeed(content));
    });
  }
}

/** The key of one file. */
class FileKey {
  readonly #key: Buffer;
  readonly #head: Buffer;

  constructor(master: Buffer, head: Buffer) {
    this.#head = head;
    this.#key = Buffer.from(hkdfSync('sha256', master, head.subarray(-SALT_BYTES), PURPOSE, KEY_BYTES));
  }

  seal(content: Buffer, number: number, isLast: boolean): Buffer {
    const cipher = createCipheriv('aes-256-gcm', this.#key, nonceOf(number, isLast)).setAAD(this.#head);
    return Buffer.concat([cipher.update(content), cipher.final(), cipher.getAuthTag()]);
  }

  /** Returns the content of a chunk; null if it is not what was sealed. */
  open(sealed: Buffer, number: number, isLast: boolean): Buffer | null {
    const options = { authTagLength: TAG_BYTES };
    const decipher = createDecipheriv('aes-256-gcm', this.#key, nonceOf(number, isLast), options);
    decipher.setAAD(this.#head).setAuthTag(sealed.subarray(-TAG_BYTES));
    const content = decipher.update(sealed.subarray(0, -TAG_BYTES));
    try {
      return Buffer.concat([content, decipher.final()]);
    } catch {
      return null;
    }
  }
}

function nonceOf(number: number, isLast: boolean): Buffer {
  const nonce = Buffer.alloc(NONCE_BYTES);
  nonce.writeUInt8(isLast ? 1 : 0, 0);
  nonce.writeBigUInt64BE(BigInt(number), NONCE_BYTES - 8);
  return nonce;
}

function masterKey(passphrase: string, salt: Buffer, done: Done<Buffer>): void {
  // The same letters can be typed in several forms.
  scrypt(passphrase.normalize('NFKC'), salt, KEY_BYTES, COST, (error, key) => {
    done(error === null ? succeed(key) : fail(new BaristaError('ERR_INTERNAL', `scrypt failed: ${error.message}`)));
  });
}

import { createCipheriv, createDecipheriv, hkdfSync, randomBytes, scrypt } from 'node:crypto';
import { BaristaError } from '../../base/errors.js';
import { type Done, fail, succeed } from '../../base/outcome.js';
import { ChunkedBytes } from './chunked.js';
import type { BundleSink } from './export.js';
import { type BundleBytes, damaged } from './format.js';

/*
 * An encrypted bundle is a bundle split into chunks, each sealed with AES-256-GCM:
 *
 * - the nine bytes of MAGIC
 * - a passphrase salt and a file salt, 16 bytes each
 * - the chunks: 65,536 encrypted bytes (the last chunk may be shorter), each followed by a 16-byte tag
 *
 * scrypt derives a master key from the passphrase and the first salt. HKDF-SHA-256 derives the file key from the master
 * key and the second salt. A chunk's nonce is its number and a last-chunk flag, and its tag also covers the header. So
 * modified bytes and moved, repeated or truncated chunks are all detected.
 */

const MAGIC: Buffer = Buffer.from([0x89, ...Buffer.from('BARISTA'), 2]);
const SALT_BYTES = 16;
const HEAD_BYTES = MAGIC.length + 2 * SALT_BYTES;
const CHUNK_BYTES = 65_536;
const TAG_BYTES = 16;
const NONCE_BYTES = 12;
const KEY_BYTES = 32;
const PURPOSE = 'barista bundle';
/** Takes 32 MiB of memory and a few tenths of a second. */
const COST = { N: 32_768, r: 8, p: 3, maxmem: 64 * 1024 * 1024 } as const;

const PASSPHRASE_BYTES_MAX = 1_024;

/** Returns why a passphrase is invalid, or null. */
export function passphraseProblem(passphrase: string): string | null {
  if (passphrase === '') return 'is empty';
  return Buffer.byteLength(passphrase) > PASSPHRASE_BYTES_MAX ? `is longer than ${PASSPHRASE_BYTES_MAX} bytes` : null;
}

/** Encrypts a bundle as it is written. */
export class SealedSink implements BundleSink {
  readonly #sink: BundleSink;
  readonly #passphrase: string;
  #master: { readonly salt: Buffer; readonly key: Buffer } | null = null;
  #file: FileKey | null = null;
  #number = 0;
  /** Bytes that are not sealed yet. */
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
    // Use a new key: the previous attempt used the same nonces, and its bytes may still be on disk.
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
    // Hold back the last chunk, which `end` seals with the last-chunk flag.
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

/**
 * Fails if the bundle is not encrypted. A caller with a passphrase relies on it for authenticity, and anyone could have
 * created an unencrypted bundle.
 */
export function requireSealed(bytes: BundleBytes, done: Done<void>): void {
  const length = Math.min(bytes.size, MAGIC.length);
  bytes.read(0, length, (start) => {
    if (!start.ok) return done(start);
    if (start.value.equals(MAGIC)) return done(succeed(undefined));
    const advice = 'If you trust its source, import it without a passphrase.';
    done(fail(new BaristaError('ERR_BUNDLE', 'the bundle is not encrypted, but a passphrase was given', { advice })));
  });
}

/**
 * Returns the bytes of a bundle file, decrypted if necessary. Fails with ERR_BUNDLE if the passphrase is wrong or
 * missing.
 */
export function unsealed(bytes: BundleBytes, passphrase: string | null, done: Done<BundleBytes>): void {
  if (bytes.size < HEAD_BYTES) return done(succeed(bytes));
  bytes.read(0, HEAD_BYTES, (head) => {
    if (!head.ok) return done(head);
    if (!head.value.subarray(0, MAGIC.length).equals(MAGIC)) return done(succeed(bytes));
    if (passphrase === null) {
      const advice = 'Provide its passphrase with --decrypt FILE (in the library, the option passphrase).';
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

  /** Decrypts the first chunk, to distinguish a wrong passphrase from later corruption. */
  check(done: Done<void>): void {
    this.readChunk(0, (outcome) => {
      if (outcome.ok || outcome.error.code !== 'ERR_BUNDLE') return done(outcome.ok ? succeed(undefined) : outcome);
      const advice = 'Check the passphrase. If it is correct, copy the file again or export a new bundle.';
      const message = 'the passphrase is wrong, or the start of the bundle is corrupt: nothing was imported';
      done(fail(new BaristaError('ERR_BUNDLE', message, { advice })));
    });
  }

  protected readChunk(number: number, done: Done<Buffer>): void {
    const at = HEAD_BYTES + number * (CHUNK_BYTES + TAG_BYTES);
    const length = Math.min(CHUNK_BYTES + TAG_BYTES, this.#bytes.size - at);
    if (length < TAG_BYTES) return done(fail(damaged(at, 'it is truncated')));
    this.#bytes.read(at, length, (sealed) => {
      if (!sealed.ok) return done(sealed);
      const content = this.#key.open(sealed.value, number, number === this.#chunks - 1);
      done(content === null ? fail(damaged(at, 'it is corrupt or truncated')) : succeed(content));
    });
  }
}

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

  /** Decrypts a chunk; null if authentication fails. */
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
  // Normalize, since the same characters have several Unicode encodings.
  scrypt(passphrase.normalize('NFKC'), salt, KEY_BYTES, COST, (error, key) => {
    done(error === null ? succeed(key) : fail(new BaristaError('ERR_INTERNAL', `scrypt failed: ${error.message}`)));
  });
}

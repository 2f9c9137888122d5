import { createHash } from 'node:crypto';
import { mismatch } from '../../attachments/attachment.js';
import { BLOCK_BYTES, CHUNK_BYTES, checkSize, Hasher } from '../../attachments/hashing.js';
import { type Content, isContent } from '../../attachments/reference.js';
import { concatBytes, sameBytes } from '../../base/byte-codec.js';
import { BaristaError } from '../../base/errors.js';
import type { Origin } from '../../base/ids.js';
import type { Log } from '../../base/log.js';
import type { AttachmentName, WriteAttachmentRequest } from '../../kv/core/messages/attachment.js';
import type { Files } from './files.js';
import { FLUSH_BYTES, HASHERS_MAX } from './limits.js';

/*
 * The files of the store, where ID is HASH-SIZE, and KEY is the SHA-256 of a key:
 *
 *   ID               the content
 *   ID.sums          the digests of its chunks
 *   ID.KEY           an empty claim: the content was uploaded under that key, and may be read through it
 *   ID.KEY.TAG       an empty mark: the peer whose origin has that tag has the content under that key
 *   ID.corrupt       content that no longer matches its hash
 *   KEY.UPLOAD.part  an unfinished upload
 */
const CONTENT_FILE = /^([0-9a-f]{64}-\d+)(?:\.([0-9a-f]{64})(?:\.([0-9a-f]{16}))?)?$/;
const PART = '.part';
const DIGEST_BYTES = 32;
const NOTHING = new Uint8Array();

/** Names the claim of a key on content. */
export function claimOf(name: AttachmentName): string {
  return `${idOf(name)}.${digestOf(name.key)}`;
}

/** Names a replica's incarnation in a file name. */
export function tagOf(origin: Origin): string {
  return digestOf(origin).slice(0, 16);
}

/** Stores each content once, whichever keys it was uploaded under. */
export class ContentStore {
  readonly #files: Files;
  readonly #log: Log;
  /** The IDs of the content that is present. */
  readonly #present = new Set<string>();
  /** The claims, by the ID of their content. */
  readonly #claims = new Map<string, Set<string>>();
  /** The digests of the whole chunks of recent uploads, by file. */
  readonly #hashers = new Map<string, Hasher>();
  /** The last operation on each file. */
  readonly #locks = new Map<string, Promise<unknown>>();
  /** The tags of the peers that have the content, by claim. */
  readonly #holders = new Map<string, readonly string[]>();
  #isClosed = false;
  /** True once the store has had a file. */
  isUsed = false;
  /** The size of the content that is present. */
  bytes = 0;
  /** The number of contents found corrupt since the start. */
  corrupt = 0;
  /** Called when an upload completes, also if the content was already there. `source` is the peer that sent it. */
  onStored = (_name: AttachmentName, _source?: Origin): void => undefined;

  private constructor(files: Files, log: Log) {
    this.#files = files;
    this.#log = log;
  }

  static async open(files: Files, log: Log): Promise<ContentStore> {
    const store = new ContentStore(files, log);
    for (const file of await files.list()) {
      store.isUsed = true;
      const [, id, key, tag] = CONTENT_FILE.exec(file) ?? [];
      if (id === undefined) continue;
      if (key === undefined) store.#setPresent(id, true);
      else if (tag === undefined) store.#claimsOn(id).add(file);
      else store.#holders.set(`${id}.${key}`, [...store.holdersOf(`${id}.${key}`), tag]);
    }
    return store;
  }

  get count(): number {
    return this.#present.size;
  }

  has(name: AttachmentName): boolean {
    const id = idOf(name);
    return this.#present.has(id) && this.#claims.get(id)?.has(claimOf(name)) === true;
  }

  /** The tags of the peers that were recorded as having the content of a claim. */
  holdersOf(claim: string): readonly string[] {
    return this.#holders.get(claim) ?? [];
  }

  /** Replaces them for content that is present. It takes effect at once, and a failing disk only forgets it at the next start. */
  setHolders(name: AttachmentName, tags: ReadonlySet<string>): void {
    const claim = claimOf(name);
    const changed = tags.symmetricDifference(new Set(this.holdersOf(claim)));
    if (changed.size === 0 || this.#isClosed || !this.has(name)) return;

    this.#holders.set(claim, [...tags]);
    const store = async (): Promise<void> => {
      for (const tag of changed) {
        if (this.holdersOf(claim).includes(tag)) await this.#files.write(`${claim}.${tag}`, 0, NOTHING, false);
        else await this.#files.remove(`${claim}.${tag}`);
      }
    };
    this.#queued(idOf(name), store).catch(() => undefined);
  }

  claims(): readonly string[] {
    return [...this.#claims.values()].flatMap((claims) => [...claims]);
  }

  /** The number of bytes of the content that have arrived under this key. */
  async received(name: AttachmentName): Promise<number> {
    return this.has(name) ? name.size : ((await this.#files.stat(partOf(name.key, idOf(name))))?.size ?? 0);
  }

  /** Continues an upload, and returns the number of bytes that it has. Rejects with ERR_CONTENT_MISMATCH at its end. */
  async write({ key, upload, content, offset, bytes, from }: WriteAttachmentRequest): Promise<number> {
    checkSize(Math.max(offset + bytes.length, content?.size ?? 0));
    const isNamed = upload === null ? content !== null : /^[0-9a-f]{32}$/.test(upload);
    if (!isNamed || (content !== null && (!isContent(content) || offset + bytes.length > content.size))) {
      throw new BaristaError('ERR_PROTOCOL', 'the upload has an invalid name or hash, or exceeds its size');
    }
    const name = content && { key, hash: content.hash, size: content.size };
    const part = partOf(key, upload ?? idOf(content as Content));
    return this.#locked(part, async () => {
      if (name !== null && this.has(name)) {
        this.onStored(name, from);
        await this.#discard(part);
        return name.size;
      }
      let received = (await this.#files.stat(part))?.size ?? 0;
      if (offset === received) {
        await this.#files.checkRoom(name === null ? bytes.length : name.size - received);
        this.isUsed = true;
        received += bytes.length;
        const flushes = Math.floor(received / FLUSH_BYTES) > Math.floor(offset / FLUSH_BYTES);
        await this.#files.write(part, offset, bytes, flushes);
      }
      const isLast = name !== null && received >= name.size;
      const hasher = await this.#hashed(part, isLast ? received : received - (received % CHUNK_BYTES));
      if (isLast) await this.#complete(part, name, hasher, from);
      return received;
    });
  }

  /** Rejects with ERR_NO_ROOM unless the rest of the content fits. */
  async checkRoom(name: AttachmentName): Promise<void> {
    if (!this.#present.has(idOf(name))) await this.#files.checkRoom(name.size - (await this.received(name)));
  }

  /** Claims content that is present under another key. The caller has established that it was uploaded under this one. */
  adopt(name: AttachmentName, source?: Origin): Promise<boolean> {
    return this.#locked(idOf(name), async () => {
      if (!this.#present.has(idOf(name))) return false;
      await this.#claim(name);
      await this.#files.flush();
      this.onStored(name, source);
      return true;
    });
  }

  /** Reads verified bytes, fewer than `bytesMax` only at the end of a block. Null if the content is absent or corrupt. */
  async read(name: AttachmentName, offset: number, bytesMax: number): Promise<Uint8Array | null> {
    if (!this.has(name)) return null;
    const start = offset - (offset % CHUNK_BYTES);
    const end = Math.min(offset + bytesMax, start + BLOCK_BYTES, name.size);
    if (end <= offset) return NOTHING;
    const id = idOf(name);
    const chunks = Math.ceil((end - start) / CHUNK_BYTES);
    const bytes = await this.#files.read(id, start, Math.min(chunks * CHUNK_BYTES, name.size - start));
    const sums = await this.#files.read(`${id}.sums`, (start / CHUNK_BYTES) * DIGEST_BYTES, chunks * DIGEST_BYTES);
    const hasher = new Hasher();
    await hasher.add(bytes);
    const matches = hasher.digests.length === chunks && sameBytes(concatBytes(hasher.digests), sums);
    // The damage may be in the digests alone.
    const isIntact = matches || ((await this.check(name)) && bytes.length >= end - start);
    return isIntact ? bytes.subarray(offset - start, end - start) : null;
  }

  /** Hashes the whole content. If it is corrupt, it is set aside, so that it can be fetched or uploaded again. */
  check(name: AttachmentName): Promise<boolean> {
    const id = idOf(name);
    return this.#locked(id, async () => {
      if (!this.has(name)) return false;
      const hasher = await this.#hash(id, new Hasher(), name.size);
      if ((await hasher.content()).hash === name.hash) {
        const sums = concatBytes(hasher.digests);
        const stored = await this.#files.read(`${id}.sums`, 0, sums.length);
        if (!sameBytes(stored, sums)) await this.#files.write(`${id}.sums`, 0, sums, true);
        return true;
      }
      this.#setPresent(id, false);
      this.corrupt += 1;
      this.#log.warn({ key: name.key, file: id }, 'the content of an attachment is corrupt; fetching it from a peer');
      if ((await this.#files.stat(id)) !== null) await this.#files.rename(id, `${id}.corrupt`);
      return false;
    });
  }

  /** Removes a claim if `isDue` still holds, and with the last claim the content. Returns true if it removed the claim. */
  release(claim: string, isDue: () => boolean): Promise<boolean> {
    const id = claim.slice(0, claim.indexOf('.'));
    return this.#locked(id, async () => {
      if (!isDue()) return false;
      const claims = this.#claimsOn(id);
      claims.delete(claim);
      const holders = this.holdersOf(claim);
      this.#holders.delete(claim);
      for (const tag of holders) await this.#files.remove(`${claim}.${tag}`);
      // The claim goes last, so that the next collection finds what a crash leaves.
      if (claims.size === 0) {
        this.#claims.delete(id);
        this.#setPresent(id, false);
        for (const file of [id, `${id}.sums`, `${id}.corrupt`]) await this.#files.remove(file);
      }
      await this.#files.remove(claim);
      return true;
    });
  }

  /** Durably removes the claims and the uploads of those keys for which `isDue` still holds. */
  async releaseKeys(keys: readonly string[], isDue: (key: string) => boolean): Promise<void> {
    if (!this.isUsed || keys.length === 0) return;

    // The files are listed, because a removal that has failed leaves a claim only there.
    const byDigest = new Map(keys.map((key) => [digestOf(key), key]));
    for (const file of await this.#files.list()) {
      const isUpload = file.endsWith(PART);
      const key = byDigest.get(file.split('.')[isUpload ? 0 : 1] ?? '');
      if (key === undefined) continue;
      if (isUpload) await this.#locked(file, async () => (isDue(key) ? this.#discard(file) : undefined));
      else if (CONTENT_FILE.exec(file)?.[3] === undefined) await this.release(file, () => isDue(key));
      else await this.#locked(file.slice(0, file.indexOf('.')), async () => isDue(key) && this.#files.remove(file));
    }
    await this.#files.flush();
  }

  /** Removes the uploads whose last piece arrived before `time`. */
  async removeUploads(time: number): Promise<void> {
    for (const part of (await this.#files.list()).filter((file) => file.endsWith(PART))) {
      await this.#locked(part, async () => {
        if (((await this.#files.stat(part))?.changedAt ?? time) < time) await this.#discard(part);
      });
    }
  }

  /** Resolves when no file is being changed. Later changes fail with ERR_CLOSED. */
  async close(): Promise<void> {
    this.#isClosed = true;
    await Promise.all(this.#locks.values());
  }

  async #complete(part: string, name: AttachmentName, hasher: Hasher, source: Origin | undefined): Promise<void> {
    const { hash, size } = await hasher.content();
    this.#hashers.delete(part);
    if (hash !== name.hash || size !== name.size) {
      await this.#discard(part);
      throw mismatch();
    }
    const id = idOf(name);
    await this.#locked(id, async () => {
      // The claim comes first, so that a crash leaves no content that collection would not find.
      await this.#claim(name);
      // Present content is replaced too: unlike that, these bytes have just been verified.
      await this.#files.write(`${id}.sums`, 0, concatBytes(hasher.digests), true);
      await this.#files.write(part, size, NOTHING, true);
      await this.#files.rename(part, id);
      await this.#files.flush();
      this.#setPresent(id, true);
      this.onStored(name, source);
      await this.#files.remove(`${id}.corrupt`);
    });
  }

  async #claim(name: AttachmentName): Promise<void> {
    await this.#files.write(claimOf(name), 0, NOTHING, false);
    this.#claimsOn(idOf(name)).add(claimOf(name));
  }

  #discard(part: string): Promise<void> {
    this.#hashers.delete(part);
    return this.#files.remove(part);
  }

  /** Returns the digests of an upload up to `end`. They are computed from the file, which is what will be served. */
  async #hashed(part: string, end: number): Promise<Hasher> {
    const known = this.#hashers.get(part);
    this.#hashers.delete(part);
    const hasher = await this.#hash(part, known !== undefined && known.size <= end ? known : new Hasher(), end);
    this.#hashers.set(part, hasher);
    const [oldest] = this.#hashers.keys();
    if (this.#hashers.size > HASHERS_MAX) this.#hashers.delete(oldest as string);
    return hasher;
  }

  async #hash(file: string, hasher: Hasher, end: number): Promise<Hasher> {
    while (hasher.size < end) {
      if (this.#isClosed) throw closed();
      const length = Math.min(BLOCK_BYTES, end - hasher.size);
      const bytes = await this.#files.read(file, hasher.size, length);
      await hasher.add(bytes);
      if (bytes.length < length) break;
    }
    return hasher;
  }

  #claimsOn(id: string): Set<string> {
    return this.#claims.getOrInsertComputed(id, () => new Set());
  }

  #setPresent(id: string, isPresent: boolean): void {
    if (this.#present.has(id) === isPresent) return;
    if (isPresent) this.#present.add(id);
    else this.#present.delete(id);
    this.bytes += (isPresent ? 1 : -1) * Number(id.slice(id.indexOf('-') + 1));
  }

  /** Runs `work` after all earlier work on the file, unless the store has closed by then. */
  #locked<T>(file: string, work: () => Promise<T>): Promise<T> {
    return this.#queued(file, () => (this.#isClosed ? Promise.reject(closed()) : work()));
  }

  #queued<T>(file: string, work: () => Promise<T>): Promise<T> {
    const result = Promise.resolve(this.#locks.get(file)).then(work);
    const unlock = (): void => void (this.#locks.get(file) === last && this.#locks.delete(file));
    const last: Promise<void> = result.then(unlock, unlock);
    this.#locks.set(file, last);
    return result;
  }
}

function idOf({ hash, size }: Content): string {
  return `${hash}-${size}`;
}

function partOf(key: string, upload: string): string {
  return `${digestOf(key)}.${upload}${PART}`;
}

function digestOf(key: string): string {
  return createHash('sha256').update(key).digest('hex');
}

function closed(): BaristaError {
  return new BaristaError('ERR_CLOSED', 'the replica is closing');
}

import { isBlob } from '../../attachments/blobs.js';
import { type AttachmentSource, BLOCK_BYTES, blocksOf, Hasher, hexOf } from '../../attachments/hashing.js';
import { type AttachmentReference, checkedType, REFERENCES, referenceIn } from '../../attachments/reference.js';
import { bytesOf, textOf } from '../../base/byte-codec.js';
import { BaristaError, toBaristaError } from '../../base/errors.js';
import { fail, promised, succeed } from '../../base/outcome.js';
import { checkOptions } from '../../client/session/call-options.js';
import { checkedMs } from '../../client/session/deadline.js';
import { fullKey } from '../../client/session/key-checks.js';
import type {
  AttachmentSupport,
  AttachmentWrite,
  DeviceAttachments,
  DeviceCollection,
  DevicePutOptions,
  DeviceWrite,
  Problem,
  UploadedOptions,
} from '../api.js';
import { lastWrite, WAIT_OPTIONS } from '../calls.js';
import { fromWireError } from '../protocol/values.js';
import { CallOrder, type StoringPut } from './call-order.js';
import { type ContentEvent, Contents, isUpload } from './core/contents.js';
import { CoreKeys } from './core/core-keys.js';
import type { Entry } from './core/ledger.js';
import { type ContentProblem, type Held, RESERVE } from './core/records.js';
import { ContentHttp } from './http.js';
import type { AttachmentModule, AttachmentParts, AttachmentStarter } from './module.js';
import { Pins } from './pins.js';
import { Reader } from './reader.js';
import { checkLive, pause, run } from './waits.js';

/** The default limit of the content that a device keeps besides its pending uploads. */
const CACHE_BYTES = 256 * 1024 * 1024;
const RESERVE_BYTES = 64 * 1024;
const UPLOADED_MS = 3_600_000;
/** How long a logout waits for the answer whether a server still has the device's content, and how often it looks. */
const CHECKS_MS = 10_000;
const LOOK_MS = 20;
/** The beginning of the ID of a problem with content. */
const PROBLEM = 'content ';

/**
 * Returns the option `attachments` of `openDevice`. `cacheBytes` limits the content that the device keeps for reading
 * offline, besides pinned content and content that the servers do not have durably yet. Default: 256 MiB.
 */
export function withAttachments(options: { readonly cacheBytes?: number } = {}): AttachmentSupport {
  checkOptions(options, { cacheBytes: true }, 'withAttachments');
  const { cacheBytes = CACHE_BYTES } = options;
  if (!(cacheBytes >= 0)) throw new BaristaError('ERR_OPTION', 'cacheBytes must be a number from 0');
  const starter: AttachmentStarter = { cacheBytes, start: (parts) => new Transfers(parts, cacheBytes).start() };
  return starter;
}

/** The public side of a device's attachments. */
class Transfers implements AttachmentModule {
  tell: AttachmentModule['tell'] = () => undefined;
  readonly #parts: AttachmentParts;
  readonly #keys: CoreKeys;
  readonly #contents: Contents;
  readonly #http: ContentHttp;
  readonly #reader: Reader;
  readonly #pins: Pins;
  /** The references under their full keys. */
  readonly #references: DeviceCollection<AttachmentReference>;
  /** The callers that wait for each upload. */
  readonly #waiting = new Map<string, Set<() => void>>();
  /** The listed problems; null after a change. */
  #problems: readonly Problem[] | null = null;
  readonly #problemOf = new WeakMap<ContentProblem, Problem>();
  readonly #order = new CallOrder();
  #isStandIn = false;
  #hasReserve = false;
  /** The number of calls that are storing content. */
  #storing = 0;

  constructor(parts: AttachmentParts, cacheBytes: number) {
    const { core, servers, credentials, device, changed } = parts;
    const keys = new CoreKeys(core, servers);
    const http = new ContentHttp(credentials, device.user, parts.fetch);
    const contents = new Contents({
      ...parts,
      keys,
      cacheBytes,
      blockBytes: BLOCK_BYTES,
      send: (server, held, offset, bytes, done) =>
        void http.upload(server, held, offset, bytes).then(
          (receipt) => done(succeed(receipt)),
          (thrown) => done(fail(toBaristaError(thrown))),
        ),
      check: (server, contents, done) =>
        void http.check(server, contents).then(
          (inventory) => done(succeed(inventory)),
          (thrown) => done(fail(toBaristaError(thrown))),
        ),
      tell: (notice) => this.tell(notice),
      changed: (id) => {
        for (const wake of this.#waiting.get(id ?? '') ?? []) wake();
        changed();
      },
    });
    contents.ledger.subscribe((before, after) => {
      if (before?.problem !== after?.problem) this.#problems = null;
    });
    const reader = new Reader(core, servers, contents, http);
    this.#parts = parts;
    this.#keys = keys;
    this.#contents = contents;
    this.#http = http;
    this.#reader = reader;
    this.#references = device.collection('', REFERENCES);
    this.#pins = new Pins({ contents, keys, reader, changed, referenceOf: (key) => this.#references.get(key) });
    core.subscribe(({ kind }) => {
      this.#lead();
      if (kind !== 'closed') return;
      http.close();
      for (const all of this.#waiting.values()) for (const wake of all) wake();
    });
  }

  get uploads(): AttachmentModule['uploads'] {
    const { count, bytesLeft, error } = this.#contents;
    return { count, bytesLeft, error: error ?? this.#pins.error };
  }

  get problems(): readonly Problem[] {
    this.#problems ??= Array.from(this.#contents.problems.values(), (entry) => this.#listed(entry));
    return this.#problems;
  }

  async start(): Promise<this> {
    await run(this.#contents.ledger.load());
    return this;
  }

  receive(notice: ContentEvent): void {
    this.#contents.receive(notice);
    if (notice.kind === 'pin' && notice.hash !== null) this.#pins.watch(notice.key);
  }

  async dismiss(ids: readonly string[]): Promise<void> {
    const own = ids.filter((id) => id.startsWith(PROBLEM)).map((id) => id.slice(PROBLEM.length));
    for (const id of own) if (this.#contents.problems.has(id)) await this.#discard(id);
  }

  purge(): Promise<void> {
    return run(this.#contents.purge());
  }

  standIn(isNeeded: boolean): void {
    this.#isStandIn = isNeeded;
    this.#lead();
  }

  async unsent(): Promise<number> {
    const contents = this.#contents;
    await run(contents.ledger.load());
    // After a restore, only the answers to the checks show which content must be sent again.
    for (const until = performance.now() + CHECKS_MS; contents.isBusy && contents.count === 0;) {
      if (performance.now() > until) return 1;
      await pause(LOOK_MS, undefined, () => () => undefined);
    }
    return contents.count + this.#storing;
  }

  under(prefix: string): DeviceAttachments {
    const references = this.#parts.device.collection(prefix, REFERENCES);
    const { ledger } = this.#contents;
    const open: DeviceAttachments['open'] = (key, reference) =>
      this.#reader.open(fullKey(prefix, key), checkedReference(reference));
    const uploadsOn = (key: string): Entry[] => ledger.onKey(fullKey(prefix, key)).filter(isUpload);
    return {
      prefix,
      references,
      open,
      put: async (key, content, options = {}) => {
        checkOptions(options, { type: true, ttlMs: true, signal: true }, 'put');
        const full = fullKey(prefix, key);
        const call = this.#order.begin(full);
        return this.#put(full, content, options, call).finally(() => this.#order.end(full, call));
      },
      upload: async (key, content, options = {}) => {
        checkOptions(options, { type: true, signal: true }, 'upload');
        return referenceOf(await this.#store(fullKey(prefix, key), content, options, false));
      },
      get: async (key, options) => {
        const reference = await references.get(key, options);
        return reference && open(key, reference);
      },
      delete: async (key) => {
        const drafts = uploadsOn(key);
        const write = await this.#order.overwrite(fullKey(prefix, key), references.delete(key));
        // `upload` has stored content for a batch that was never written. No server will take it, so it would count as
        // an upload, and block a logout, for days.
        for (const { id } of drafts) if (ledger.entries.get(id)?.stage === 'stored') await this.#discard(id);
        return write;
      },
      progress: (key) => {
        const last = uploadsOn(key).sort((a, b) => b.at - a.at)[0];
        return last && { sent: this.#contents.sentOf(last), size: last.size };
      },
      cancel: async (key) => {
        const cancelled = [];
        for (const { id } of uploadsOn(key)) cancelled.push(await this.#cancel(id));
        return cancelled.includes(true);
      },
      pin: async (key, options = {}) => {
        checkOptions(options, { ...WAIT_OPTIONS, onProgress: true }, 'pin');
        return this.#pins.pin(fullKey(prefix, key), options);
      },
      unpin: async (key) => this.#pins.unpin(fullKey(prefix, key)),
      pinned: () =>
        [...ledger.pins.keys()].flatMap((key) => (key.startsWith(prefix) ? key.slice(prefix.length) : [])).sort(),
    };
  }

  #lead(): void {
    const { core } = this.#parts;
    const isUploader = core.closed === null && (core.isLeader || this.#isStandIn);
    this.#contents.lead(isUploader);
    this.#pins.activate(isUploader);
  }

  async #put(
    key: string,
    source: AttachmentSource,
    options: DevicePutOptions,
    call: StoringPut,
  ): Promise<AttachmentWrite> {
    const { ttlMs } = options;
    const held = await this.#store(key, source, options, true);
    // A later put or delete in this tab has written the key while this put was storing its content. Writing the
    // reference now would undo that call, so this put counts as overwritten.
    if (call.isOverwritten !== undefined && (await call.isOverwritten)) {
      await this.#discard(held.id);
      const later = lastWrite(this.#parts.core);
      const uploaded = ({ onProgress: _, ...limits }: UploadedOptions = {}): Promise<void> => later.accepted(limits);
      return Object.assign(later, { uploaded, cancel: async () => false });
    }
    const writing = this.#references.put(key, referenceOf(held), ttlMs === undefined ? {} : { ttlMs });
    const write = await this.#order.overwrite(key, writing, call).catch(async (thrown) => {
      // The write may have been stored, and then needs its content.
      if ((thrown as BaristaError).code !== 'ERR_OUTCOME') await this.#discard(held.id).catch(() => undefined);
      throw thrown;
    });
    return Object.assign(write, {
      uploaded: (limits: UploadedOptions = {}) => this.#uploaded(write, held, limits),
      cancel: () => this.#cancel(held.id),
    });
  }

  async #store(key: string, source: AttachmentSource, options: DevicePutOptions, isPut: boolean): Promise<Held> {
    const contents = this.#contents;
    const { core } = this.#parts;
    const type = checkedType(options.type ?? (isBlob(source) ? source.type : undefined));
    const id = hexOf(crypto.getRandomValues(new Uint8Array(12)));
    let held: Held = { id, key, hash: '', size: 0, type, at: Date.now(), stage: 'storing', isPut };
    const hasher = new Hasher();
    checkLive(core, options.signal);
    this.#storing += 1;
    try {
      await this.#reserve();
      await run(contents.queue(held));
      for await (const block of blocksOf(source)) {
        checkLive(core, options.signal);
        await run(contents.putBlock(held, hasher.size / BLOCK_BYTES, block, true));
        await hasher.add(block);
      }
      held = { ...held, ...(await hasher.content()), stage: 'stored' };
      await run(contents.queue(held));
      return held;
    } catch (thrown) {
      await promised((done) => contents.ledger.remove(held, done)).catch(() => undefined);
      throw thrown;
    } finally {
      this.#storing -= 1;
    }
  }

  /** A device sends nothing before it has committed its first contact, so content must leave room for that. */
  async #reserve(): Promise<void> {
    const { core, blobs } = this.#parts;
    if (this.#hasReserve || core.meta.contact > 0) return;
    // A browser compresses its blobs.
    const bytes = crypto.getRandomValues(new Uint8Array(RESERVE_BYTES));
    await promised((done) => blobs.put(RESERVE, bytes, false, done)).catch(() => undefined);
    this.#hasReserve = true;
  }

  async #uploaded(write: DeviceWrite | null, { id }: Held, options: UploadedOptions): Promise<void> {
    checkOptions(options, { ...WAIT_OPTIONS, onProgress: true }, 'uploaded');
    const { onProgress, timeoutMs = UPLOADED_MS, ...limits } = options;
    const until = performance.now() + checkedMs('timeoutMs', timeoutMs);
    const contents = this.#contents;
    const subscribe = (wake: () => void): (() => void) => {
      const all = (this.#waiting.get(id) ?? new Set()).add(wake);
      this.#waiting.set(id, all);
      return () => {
        const wasWaiting = all.delete(wake);
        if (wasWaiting && all.size === 0) this.#waiting.delete(id);
      };
    };
    await write?.accepted({ ...limits, timeoutMs });
    for (let reported = 0; ; await pause(until - performance.now(), limits.signal, subscribe)) {
      const entry = contents.ledger.entries.get(id);
      if (contents.discarded.has(id)) throw new BaristaError('ERR_ABORTED', 'the upload was cancelled');
      if (entry?.problem !== undefined) throw fromWireError(entry.problem);
      if (entry !== undefined && contents.sentOf(entry) > reported) {
        reported = contents.sentOf(entry);
        onProgress?.(reported);
      }
      if (entry?.isQueued !== true) return;
      checkLive(this.#parts.core, limits.signal);
      if (performance.now() >= until) {
        throw new BaristaError('ERR_TIMEOUT', `the upload took more than ${timeoutMs} ms`, { advice: 'It continues.' });
      }
    }
  }

  /** The key is deleted first if it shows this content, so that an interruption leaves no reference without content. */
  async #cancel(id: string): Promise<boolean> {
    const keys = this.#keys;
    const { ledger } = this.#contents;
    await run(keys.refresh());
    const entry = ledger.entries.get(id);
    if (entry?.isQueued !== true) return false;
    const { key, hash, stage } = entry;
    const shown = await run(keys.shown(key));
    const { isWritten, isReplaced, problem } = keys.reference(key, hash);
    if (problem !== null) {
      const advice = 'Dismiss the problem, which discards the content.';
      throw new BaristaError('ERR_OPTION', `the write of ${JSON.stringify(key)} is listed as a problem`, { advice });
    }
    const isShown = shown === undefined ? isWritten && !isReplaced : shown === hash;
    // The user has put the same content under this key twice. Deleting the key would also undo the other put.
    const hasTwin = ledger.onKey(key).some((other) => other.id !== id && other.hash === hash && other.stage);
    if (stage !== 'stored' && isShown && !hasTwin) {
      await this.#references.delete(key).catch(async (thrown) => {
        if ((thrown as BaristaError).code !== 'ERR_STORAGE') throw thrown;
        // In a full storage, only the content can make room for the deletion.
        await this.#discard(id);
        await run(this.#parts.budget.settle());
        await this.#references.delete(key);
      });
    }
    await this.#discard(id);
    return true;
  }

  async #discard(id: string): Promise<void> {
    checkLive(this.#parts.core, undefined);
    await promised((done) => this.#contents.discard(id, done));
  }

  #listed(entry: Entry): Problem {
    const { id, key } = entry;
    const stored = entry.problem as ContentProblem;
    const { ledger } = this.#contents;
    const problem: Problem = this.#problemOf.get(stored) ?? {
      id: PROBLEM + id,
      kind: stored.kind,
      writes: [{ key, kind: 'put', value: textOf(REFERENCES.encode(referenceOf(entry))) as string }],
      error: fromWireError(stored),
      wonBy: null,
      retry: async () => {
        checkLive(this.#parts.core, undefined);
        const current = ledger.entries.get(id);
        if (current?.problem === undefined || current.isEvicted === true || stored.kind === 'lost') {
          const why = current?.problem
            ? 'the device no longer has the content'
            : 'the problem was retried or dismissed';
          throw new BaristaError('ERR_GONE', why, { advice: 'Check the current value.' });
        }
        this.#http.forgetRenewal();
        ledger.save({ ...current, problem: undefined, isQueued: true });
        // The reference was accepted, so it is not written again: that could undo a later write.
        const write = lastWrite(this.#parts.core);
        return Object.assign(write, { accepted: (limits = {}) => this.#uploaded(null, current, limits) });
      },
      dismiss: () => this.dismiss([PROBLEM + id]),
    };
    this.#problemOf.set(stored, problem);
    return problem;
  }
}

function referenceOf({ hash, size, type }: Held): AttachmentReference {
  return { hash, size, type: checkedType(type) };
}

/** The write of a problem has a reference as it is stored. */
function checkedReference(given: Parameters<DeviceAttachments['open']>[1]): AttachmentReference {
  const isStored = typeof given === 'string' || given instanceof Uint8Array;
  if (!isStored && typeof given?.hash === 'string') return given;
  const stored =
    given instanceof Uint8Array ? given : bytesOf(typeof given === 'string' ? given : (JSON.stringify(given) ?? ''));
  const reference = referenceIn(stored);
  if (reference !== null) return reference;
  throw new BaristaError('ERR_OPTION', "open takes the reference of an attachment, or the value of a problem's write");
}

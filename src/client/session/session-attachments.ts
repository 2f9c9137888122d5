import { randomBytes } from 'node:crypto';
import { setTimeout as sleep } from 'node:timers/promises';
import { type Attachment, attachmentOf, type TransferOptions } from '../../attachments/attachment.js';
import { type AttachmentSource, blocksOf, Hasher } from '../../attachments/hashing.js';
import { Pace } from '../../attachments/pace.js';
import { type AttachmentReference, type Content, checkedType, isContent } from '../../attachments/reference.js';
import { upload } from '../../attachments/upload.js';
import { isBytes } from '../../base/byte-codec.js';
import { BaristaError } from '../../base/errors.js';
import { classifyFailure } from '../../base/retry/failures.js';
import type * as messages from '../../kv/core/messages/attachment.js';
import { checkOperation } from '../../kv/machine/kv.js';
import type { Attachments, PutAttachmentOptions } from './attachments.js';
import { checkOptions, type OptionNames } from './call-options.js';
import type { AcceptedWrite, CallOptions } from './calls.js';
import type { Collection } from './collection.js';
import { Deadline } from './deadline.js';
import { fullKey } from './key-checks.js';
import { ttlOption } from './operations.js';
import type { Pin, Route } from './route.js';

const TRANSFER_OPTIONS: OptionNames<TransferOptions> = { timeoutMs: true, signal: true, onProgress: true };
const UPLOAD_OPTIONS: OptionNames<Omit<PutAttachmentOptions, 'ttlMs'>> = { type: true, ...TRANSFER_OPTIONS };

/** The pause between two requests for content that is still being replicated. */
const POLL_MS = 250;

/** All transfers of a client share one pace, because they share its link. */
const PACES = new WeakMap<Route, Pace>();

interface AttachmentParts {
  readonly route: Route;
  readonly timeoutMs: number;
  /** Returns the session's collection of references over a route. */
  readonly referencesOver: (route: Route) => Collection<AttachmentReference>;
}

/** One upload. */
interface Sending {
  readonly key: string;
  readonly options: TransferOptions;
  /** The replica that has its pieces. */
  readonly pin: Pin;
}

export class SessionAttachments implements Attachments {
  readonly prefix: string;
  readonly references: Collection<AttachmentReference>;
  readonly #parts: AttachmentParts;
  readonly #pace: Pace;

  constructor(parts: AttachmentParts) {
    this.#parts = parts;
    this.references = parts.referencesOver(parts.route);
    this.prefix = this.references.prefix;
    this.#pace = PACES.get(parts.route) ?? new Pace();
    PACES.set(parts.route, this.#pace);
  }

  async put(key: string, content: AttachmentSource, options: PutAttachmentOptions = {}): Promise<AcceptedWrite> {
    checkOptions(options, { ...UPLOAD_OPTIONS, ttlMs: true }, 'put');
    const { type: _, onProgress: __, ...writing } = options;
    const wrong = checkOperation({ kind: 'put', value: new Uint8Array(), ...ttlOption(options.ttlMs) });
    if (wrong !== null) throw wrong;
    const pin: Pin = { to: null };
    const reference = await this.#upload(key, content, options, pin);
    // The replica with the content should have the reference too: it keeps unreferenced content only for a time.
    const { route, referencesOver } = this.#parts;
    const preferring: Route = {
      cluster: route.cluster,
      heard: route.heard,
      hear: (acceptTime) => route.hear(acceptTime),
      ask: (ask, how) => route.ask(ask, { pin: { to: null, executing: pin.to }, ...how }),
    };
    return referencesOver(preferring).put(key, reference, writing);
  }

  async upload(
    key: string,
    content: AttachmentSource,
    options: Omit<PutAttachmentOptions, 'ttlMs'> = {},
  ): Promise<AttachmentReference> {
    checkOptions(options, UPLOAD_OPTIONS, 'upload');
    return this.#upload(key, content, options, { to: null });
  }

  async get(key: string, options?: CallOptions): Promise<Attachment | undefined> {
    const reference = await this.references.get(key, options);
    return reference && this.open(key, reference);
  }

  open(key: string, reference: AttachmentReference): Attachment {
    if (!isContent(reference ?? {})) throw new BaristaError('ERR_OPTION', 'open takes an attachment reference');
    const { hash, size, type } = reference;
    const name = { key: fullKey(this.prefix, key), hash, size };
    return attachmentOf({ hash, size, type }, (start, end, options) => this.#read(name, start, end, options));
  }

  delete(key: string, options?: CallOptions): Promise<AcceptedWrite> {
    return this.references.delete(key, options);
  }

  async #upload(
    key: string,
    source: AttachmentSource,
    options: PutAttachmentOptions,
    pin: Pin,
  ): Promise<AttachmentReference> {
    const sending = { key: fullKey(this.prefix, key), options, pin };
    const type = checkedType(options.type ?? (source instanceof Blob ? source.type : undefined));
    checkProgress(options);
    const whole = source instanceof ArrayBuffer ? new Uint8Array(source) : source;
    const isRereadable = whole instanceof Blob || isBytes(whole);
    return { ...(await (isRereadable ? this.#sendWhole(sending, whole) : this.#sendStream(sending, whole))), type };
  }

  /** Hashes first. The hash names the upload, so that any process can resume it, at any replica. */
  async #sendWhole(sending: Sending, source: Blob | Uint8Array): Promise<Content> {
    const hasher = new Hasher();
    for await (const block of blocksOf(source)) {
      this.#deadline(sending.options);
      await hasher.add(block);
    }
    const content = await hasher.content();
    const read = async (offset: number, length: number): Promise<Uint8Array> =>
      source instanceof Blob
        ? new Uint8Array(await source.slice(offset, offset + length).arrayBuffer())
        : source.subarray(offset, offset + length);
    for (let isRetry = false; ; isRetry = true) {
      try {
        await this.#send(sending, { upload: null, content }, 0, content.size, read);
        return content;
      } catch (thrown) {
        // The replica may be gone, or a power failure may have damaged the pieces of an earlier attempt.
        const code = thrown instanceof BaristaError ? thrown.code : 'ERR_INTERNAL';
        const mayHelp = code === 'ERR_CONTENT_MISMATCH' || classifyFailure(code) !== null;
        if (isRetry || sending.pin.to === null || !mayHelp) throw thrown;
        sending.pin.to = null;
      }
    }
  }

  async #sendStream(sending: Sending, source: AttachmentSource): Promise<Content> {
    const name = randomBytes(16).toString('hex');
    const hasher = new Hasher();
    for await (const block of blocksOf(source)) {
      const start = hasher.size;
      const read = (offset: number, length: number): Uint8Array =>
        block.subarray(offset - start, offset - start + length);
      await Promise.all([
        this.#send(sending, { upload: name, content: null }, start, start + block.length, read),
        hasher.add(block),
      ]);
    }
    const content = await hasher.content();
    await this.#send(sending, { upload: name, content }, content.size, content.size, () => new Uint8Array());
    return content;
  }

  async #send(
    { key, options, pin }: Sending,
    named: Pick<messages.WriteAttachmentRequest, 'upload' | 'content'>,
    start: number,
    end: number,
    read: (offset: number, length: number) => Promise<Uint8Array> | Uint8Array,
  ): Promise<void> {
    const send = async (offset: number, bytes: Uint8Array): Promise<number> => {
      const request = { key, offset, bytes, ...named };
      const { received } = await this.#parts.route.ask<messages.WriteAttachmentReply>(
        (connection, timeoutMs, done) => connection.writeAttachment(request, timeoutMs, done),
        { what: 'upload', deadline: this.#deadline(options), pin, isBulk: true },
      );
      return received;
    };
    const onProgress = (received: number): boolean => {
      options.onProgress?.(received);
      return true;
    };
    await upload({ pace: this.#pace, start, end, read, send, onProgress });
  }

  async *#read(
    name: messages.AttachmentName,
    start: number,
    end: number,
    options: TransferOptions,
  ): AsyncGenerator<Uint8Array> {
    checkOptions(options, TRANSFER_OPTIONS, 'reading an attachment');
    checkProgress(options);
    // Each piece goes first to the replica that served the last one.
    const pin: Pin = { to: null };
    let waiting: { readonly received: number; readonly deadline: Deadline } | null = null;
    for (let offset = start; offset < end;) {
      const { bytes, received } = await this.#pace.run(async (bytesMax) => {
        const request = { name, offset, bytesMax: Math.min(bytesMax, end - offset), replicates: false };
        [pin.executing, pin.to] = [pin.to, null];
        const reply = await this.#parts.route.ask<messages.ReadAttachmentReply>(
          (connection, timeoutMs, done) => connection.readAttachment(request, timeoutMs, done),
          {
            what: 'download',
            deadline: this.#deadline(options),
            pin,
            isBulk: true,
            isEnough: (it) => it.bytes !== null,
          },
        );
        return [reply, reply.bytes?.length ?? 0];
      });
      if (bytes !== null && bytes.length > 0) {
        offset += bytes.length;
        waiting = null;
        yield bytes;
        continue;
      }
      if (waiting === null || received > waiting.received) waiting = { received, deadline: this.#deadline(options) };
      if (waiting.deadline.leftMs === 0) {
        const progress = `${received} of ${name.size} bytes have arrived`;
        throw new BaristaError(
          'ERR_NO_CONTENT',
          `no reachable replica has the content of ${JSON.stringify(name.key)}: ${progress}`,
        );
      }
      await sleep(Math.min(POLL_MS, waiting.deadline.leftMs));
    }
  }

  /** Returns the deadline of one piece. Throws ERR_ABORTED if the signal has fired. */
  #deadline({ timeoutMs = this.#parts.timeoutMs, signal }: TransferOptions): Deadline {
    return new Deadline(timeoutMs, signal);
  }
}

function checkProgress({ onProgress }: TransferOptions): void {
  if (onProgress !== undefined && typeof onProgress !== 'function') {
    throw new BaristaError('ERR_OPTION', 'onProgress must be a function');
  }
}

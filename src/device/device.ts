import { BaristaError, type ErrorCode } from '../base/errors.js';
import { promised } from '../base/outcome.js';
import { ReadTimes } from '../base/read-times.js';
import { checkOptions } from '../client/session/call-options.js';
import type { BatchPart } from '../client/session/calls.js';
import { checkedCodec, counter, isJson, set, utf8 } from '../client/session/codecs.js';
import type { SavePart } from '../client/session/collection.js';
import { SessionCounterParts, SessionParts, SessionSetParts } from '../client/session/collection-parts.js';
import { checkCollectionPrefix, checkPrefix } from '../client/session/key-checks.js';
import { kindName } from '../client/session/kind-name.js';
import { encodeParts, MERGE_PATCH } from '../client/session/operations.js';
import { areUnchanged, withPatches } from '../client/session/saving.js';
import type { ValueCodec } from '../client/session/value-codec.js';
import { checkOnDevice } from '../kv/machine/kv-batch.js';
import type {
  Device,
  DeviceAttachments,
  DeviceCollection,
  DeviceCounters,
  DeviceSets,
  DeviceStatus,
  DeviceWrite,
  Problem,
  WaitOptions,
} from './api.js';
import { UPLOADS } from './attachments/core/records.js';
import type { AttachmentModule } from './attachments/module.js';
import { ask, waitFor, writeParts } from './calls.js';
import { Collection, Counters, Sets } from './collection.js';
import type { DeviceCore } from './core/device-core.js';
import type { FollowMode } from './core/following.js';
import { isLoaded } from './core/meta.js';
import { type DeviceStorage, INDEXES } from './core/storage.js';
import { Problems } from './problems.js';
import { isUnder } from './protocol/values.js';
import { queriesOf } from './query-source.js';

/** The message with which a logout closes the device. A browser then closes it in the other tabs too. */
export const LOGGED_OUT = 'the user has logged out';

export function loggedOut(where = ''): BaristaError {
  return new BaristaError('ERR_CLOSED', LOGGED_OUT + where, { advice: 'Open the device again after the next login.' });
}

/** The public side of a device's core. */
export class OpenDevice implements Device {
  readonly user: string;
  readonly core: DeviceCore;
  readonly #storage: DeviceStorage;
  readonly #listeners = new Set<() => void>();
  #attachments: AttachmentModule | null = null;
  #persistent = true;
  /** The last status, and its fields as JSON. */
  #status: readonly [string, DeviceStatus] | null = null;
  readonly #problems: Problems;
  /** The problems of writes, those of content, and both together. */
  #joined: readonly (readonly Problem[])[] = [];
  /** What the listeners were last called for. */
  #announced: readonly unknown[] = [];
  #isAnnouncing = false;
  #closed: Promise<void> | null = null;

  constructor(core: DeviceCore, storage: DeviceStorage, user: string) {
    this.core = core;
    this.#storage = storage;
    this.user = user;
    this.#problems = new Problems(core);
    core.subscribe(() => this.#announceSoon());
  }

  get status(): DeviceStatus {
    const { pending, meta } = this.core;
    const { isPartial, ...linkState } = this.core.linkState;
    const uploads = this.#attachments?.uploads;
    const error = linkState.error ?? uploads?.error ?? null;
    const rest = {
      caughtUp: linkState.caughtUp && !isPartial,
      pending: pending.count,
      oldestPending: pending.oldest,
      uploads: uploads?.count ?? 0,
      uploadBytes: uploads?.bytesLeft ?? 0,
      persistent: this.#persistent,
      followed: meta.follow,
      denied: meta.denied,
      paused: this.core.isPaused,
      download: linkState.download ?? null,
      syncedAt: linkState.syncedAt ?? null,
    };
    const fields = JSON.stringify([linkState, rest, error?.message]);
    if (this.#status?.[0] !== fields) {
      const thrown = error && BaristaError.of(error.code as ErrorCode, error.message, { advice: error.advice });
      this.#status = [fields, { ...linkState, ...rest, error: thrown }];
    }
    return this.#status[1];
  }

  get problems(): readonly Problem[] {
    const writes = this.#problems.list;
    const content = this.#attachments?.problems ?? [];
    if (content.length === 0) return writes;
    if (this.#joined[0] !== writes || this.#joined[1] !== content)
      this.#joined = [writes, content, [...writes, ...content]];
    return this.#joined[2] as readonly Problem[];
  }

  /** True if `synced` would not wait. */
  get isSynced(): boolean {
    const { core } = this;
    const { follow, loaded, denied } = core.meta;
    const isComplete = follow.every((prefix) => isUnder(loaded, prefix) || denied.includes(prefix));
    return isComplete && core.linkState.caughtUp && core.pending.count === 0 && !core.isWriting;
  }

  /** Null without the option `attachments`. */
  get content(): AttachmentModule | null {
    return this.#attachments;
  }

  async dismiss(problems: readonly Problem[]): Promise<void> {
    if (!Array.isArray(problems) || problems.some((it) => typeof it?.id !== 'string')) {
      throw new BaristaError('ERR_OPTION', 'dismiss takes an array of entries of device.problems');
    }
    await this.#attachments?.dismiss(problems.map(({ id }) => id));
    return this.#problems.dismiss(problems);
  }

  /** Records whether the platform has promised not to evict the storage. */
  setPersistent(isPersistent: boolean): void {
    this.#persistent = isPersistent;
    this.#announceSoon();
  }

  readonly subscribe = (listener: () => void): (() => void) => {
    this.#listeners.add(listener);
    return () => void this.#listeners.delete(listener);
  };

  collection(prefix: string): DeviceCollection<string>;
  collection<V>(prefix: string, codec: ValueCodec<V>): DeviceCollection<V>;
  collection(prefix: string, codec: ValueCodec<unknown> = utf8): DeviceCollection<unknown> {
    checkCollectionPrefix(prefix);
    const reads = ReadTimes.of(queriesOf(this.core));
    const parts = new SessionParts(prefix, checkedCodec(codec), isJson(codec) ? MERGE_PATCH : '', reads);
    return new Collection(this.core, prefix, codec, parts);
  }

  counters(prefix: string): DeviceCounters {
    checkCollectionPrefix(prefix);
    return new Counters(this.core, prefix, counter, new SessionCounterParts(prefix, counter));
  }

  sets(prefix: string): DeviceSets {
    checkCollectionPrefix(prefix);
    return new Sets(this.core, prefix, set, new SessionSetParts(prefix, set));
  }

  attachments(prefix: string): DeviceAttachments {
    if (this.#attachments !== null) return this.#attachments.under(prefix);
    throw new BaristaError('ERR_OPTION', 'open the device with the option `attachments: withAttachments()`');
  }

  async startAttachments(start: (changed: () => void) => Promise<AttachmentModule>): Promise<void> {
    this.#attachments = await start(() => this.#announceSoon());
  }

  batch(parts: readonly BatchPart<string>[]): Promise<DeviceWrite>;
  batch(parts: readonly (BatchPart<string> | SavePart)[]): Promise<DeviceWrite | null>;
  async batch(parts: readonly (BatchPart<string> | SavePart)[]): Promise<DeviceWrite | null> {
    if (Array.isArray(parts) && parts.some((part) => part?.kind === 'check')) throw checkOnDevice();
    if (areUnchanged(parts)) return null;
    return writeParts(this.core, encodeParts(utf8, withPatches<BatchPart<string>>(parts)));
  }

  async follow(prefix: string): Promise<void> {
    return this.#follow('add', [prefix]);
  }

  async unfollow(prefix: string): Promise<void> {
    return this.#follow('remove', [prefix]);
  }

  async followOnly(prefixes: readonly string[]): Promise<void> {
    if (Array.isArray(prefixes)) return this.#follow('only', prefixes);
    throw new BaristaError('ERR_OPTION', `followOnly takes an array, not ${kindName(prefixes)}`);
  }

  isLoaded(prefix: string): boolean {
    checkPrefix(prefix);
    return isLoaded(this.core.meta, prefix);
  }

  pause(): void {
    this.core.command('pause');
  }

  resume(): void {
    this.core.command('resume');
  }

  reconnect(): void {
    this.core.command('reconnect');
  }

  synced(options: WaitOptions = {}): Promise<void> {
    return waitFor(this.core, 'synced', options, () => this.isSynced);
  }

  async purge(options: WaitOptions = {}): Promise<void> {
    await this.synced(options);
    const { number, stable } = await ask(this.core, { kind: 'progress', holders: 0, stable: true }, options);
    if (stable < number) {
      const advice = 'Call purge again once all replicas are reachable or retired.';
      throw new BaristaError('ERR_TIMEOUT', 'a replica is missing writes of this device', { advice });
    }

    // The blobs go first, because only the core's checkpoint empties the write-ahead log of a storage.
    await this.#attachments?.purge();
    // A crash may have left segments of pages that are gone. The next start builds the indexes again.
    await this.#storage.blobs?.delete(INDEXES);
    return promised((done) => this.core.purge(stable, done));
  }

  async logout(options: { readonly keep?: boolean; readonly discard?: boolean } = {}): Promise<void> {
    checkOptions(options, { keep: true, discard: true }, 'logout');
    if (options.keep === true) return this.end(loggedOut());
    const { core } = this;
    await promised((done) => core.refresh(done));
    const unsent = options.discard === true ? 0 : await this.#attachments?.unsent();
    const uploads = unsent ?? (await this.#storage.blobs?.list(UPLOADS))?.length ?? 0;
    const pending = core.pending.count + Number(core.isWriting) + uploads;
    const problems = this.problems.length;
    if (pending + problems > 0 && options.discard !== true) {
      const advice =
        'Wait for device.synced() and status.uploads, and settle device.problems, or pass { keep: true } or { discard: true }.';
      throw new BaristaError(
        'ERR_OPTION',
        `logout would delete ${pending} pending writes or uploads, and ${problems} problems`,
        {
          advice,
        },
      );
    }
    core.close(loggedOut());
    this.#closed ??= this.#storage.destroy();
    return this.#closed;
  }

  close(): Promise<void> {
    return this.end();
  }

  /** Closes the device. Later calls fail with `error`, and the status shows it. */
  end(error?: BaristaError): Promise<void> {
    const { core } = this;
    // Writes that have begun are stored first.
    this.#closed ??= promised<void>((done) => core.afterWrites(done)).then(() => {
      core.close(error);
      return this.#storage.close();
    });
    return this.#closed;
  }

  async #follow(mode: FollowMode, prefixes: readonly string[]): Promise<void> {
    const { core } = this;
    prefixes.forEach(checkPrefix);
    await promised((done) => core.follow(mode, prefixes, done));
    // The user may have gained the permission since the connection began.
    if (prefixes.some((prefix) => core.meta.denied.includes(prefix))) core.command('reconnect');
  }

  /** Listeners run outside the core's step, so that they may call the device, and may throw. */
  #announceSoon(): void {
    if (this.#isAnnouncing || this.#listeners.size === 0) return;
    this.#isAnnouncing = true;
    queueMicrotask(() => {
      this.#isAnnouncing = false;
      const now = [this.status, this.core.problems.version];
      if (now.every((part, i) => part === this.#announced[i])) return;
      this.#announced = now;
      for (const listener of this.#listeners) queueMicrotask(listener);
    });
  }
}

import { checkKey } from '../../src/base/checks.js';
import { BaristaError } from '../../src/base/errors.js';
import { type Done, succeed } from '../../src/base/outcome.js';
import { quoted } from '../../src/base/printable.js';
import { isReservedKey } from '../../src/base/reserved-keys.js';
import { keyRangeOf } from '../../src/client/query/order.js';
import { DeviceCore } from '../../src/device/core/device-core.js';
import type { Shown, View } from '../../src/device/core/view.js';
import type { Dial } from '../../src/device/protocol/messages.js';
import { fromWire, fromWireError, isUnder, outermost, toWire } from '../../src/device/protocol/values.js';
import type { BatchPart } from '../../src/kv/core/messages/messages.js';
import { checkOperation, type KvOperation } from '../../src/kv/machine/kv.js';
import { checkParts } from '../../src/kv/machine/kv-batch.js';
import { describeMismatch, mayMismatch } from '../../src/kv/machine/type-mismatch.js';
import { describeNoEffect } from '../output/format.js';
import type { DevicePlatform, ReplicaHandle, World } from '../worlds/world.js';
import { memoryPort, randomOf } from './device-port.js';
import type { DeviceProblem, GetResult } from './results.js';

/** Milliseconds that a device syncs with one replica at most, and that it waits for a replica that is behind it. */
const SYNC_MS = 60_000;
const BEHIND_MS = 2_000;
/** The connections that one sync may open. A replica ends them when it takes a new incarnation. */
const CONNECTIONS_MAX = 4;

/**
 * A device of a script: the real core, on a storage in memory. It is connected only during `sync`, so no result depends
 * on timing. Its user has the device's name, and may read and write all keys.
 */
export class ScriptedDevice {
  readonly #id: string;
  readonly #world: World;
  readonly #platform: DevicePlatform;
  readonly #core: DeviceCore;
  /** Connects to the replica of the sync in progress. */
  #dial: Dial | null = null;
  #reported = 0;

  constructor(id: string, world: World, platform: DevicePlatform) {
    this.#id = id;
    this.#world = world;
    this.#platform = platform;
    this.#core = new DeviceCore({
      ...platform,
      user: id,
      servers: ['the replica'],
      token: (done) => done(succeed(undefined)),
      storage: memoryPort(),
      dial: (server, events) => (this.#dial as Dial)(server, events),
      random: randomOf(id),
    });
  }

  /** The writes that no replica has confirmed, as far as the device knows. */
  get pendingCount(): number {
    return this.#core.pending.count;
  }

  get #problems(): readonly DeviceProblem[] {
    return this.#core.problems.all().map(({ kind, code, parts }) => ({
      kind,
      code,
      parts: parts.map(([key, operation]) => ({ key, operation: fromWire(operation) })),
    }));
  }

  /** The refused writes that the script has not printed. */
  get unreported(): readonly DeviceProblem[] {
    return this.#problems.filter(({ kind }) => kind === 'refused').slice(this.#reported);
  }

  reportProblems(): readonly DeviceProblem[] {
    this.#reported += this.unreported.length;
    return this.#problems;
  }

  follow(prefixes: readonly string[]): Promise<void> {
    return this.#world.answer((done) => this.#core.follow('add', prefixes, done));
  }

  unfollow(prefix: string): Promise<void> {
    if (!this.#core.meta.follow.includes(prefix)) {
      const advice = `Name one of its prefixes: ${this.#core.meta.follow.map((it) => quoted(it)).join(' ') || 'it has none'}`;
      throw new BaristaError('ERR_OPTION', `device ${this.#id} does not follow ${quoted(prefix)}`, { advice });
    }
    return this.#world.answer((done) => this.#core.follow('remove', [prefix], done));
  }

  /** Stores a write or batch in the outbox. Resolves with a remark on each part that cannot apply to the value shown. */
  async write(parts: readonly BatchPart<KvOperation>[]): Promise<readonly string[]> {
    const [only] = parts;
    const wrong =
      parts.length === 1 && only ? (checkKey(only.key) ?? checkOperation(only.operation)) : checkParts(parts);
    if (wrong !== null) throw wrong;
    if (parts.some(({ key }) => isReservedKey(key))) throw new BaristaError('ERR_INVALID_KEY', 'the key is reserved');
    const remarks: string[] = [];
    for (const { key, operation } of parts) {
      const shown = mayMismatch(operation) ? await this.get(key) : null;
      if (shown === null || shown.kind === 'ERR_NOT_LOADED') continue;
      const why = describeMismatch(operation, shown.kind === 'found' ? shown.value : undefined);
      if (why !== null) remarks.push(describeNoEffect(key, why));
    }
    const operations = parts.map(({ key, operation }) => [key, toWire(operation)] as const);
    // Devices tell time in milliseconds, and the order of the script must decide which put is later.
    await this.#world.sleep(2);
    await this.#world.answer<number>((done) => this.#core.write(operations, done));
    await this.#world.sleep(2);
    return remarks;
  }

  async get(key: string): Promise<GetResult> {
    const wrong = checkKey(key);
    if (wrong !== null) throw wrong;
    try {
      const [found] = await this.#read((view) => view.getMany([key]));
      return found === undefined ? { kind: 'ERR_KEY' } : { kind: 'found', value: found.value };
    } catch (thrown) {
      if (thrown instanceof BaristaError && thrown.code === 'ERR_NOT_LOADED') return { kind: 'ERR_NOT_LOADED' };
      throw thrown;
    }
  }

  /** All keys that the device has loaded, in order. */
  store(): Promise<readonly Shown[]> {
    const { loaded, follow } = this.#core.meta;
    const prefixes = outermost([...loaded, ...follow].filter((it) => isUnder(loaded, it) && isUnder(follow, it)));
    return this.#read((view) => prefixes.flatMap((prefix) => view.scan(prefix, keyRangeOf(prefix, {}))));
  }

  /** Sends the pending writes to a replica, and loads its state. Resolves with the reason if that fails, else null. */
  sync(replica: ReplicaHandle): Promise<BaristaError | null> {
    const [core, { timers }] = [this.#core, this.#platform];
    return this.#world.answer((done: Done<BaristaError | null>) => {
      let [connections, isBehind, isOver] = [0, false, false];
      const end = (error: BaristaError | null): void => {
        if (isOver) return;
        isOver = true;
        for (const cancel of cancels) cancel();
        timers.soon(() => {
          core.lead(false);
          done(succeed(error));
        });
      };
      const giveUp = (): void =>
        end(fromWireError(core.linkState.error ?? { code: 'ERR_TIMEOUT', message: 'the replica did not reply' }));
      const check = (): void => {
        const { link, caughtUp } = core.linkState;
        if (caughtUp && core.pending.count === 0) end(null);
        else if (link === 'offline' && connections >= CONNECTIONS_MAX) giveUp();
        else if (link === 'behind' && !isBehind) {
          isBehind = true;
          cancels.push(timers.after(BEHIND_MS, () => core.linkState.link === 'behind' && giveUp()));
        }
      };
      const cancels = [timers.after(SYNC_MS, giveUp), core.subscribe(check)];
      this.#dial = (_, events) => {
        connections += 1;
        return replica.dialDevice(this.#id, events);
      };
      core.lead(true);
    });
  }

  close(): void {
    this.#core.close();
  }

  #read<T>(read: (view: View) => T): Promise<T> {
    return this.#world.answer<T>((done) => this.#core.read(read, done));
  }
}

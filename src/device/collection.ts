import { bytesOf } from '../base/byte-codec.js';
import { BaristaError, toBaristaError } from '../base/errors.js';
import { ReadTimes } from '../base/read-times.js';
import { keyRangeOf } from '../client/query/order.js';
import { QueryableCollection } from '../client/query/queryable.js';
import { checkOptions, type OptionNames } from '../client/session/call-options.js';
import type { BatchPart } from '../client/session/calls.js';
import { decodeValue, utf8 } from '../client/session/codecs.js';
import type { CollectionParts, CounterParts, FieldsOf, SaveOptions, SetParts } from '../client/session/collection.js';
import { checkPrefix, fullKey } from '../client/session/key-checks.js';
import { kindName } from '../client/session/kind-name.js';
import { decodeOperation, encodePart, withValidator } from '../client/session/operations.js';
import { checkPatched } from '../client/session/patch-check.js';
import type { ValueCodec } from '../client/session/value-codec.js';
import type {
  DeviceCollection,
  DeviceConflict,
  DeviceCounters,
  DeviceEntry,
  DeviceGetOptions,
  DeviceMergeOptions,
  DeviceReadOptions,
  DeviceScan,
  DeviceScanOptions,
  DeviceSets,
  DeviceWrite,
} from './api.js';
import { ask, checkOf, readView, WAIT_OPTIONS, writeParts, writeWire } from './calls.js';
import type { DeviceCore } from './core/device-core.js';
import { contextsIn } from './core/patch-context.js';
import type { Shown } from './core/view.js';
import type { DraftOutcome } from './draft-outcome.js';
import { dismissConflict, settling } from './problems.js';
import { fromWire } from './protocol/values.js';
import { queriesOf } from './query-source.js';
import { repeating, restoring } from './repeating.js';

const GET_OPTIONS: OptionNames<DeviceGetOptions> = { partial: true, ...WAIT_OPTIONS };
const READ_OPTIONS: OptionNames<DeviceReadOptions> = { onInvalid: true, ...GET_OPTIONS };
const SCAN_OPTIONS: OptionNames<DeviceScanOptions> = {
  prefix: true,
  from: true,
  before: true,
  reverse: true,
  limit: true,
  ...READ_OPTIONS,
};

export class Collection<V, Parts extends CollectionParts<V> = CollectionParts<V>, Absent = undefined>
  extends QueryableCollection<V, Absent>
  implements DeviceCollection<V, Absent>
{
  readonly part: Parts;
  readonly #core: DeviceCore;
  readonly #codec: ValueCodec<V>;
  readonly #reads: ReadTimes;

  constructor(core: DeviceCore, prefix: string, codec: ValueCodec<V>, part: Parts) {
    const reads = ReadTimes.of(queriesOf(core));
    super(queriesOf(core), prefix, codec, reads);
    this.#core = core;
    this.#codec = codec;
    this.#reads = reads;
    this.part = part;
  }

  async get(key: string, options: DeviceGetOptions = {}): Promise<V | undefined> {
    checkOptions(options, GET_OPTIONS, 'get');
    const full = fullKey(this.prefix, key);
    const [shown] = await readView(this.#core, options, (view) => view.getMany([full], options.partial));
    return shown && this.#valueOf(shown);
  }

  async getMany(keys: readonly string[], options: DeviceReadOptions = {}): Promise<ReadonlyMap<string, V>> {
    checkOptions(options, READ_OPTIONS, 'getMany');
    if (!Array.isArray(keys)) throw new BaristaError('ERR_OPTION', `getMany takes an array, not ${kindName(keys)}`);
    const full = keys.map((key: string) => fullKey(this.prefix, key));
    const shown = await readView(this.#core, options, (view) => view.getMany(full, options.partial));
    return new Map(this.#entries(shown, options).map(({ key, value }) => [key, value]));
  }

  scan(options: DeviceScanOptions = {}): DeviceScan<V> {
    checkOptions(options, SCAN_OPTIONS, 'scan');
    const { prefix = '', reverse, limit = Number.POSITIVE_INFINITY } = options;
    const within = this.prefix + prefix;
    const range = keyRangeOf(this.prefix, options);
    if (!(limit >= 0)) throw new BaristaError('ERR_OPTION', `limit must be a number from 0, not ${limit}`);
    const toArray = async (): Promise<DeviceEntry<V>[]> =>
      this.#entries(
        await readView(this.#core, options, (view) => view.scan(within, range, reverse, limit, options.partial)),
        options,
      );
    return {
      toArray,
      async *[Symbol.asyncIterator]() {
        yield* await toArray();
      },
    };
  }

  put(key: string, value: V, options?: { readonly ttlMs?: number }): Promise<DeviceWrite> {
    return this.write(() => this.part.put(key, value, options));
  }

  putIfAbsent(key: string, value: V, options?: { readonly ttlMs?: number }): Promise<DeviceWrite> {
    return this.write(() => this.part.putIfAbsent(key, value, options));
  }

  delete(key: string): Promise<DeviceWrite> {
    return this.write(() => this.part.delete(key));
  }

  merge(
    key: string,
    value: V | FieldsOf<V>,
    procedure?: string | DeviceMergeOptions<V>,
    options?: DeviceMergeOptions<V>,
  ): Promise<DeviceWrite> {
    return this.write(() => this.part.merge(key, value, procedure as string | undefined, options));
  }

  async save(key: string, opened: V | undefined, edited: V, options?: SaveOptions<V>): Promise<DeviceWrite | null> {
    const { patch } = this.part.save(key, opened, edited, options);
    return patch === null ? null : this.write(() => patch);
  }

  /** For `useField`: puts a text or number, or patches it into one `field` of a value, as a draft (drafts.ts). */
  async writeDraft(key: string, value: V, field?: string, create = false): Promise<DraftOutcome> {
    const patch = { [field ?? '']: value } as FieldsOf<V>;
    const part =
      field === undefined
        ? this.part.put(key, value)
        : this.part.merge(key, patch, undefined, create ? {} : { create });
    // A draft that creates its record can only be replaced by another that does.
    const draft = `${field}/${create && field !== undefined ? '+' : ''}`;
    return (await writeParts(this.#core, [encodePart(utf8, part)], { draft })).outcome();
  }

  async conflicts(
    options: DeviceReadOptions & { readonly prefix?: string } = {},
  ): Promise<readonly DeviceConflict<V>[]> {
    checkOptions(options, { prefix: true, ...READ_OPTIONS }, 'conflicts');
    const { prefix = '' } = options;
    checkPrefix(prefix);
    const core = this.#core;
    const { conflicts } = await ask(core, { kind: 'conflicts', prefix: this.prefix + prefix }, options);
    return this.#decoded(conflicts, options, ({ key, stamp, operation, rule, lostBy, wonBy, wonAt, fields }) => {
      const dismiss = (): Promise<DeviceWrite> => dismissConflict(core, key, stamp, { fields });
      const restore = async (): Promise<DeviceWrite> => {
        if (rule === 'late') throw new BaristaError('ERR_OPTION', 'the write arrived late, and is in effect already');
        const own = contextsIn(core.outbox)(key, restoring(operation));
        const { operation: again, sawUpTo, fragment } = await repeating(core, key, own, { fields, wonAt });
        const part = { key, operation: withValidator(this.#codec, fromWire(again)) };
        const isPartial = fragment !== undefined;
        // A schema can say which member the object would lack.
        if (isPartial) checkPatched(this.#codec, part, bytesOf(fragment), () => undefined);
        const settles = isPartial ? undefined : settling(`${stamp} ${key}`, fields);
        const write = await writeWire(core, [[key, again]], { settles, sawUpTo }, checkOf([part]));
        if (!isPartial) await dismiss();
        return write;
      };
      const decoded = decodeOperation(this.#codec, key, fromWire(operation));
      return {
        key: key.slice(this.prefix.length),
        operation: decoded,
        rule,
        lostBy,
        wonBy,
        ...(fields && { fields }),
        restore,
        dismiss,
      };
    });
  }

  protected async write(build: () => BatchPart<never>): Promise<DeviceWrite> {
    return writeParts(this.#core, [encodePart(utf8, build())]);
  }

  #entries(shown: readonly Shown[], options: DeviceReadOptions): DeviceEntry<V>[] {
    return this.#decoded(shown, options, (it) => {
      return { key: it.key.slice(this.prefix.length), value: this.#valueOf(it), pending: it.isPending };
    });
  }

  #valueOf({ key, value, changedAt }: Shown): V {
    return this.#reads.note(decodeValue(this.#codec, key, value), value, { key, changedAt });
  }

  /** Skips the items that the codec cannot read, and reports them. */
  #decoded<T extends { readonly key: string }, R>(
    items: readonly T[],
    { onInvalid = 'warn' }: DeviceReadOptions,
    decode: (item: T) => R,
  ): R[] {
    const all: R[] = [];
    for (const item of items) {
      try {
        all.push(decode(item));
      } catch (thrown) {
        const error = toBaristaError(thrown);
        if (onInvalid === 'warn') console.warn(error.message);
        else if (typeof onInvalid === 'function') onInvalid({ key: item.key.slice(this.prefix.length), error });
        else throw error;
      }
    }
    return all;
  }
}

export class Counters extends Collection<number, CounterParts, number> implements DeviceCounters {
  protected override readonly absent = 0;

  override async get(key: string, options?: DeviceGetOptions): Promise<number> {
    return (await super.get(key, options)) ?? 0;
  }

  increment(key: string, by?: number): Promise<DeviceWrite> {
    return this.write(() => this.part.increment(key, by));
  }
}

export class Sets extends Collection<readonly string[], SetParts, readonly string[]> implements DeviceSets {
  protected override readonly absent = [];

  override async get(key: string, options?: DeviceGetOptions): Promise<readonly string[]> {
    return (await super.get(key, options)) ?? [];
  }

  addToSet(key: string, member: string): Promise<DeviceWrite> {
    return this.write(() => this.part.addToSet(key, member));
  }

  removeFromSet(key: string, member: string): Promise<DeviceWrite> {
    return this.write(() => this.part.removeFromSet(key, member));
  }
}

import { WRITER_DIGITS } from '../../base/device-id.js';
import { BaristaError } from '../../base/errors.js';
import { type Done, succeed } from '../../base/outcome.js';
import type { Random } from '../../base/random.js';
import { runTask, type Task, TaskQueue, until } from '../../base/task.js';
import { SEEN_MAX, WRITE_LENGTH_MAX } from '../protocol/limits.js';
import type { Part } from '../protocol/messages.js';
import { fromWire, toWire } from '../protocol/values.js';
import { FORMAT, randomHex } from './meta.js';
import type { OutboxRecord, UnstoredWrite } from './outbox.js';
import { described, editsOf } from './part-edits.js';
import type { Store } from './store.js';
import type { View } from './view.js';

/** The most pending writes, and their total length as JSON. Further writes are rejected. */
const PENDING_MAX = 100_000;
const PENDING_LENGTH_MAX = 128 * 1024 * 1024;

/** Turns the writes of one opened device into records, and appends them to the outbox in order. */
export class Appender {
  /** The number of writes that have begun, and are not stored yet. */
  count = 0;
  readonly #store: Store;
  readonly #random: Random;
  readonly #view: () => View;
  readonly #queue = new TaskQueue();
  /** The number and total length of the records that the storage is appending. */
  readonly #inFlight = { count: 0, length: 0 };
  #hasWriter = false;

  constructor(store: Store, random: Random, view: () => View) {
    this.#view = view;
    this.#store = store;
    this.#random = random;
  }

  /**
   * Stores a write that the view shows, and returns its number. `offset` corrects the device's clock. `check` runs
   * within a read, after those of the earlier writes, and throws to refuse the write.
   */
  append(write: UnstoredWrite, offset: number, check: () => void, done: Done<number>): void {
    this.count += 1;
    const finish: Done<number> = (outcome) => {
      this.count -= 1;
      if (!outcome.ok) this.#store.withdraw(write);
      done(outcome);
    };
    this.#queue.add(this.#start(write, offset, check, finish), (outcome) => outcome.ok || finish(outcome));
  }

  /** Calls `done` once the writes so far have been passed to the storage. */
  afterWrites(done: Done<void>): void {
    this.#queue.add(
      until<void>((next) => next(succeed(undefined))),
      done,
    );
  }

  /** Starts the append. The next write need not wait for its end. */
  *#start(write: UnstoredWrite, offset: number, check: () => void, done: Done<number>): Task<void> {
    const store = this.#store;
    const inFlight = this.#inFlight;
    yield* store.read(check);
    if (store.meta.format !== FORMAT) yield* store.update(() => ({ meta: {} }));
    const writer = this.#hasWriter ? undefined : randomHex(this.#random, WRITER_DIGITS);
    const record = { ...(yield* store.read(() => this.#recordOf(write, offset))), writer };
    // The digests and forms are optional, and must not make a write too long.
    let text = JSON.stringify(record);
    if (text.length > WRITE_LENGTH_MAX) {
      const parts = record.parts.map(([key, it, saw]): Part => [key, toWire(fromWire(it)), saw]);
      text = JSON.stringify(Object.assign(record, { parts, had: undefined, edits: editsOf(parts, []) }));
    }
    if (text.length > WRITE_LENGTH_MAX) {
      throw new BaristaError('ERR_BATCH', `the write takes ${text.length} characters as JSON`, { advice: 'Split it.' });
    }
    const { pendingCount, pendingLength } = store.outbox;
    if (pendingCount + inFlight.count >= PENDING_MAX || pendingLength + inFlight.length >= PENDING_LENGTH_MAX) {
      const advice = 'Connect to a server, which empties it.';
      throw new BaristaError('ERR_OVERLOADED', 'the outbox is full', { advice });
    }
    if (writer !== undefined) {
      // Only this record names the new writer, so the next write waits for it. If it went ahead and this append failed, it
      // would continue the former writer, which a copy of the storage may be using too.
      const number = yield* store.append(record, text);
      this.#hasWriter = true;
      return done(succeed(number));
    }
    inFlight.count += 1;
    inFlight.length += text.length;
    runTask(store.append(record, text), (outcome) => {
      inFlight.count -= 1;
      inFlight.length -= text.length;
      done(outcome);
    });
  }

  #recordOf({ tag, at, parts: shown, notes }: UnstoredWrite, offset: number): OutboxRecord {
    const { sawUpTo = Number.POSITIVE_INFINITY, opened, ...stored } = notes;
    const { pages, meta } = this.#store;
    if (shown.length > 1) pages.need(shown.map(([key]) => key));
    // A write that disowns the device's state must not be compared with it.
    const compared = (notes.sawUpTo ? [] : shown).map(([key, part], at) =>
      described(this.#store, this.#view(), key, part, opened?.[at]),
    );
    const parts = shown.map(([key, { operation }], at): Part => {
      // A form that overwrites a change has not seen the last one at least. A server finds the others.
      const saw = (pages.get(key)?.[2] ?? 0) - (compared[at]?.edit?.isStale ? 1 : 0);
      return [key, compared[at]?.operation ?? operation, Math.min(saw, sawUpTo)];
    });
    const seen = [...(meta.cursor?.seen ?? [])].sort((a, b) => b[1] - a[1]).slice(0, SEEN_MAX);
    // A server of an earlier release takes a patch after `saw` for seen if the vector covers it. A batch has only one vector.
    const seenUpTo =
      parts.length === 1 && compared[0]?.edit?.isStale ? (parts[0] as Part)[2] : Number.POSITIVE_INFINITY;
    const overwrites = parts.some(([, { kind }, saw]) => saw > 0 && ['put', 'delete', 'merge'].includes(kind));
    // A time before the last contact shows that the clock was reset, so the time is estimated when the write is sent.
    // So it is while the server's time is disputed, since the offset is then more likely to change than the clock.
    const made = meta.contact > 0 && !meta.disputed && at + offset >= meta.contact - 1_000 ? at + offset : 0;
    const had = compared.some((it) => it.had.length > 0) ? compared.map((it) => it.had) : undefined;
    const edits = editsOf(parts, compared);
    return {
      tag,
      made,
      at,
      after: seen[0]?.[1] ?? 0,
      seen: overwrites ? seen.map(([origin, time]) => [origin, Math.min(time, seenUpTo)]) : undefined,
      parts,
      had,
      edits,
      ...stored,
    };
  }
}

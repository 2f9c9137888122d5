import type { Random } from '../../../src/base/random.js';
import { decodeWatchCursor, encodeWatchCursor } from '../../../src/client/session/watch-cursor.js';
import {
  type Change,
  cursorBehind,
  isWithinFirstBatch,
  START,
  type WatchCursor,
  type WatchReply,
} from '../../../src/kv/core/messages/watch.js';
import { type AcceptStamp, stampOrder } from '../../../src/kv/core/model/write.js';
import { kvMachine } from '../../../src/kv/machine/kv.js';
import { nameOf } from './membership-judge.js';
import type { Node } from './membership-node.js';

const order = stampOrder('higher');
/** Of one watch, at the end. */
const STEPS_MAX = 10_000;

/** What one watch has received, as a program would collect it. */
class Watcher {
  readonly #random: Random;
  readonly #prefix: string;
  readonly #isAcross: boolean;
  #cursor: WatchCursor = START;
  /** The value of each key according to the delivered changes; absent keys are omitted. */
  #values = new Map<string, { readonly text: string; readonly expires: number }>();
  /** By key, the stamps that were delivered, or that were there when it began. */
  #told = new Map<string, Map<string, AcceptStamp>>();
  changes = 0;
  reordered = 0;
  /** The changes that it received from compacted data, after it had resumed. */
  compacted = 0;

  constructor(random: Random, prefix: string, isAcross: boolean) {
    this.#random = random;
    this.#prefix = prefix;
    this.#isAcross = isAcross;
  }

  /** Asks a replica for the next changes, and takes some or all of them. Returns what is wrong; null if nothing is. */
  ask(node: Node, now: number): { readonly wrong: string | null; readonly isAtEnd: boolean; readonly lacks?: true } {
    const changesMax = 1 + this.#random.below(5);
    const from = { kind: 'cursor', cursor: this.#travelled() } as const;
    const request = { prefix: this.#prefix, from, needs: null, changesMax, budgetMs: 0, name: null };
    const reply = node.replica.reader.watch(request, now);
    if (reply.kind === 'missing') return { wrong: null, isAtEnd: false };
    // It continues once the replica has the procedure.
    if (reply.kind === 'refused' && reply.code === 'ERR_PROCEDURE') return { wrong: null, isAtEnd: false, lacks: true };
    if (reply.kind === 'refused') {
      // No tombstone is dropped in these histories, so compaction alone ends only a watch of merges that read other keys,
      // or one within the first batch of a logical clock.
      const isLost = !node.replica.seen().dominates(this.#cursor.target);
      const isFirst = node.replica.terms.clock === 'logical' && isWithinFirstBatch(this.#cursor);
      this.#restart();
      const isRight = reply.code === 'ERR_FOLDED' && (isLost || isFirst || this.#isAcross);
      return { wrong: isRight ? null : reply.message, isAtEnd: false };
    }
    const wrong = this.#compareWithLog(node, reply, now) ?? this.#take(node, reply);
    return { wrong, isAtEnd: reply.changes.length === 0 && !reply.more };
  }

  /** From now on, with all existing writes counted as delivered. */
  beginNow(node: Node, now: number): void {
    this.#restart();
    if (node.replica.status.isBehind || node.replica.status.lacks.length > 0) return;
    const reply = node.replica.reader.watch(
      { prefix: this.#prefix, from: { kind: 'now' }, needs: null, changesMax: 1, budgetMs: 0, name: null },
      now,
    );
    if (reply.kind !== 'changes') throw new Error(reply.kind);
    for (let steps = 0; ; steps++) {
      if (steps > STEPS_MAX) throw new Error('a watch from the start does not end');
      const { wrong, isAtEnd, lacks } = this.ask(node, now);
      if (wrong !== null) throw new Error(wrong);
      // After a restart, the status names a missing procedure only once a read or compaction has met it.
      if (lacks) return this.#restart();
      if (isAtEnd) break;
    }
    this.#cursor = reply.cursor;
  }

  /** What is wrong with all the delivered changes, once none remain. */
  judge(node: Node, now: number): string | null {
    const there = [...node.replica.reader.entries(null, now)].filter(({ key }) => key.startsWith(this.#prefix));
    const expected = there.map(({ key, value }) => `${key}=${value.join()}`).sort();
    const asOf = node.replica.reading(now);
    const left = [...this.#values].filter(([, { expires }]) => expires > asOf);
    const told = left.map(([key, { text }]) => `${key}=${text}`).sort();
    if (told.join(' ') === expected.join(' ')) return null;
    return `who watched "${this.#prefix}" has ${told.join(' ')}, where ${node.id} has ${expected.join(' ')}`;
  }

  /** A watch of all keys reads the whole log, so it shows what a search of the prefix must find, and in which order. */
  #compareWithLog(node: Node, reply: Extract<WatchReply<Uint8Array>, { kind: 'changes' }>, now: number): string | null {
    if (this.#cursor.store !== null || reply.cursor.store !== null) return null;
    if (reply.more && reply.changes.length === 0) return null;
    const from = { kind: 'cursor', cursor: this.#cursor } as const;
    const request = { prefix: '', from, needs: null, changesMax: 4_096, budgetMs: 0, name: null };
    const all = node.replica.reader.watch(request, now);
    if (all.kind !== 'changes' || all.more) return null;
    const names = (changes: readonly Change<Uint8Array>[]): string =>
      changes
        .filter(({ key, stamp }) => key.startsWith(this.#prefix) && !this.#cursor.told.includes(stamp))
        .map(({ key, stamp }) => `${nameOf(stamp)} ${key}`)
        .join();
    const expected = names(all.changes.filter(({ stamp }) => reply.cursor.told.includes(stamp)));
    if (names(reply.changes) === expected) return null;
    return `the watch of "${this.#prefix}" got ${names(reply.changes)}, where the log has ${expected}`;
  }

  /** As a string, through another process. */
  #travelled(): WatchCursor {
    const scope = { cluster: 'test', prefix: this.#prefix };
    return decodeWatchCursor(encodeWatchCursor(this.#cursor, scope), scope);
  }

  #restart(): void {
    this.#cursor = START;
    this.#values = new Map();
    this.#told = new Map();
  }

  #take(node: Node, reply: Extract<WatchReply<Uint8Array>, { kind: 'changes' }>): string | null {
    // The program may exit after any of them, and resume from there.
    const taken = this.#random.below(4) === 0 ? this.#random.below(reply.changes.length + 1) : reply.changes.length;
    const before = new Map([...this.#told].map(([key, stamps]) => [key, new Map(stamps)]));
    let position = this.#cursor;
    for (const [i, change] of reply.changes.slice(0, taken).entries()) {
      const isCompacted = reply.cursor.store !== null && this.#cursor.told.highestTime() > 0;
      if (isCompacted) this.compacted += 1;
      const wrong = this.#check(node, change, [...(before.get(change.key)?.values() ?? [])], isCompacted);
      if (wrong !== null) return wrong;
      position = cursorBehind(position, reply.cursor, change, reply.changes[i + 1]);
    }
    this.#cursor = taken === reply.changes.length ? reply.cursor : position;
    this.#forgetPart(reply, taken);
    return null;
  }

  /** A watch that stopped inside a batch receives it again from its first part. */
  #forgetPart({ changes, cursor }: Extract<WatchReply<Uint8Array>, { kind: 'changes' }>, taken: number): void {
    const next = changes[taken];
    if (next === undefined || cursor.store !== null) return;
    for (const { key, stamp } of changes.slice(0, taken)) {
      if (order(stamp, next.stamp) === 0) this.#told.get(key)?.delete(nameOf(stamp));
    }
  }

  #check(node: Node, change: Change<Uint8Array>, before: readonly AcceptStamp[], isCompacted: boolean): string | null {
    const { key, stamp, value, standing, stands, reordered } = change;
    const what = `${nameOf(stamp)} of ${key}`;
    if (!key.startsWith(this.#prefix)) return `${what} was told to who watches "${this.#prefix}"`;
    const told = this.#told.get(key) ?? new Map<string, AcceptStamp>();
    // When a late write changes what other writes read, those are delivered again. So is a base that absorbed one.
    const isRerun = this.#cursor.told.includes(stamp) && (this.#isAcross || isCompacted) && reordered;
    if (told.has(nameOf(stamp)) && !isRerun) return `${what} was told twice`;
    told.set(nameOf(stamp), stamp);
    this.#told.set(key, told);
    const history = node.storage.history(key);
    const write = history.find((held) => order(held, stamp) === 0);
    if (order(standing, stamp) < 0) return `${what} was told as standing behind what it overwrites`;
    // Of operations that read what is there several may count.
    const areBlind = history.every(({ operation }) => kvMachine.isBlind(operation));
    if (areBlind && stands !== (order(standing, stamp) === 0)) {
      return `${what} stands: ${stands}, behind ${nameOf(standing)}`;
    }
    const overtaken = before.filter((other) => order(other, stamp) > 0);
    // A watch from the start passes a tombstone without an event.
    const base = node.replica.exchange.baseOf(key);
    const isLate = base !== null && order(stamp, base) < 0;
    // An overwritten write or a retry may have had no event, but counts once the cursor has passed it.
    const precedesPassed = history.some((other) => order(other, stamp) > 0 && this.#cursor.told.includes(other));
    const hasReason = isRerun || isLate || overtaken.length > 0 || precedesPassed || write?.resubmitted === true;
    if (reordered && !hasReason) return `${what} was not reordered`;
    const held = history.map(nameOf);
    const precedesHeld = precedesPassed || overtaken.some((other) => held.includes(nameOf(other)));
    if (!reordered && write !== undefined && precedesHeld) {
      return `${what} was told as if it had come in order`;
    }
    if (value === null) this.#values.delete(key);
    else this.#values.set(key, { text: value.join(), expires: change.expires ?? Number.POSITIVE_INFINITY });
    this.changes += 1;
    if (reordered) this.reordered += 1;
    return null;
  }
}

/** The watchers of a history, which move between its replicas. */
export class Watchers {
  readonly #random: Random;
  readonly #watchers: readonly Watcher[];
  readonly #away = new Set<Watcher>();

  /** `isAcross`: true if merges read other keys. */
  constructor(random: Random, prefixes: readonly string[], isAcross: boolean) {
    this.#random = random;
    this.#watchers = prefixes.map((prefix) => new Watcher(random, prefix, isAcross));
  }

  /** A count over all watches, to check that the run was not vacuous. */
  tally(of: 'changes' | 'reordered' | 'compacted'): number {
    return this.#watchers.reduce((all, it) => all + it[of], 0);
  }

  /** One of them may ask one of the replicas that can answer: what it shows is durable. */
  step(nodes: readonly Node[], now: number): string | null {
    const node = this.#pick(nodes);
    if (node.storage.dirty || this.#random.below(3) === 0) return null;
    const watcher = this.#pick(this.#watchers);
    // A watch that is away for long finds its changes compacted.
    if (this.#random.below(40) === 0 && !this.#away.delete(watcher)) this.#away.add(watcher);
    if (this.#away.has(watcher)) return null;
    if (this.#random.below(60) === 0) watcher.beginNow(node, now);
    return watcher.ask(node, now).wrong;
  }

  /** Once the cluster is quiet, each watch gets the rest from any replica, and must then match the store. */
  finish(nodes: readonly Node[], now: number): string | null {
    for (const watcher of this.#watchers) {
      for (let steps = 0; ; steps++) {
        if (steps > STEPS_MAX) return 'a watch does not end';
        const { wrong, isAtEnd } = watcher.ask(this.#pick(nodes), now);
        if (wrong !== null) return wrong;
        if (isAtEnd) break;
      }
      const wrong = watcher.judge(this.#pick(nodes), now);
      if (wrong !== null) return wrong;
    }
    return null;
  }

  #pick<T>(from: readonly T[]): T {
    return from[this.#random.below(from.length)] as T;
  }
}

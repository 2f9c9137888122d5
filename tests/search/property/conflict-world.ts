import { expect } from 'vitest';
import { deviceClientOf, MARK_KEYS, TAGS } from '../../../src/base/device-id.js';
import { findLosers } from '../../../src/kv/core/conflicts/losers.js';
import { yieldsTo } from '../../../src/kv/core/keys/effects.js';
import { cursorBehindLoser } from '../../../src/kv/core/messages/conflict.js';
import { VersionVector } from '../../../src/kv/core/model/version-vector.js';
import { nameOperation, nameStamp, nameWrite, stampOrder } from '../../../src/kv/core/model/write.js';
import { kvMachine } from '../../../src/kv/machine/kv.js';
import { dismissal, dismissed } from '../../../src/kv/machine/kv-conflicts.js';
import {
  conflictsOf,
  copyOf,
  exchange,
  fold,
  homeOf,
  introduce,
  LIMITS,
  NOTHING_HEARD,
  openOver,
  pull,
  tryPull,
} from '../../kv/core/replicas.js';

/*
 * Three replicas that write, sync, compact and restart, with devices, and with readers that list conflicts at any replica.
 * After each step, the checks below judge the lists.
 */

const RETRY_WINDOW_MS = 1_000;
const order = stampOrder('higher');
const nameOf = ({ key, lost }) => nameWrite({ key, ...lost.stamp });

/** A reader of conflicts that resumes from its cursor at any replica that can serve it. */
class Poller {
  from = { kind: 'start' };
  readonly losers = new Set();
  /** The overwritten writes, with their winners, that were reported in the first page of a reply. */
  readonly #pairs = new Set();

  /** Takes at most `taken` conflicts of a reply. False if the replica cannot serve it, or has no more. */
  ask(replica, conflictsMax, taken, mayRepeat): boolean {
    const { from } = this;
    const reply = replica.reader.conflicts({ prefix: '', from, needs: null, conflictsMax });
    if (reply.kind !== 'conflicts') return false;
    const conflicts = reply.conflicts.slice(0, taken);
    for (const conflict of conflicts) {
      this.losers.add(nameOf(conflict));
      if (conflict.rule !== 'overwritten' || !replica.seen().includes(conflict.winner.stamp)) continue;
      const pair = `${nameOf(conflict)} ${nameStamp(conflict.winner.stamp)}`;
      const isRepeat = this.#pairs.has(pair) && !mayRepeat(conflict, from.cursor.told);
      expect(isRepeat, `${pair} is reported again`).toBe(false);
      if (from.cursor.after === null) this.#pairs.add(pair);
    }
    const last = conflicts.at(-1);
    if (conflicts.length === reply.conflicts.length) this.from = { kind: 'cursor', cursor: reply.cursor };
    else if (last !== undefined)
      this.from = { kind: 'cursor', cursor: cursorBehindLoser(from.cursor, reply.cursor, last.lost.stamp, last.key) };
    return reply.more || conflicts.length < reply.conflicts.length;
  }
}

export class World {
  #now = 1_800_000_000_000;
  readonly #terms;
  readonly #homes;
  readonly #pollers = [new Poller(), new Poller()];
  /** Every write as its replica accepted it, whatever was pruned or compacted since. */
  readonly #writes = new Map();
  /** By write, what its replica claimed, and the stamp of the value that it showed. */
  readonly #known = new Map();
  /** By write of a device, the state that the device had when it made it. */
  readonly #madeWith = new Map();
  /** The requests that may still be retried. */
  #requests = [];
  readonly #retried = new Set();
  readonly #lastStamps = new Map();
  /** The conflicts that a replica listed while both writes were stable. */
  readonly #final = new Map();
  readonly #devices = ['a', 'b'].map((digit) => ({
    client: deviceClientOf(digit.repeat(24), digit.repeat(12), digit),
    seen: new VersionVector(),
    times: new Map(),
    outbox: [],
    server: 0,
  }));
  #clientTime = 0;
  /** Covers the writes that a replica may have compacted. */
  #old = new VersionVector();
  #hasCompacted = false;
  /** By key, the accept time of the last old write that a device has overwritten. If compacted, those lose as one total. */
  readonly #totalledUpTo = new Map<string, number>();

  constructor(history: 'pruned' | 'whole') {
    this.#terms = { history, clock: 'hybrid', retryWindowMs: RETRY_WINDOW_MS };
    this.#homes = ['a', 'b', 'c'].map((id) => homeOf(id, this.#terms));
    introduce(this.#replicas);
    // A replica lists no conflicts during its first sync.
    for (const to of this.#replicas)
      for (const from of this.#replicas) if (to !== from) pull(to, from, LIMITS, this.#now);
  }

  get #replicas() {
    return this.#homes.map(({ replica }) => replica);
  }

  /** False for a write that a replica may list as part of a total, and for that total. */
  #isExact(key: string, { acceptTime }): boolean {
    return !this.#hasCompacted || acceptTime > (this.#totalledUpTo.get(key) ?? 0);
  }

  #noteTotal(key: string, writes): void {
    const times = writes.map(({ acceptTime }) => acceptTime);
    this.#totalledUpTo.set(key, Math.max(this.#totalledUpTo.get(key) ?? 0, ...times));
  }

  /** The conflicts at each replica. */
  lists(): { name: string; rule: string }[][] {
    return this.#replicas.map((it) => conflictsOf(it).map((one) => ({ name: nameOf(one), rule: one.rule })));
  }

  /**
   * True if compaction may have removed the conflict of this write (docs/reference/known-issues.md). It is a patch on a key
   * with a retry, and writers that had received it have set all its fields again.
   */
  mayHaveDropped(name: string): boolean {
    const patch = this.#writes.get(name);
    if (!this.#hasCompacted || patch === undefined || !this.#retried.has(patch.key)) return false;
    const fieldsOf = ({ operation }) =>
      kvMachine.isPatch(operation) ? Object.keys(JSON.parse(new TextDecoder().decode(operation.value))) : [];
    const hadPatch = (it) => it.key === patch.key && this.#known.get(nameWrite(it))?.claimed.includes(patch);
    const setAgain = [...this.#writes.values()].filter(hadPatch).flatMap(fieldsOf);
    return kvMachine.isPatch(patch.operation) && fieldsOf(patch).every((field) => setAgain.includes(field));
  }

  /** Makes a replica read its clock and store its state, which a change of the horizon does. */
  storeClocks(at): void {
    const { replica } = this.#homes[at];
    replica.read({ key: 'k', needs: null }, this.#now);
    replica.setHorizon(replica.status.horizon.ms + 1, this.#now);
  }

  step(step): void {
    const home = this.#homes[step.at];
    this[step.kind](step, home?.replica, home);
    for (const replica of step.kind === 'sync' ? this.#replicas : home === undefined ? [] : [home.replica])
      this.#check(replica);
  }

  /** Syncs all replicas, and checks that each reader receives every conflict. */
  end(): void {
    for (const [who] of this.#devices.entries()) this.step({ kind: 'push', who, at: this.#devices[who].server });
    this.step({ kind: 'sync' });
    const [, replica] = this.#replicas;
    for (const poller of this.#pollers) {
      while (poller.ask(replica, 2, 2, (conflict, told) => this.#mayRepeat(conflict, told)));
      for (const conflict of conflictsOf(replica).filter(({ key, lost }) => this.#isExact(key, lost.stamp)))
        expect(poller.losers, 'what was reported').toContain(nameOf(conflict));
    }
    for (const at of [0, 1, 2]) this.step({ kind: 'compact', at });
  }

  write({ client, key, operation, isBatch }, replica): void {
    const sender = { client, clientTime: ++this.#clientTime, after: this.#lastStamps.get(client) ?? 0, needs: null };
    const request = isBatch
      ? { ...sender, parts: ['k', 'l'].map((key) => ({ key, operation })) }
      : { ...sender, key, operation };
    this.#requests.push(request);
    this.#accept(replica, request);
  }

  retry({ back }, replica): void {
    const request = this.#requests.at(-1 - back);
    if (request === undefined) return;
    for (const { key } of request.parts ?? [request]) this.#retried.add(key);
    this.#accept(replica, request);
  }

  dismiss({ back }, replica): void {
    const conflict = conflictsOf(replica).at(-1 - back);
    const operation = conflict && dismissal(nameStamp(conflict.lost.stamp));
    if (conflict) this.write({ client: 'dan', key: conflict.key, operation, isBatch: false }, replica);
  }

  pull({ from, isCut }, replica): void {
    const peer = this.#replicas[from];
    if (peer === replica) return;
    if (!isCut) return void tryPull(replica, peer, this.#now);
    const request = replica.nextPull(peer.id, { ...LIMITS, writesMax: 2 });
    replica.integrate(peer.id, request, peer.serve(request, this.#now), this.#now);
    replica.interrupted(peer.id);
  }

  tick(): void {
    this.#now += 1;
  }

  /** Makes all writes stable, and old enough to be compacted. */
  sync(): void {
    exchange(this.#replicas, this.#now, 1);
    this.#now += 3 * RETRY_WINDOW_MS;
    this.#requests = [];
    this.#old = this.#replicas[0].seen();
    exchange(this.#replicas, this.#now, 3);
    for (const key of ['k', 'l']) {
      const [first, ...others] = this.#replicas.map((it) => it.read({ key, needs: null }, this.#now).value);
      for (const value of others) expect(value, `the value of ${key} at each replica`).toEqual(first);
    }
  }

  compact(_, replica): void {
    fold(replica, this.#now);
    this.#hasCompacted = true;
  }

  restart(_, replica, home): void {
    const storage = copyOf(home.storage);
    Object.assign(home, { storage, replica: openOver(storage, replica.id, this.#terms) });
  }

  ask({ who, most, taken }, replica): void {
    this.#pollers[who].ask(replica, most, taken, (conflict, told) => this.#mayRepeat(conflict, told));
  }

  /** A device makes a write, which waits in its outbox. */
  edit({ who, key, operation }): void {
    const { seen, times, outbox } = this.#devices[who];
    this.tick();
    outbox.push({ key, operation, seen, saw: times.get(key) ?? 0, made: this.#replicas[0].reading(this.#now) });
    this.tick();
  }

  /** A device sends its writes to a server that has all that the device has seen, and takes a new state. */
  push({ who, at }, replica): void {
    const device = this.#devices[who];
    const { client } = device;
    if (!replica.seen().dominates(device.seen)) return;
    for (const { key, operation, seen, saw, made } of device.outbox.splice(0)) {
      const parts = [
        { key, operation },
        { key: MARK_KEYS + client, operation: { kind: 'put', value: new Uint8Array() } },
      ];
      const old = [...this.#writes.values()].filter((it) => it.key === key && this.#old.includes(it));
      const hasUnseenTotal = old.some((it) => !seen.includes(it)) && old.some((it) => !kvMachine.isBlind(it.operation));
      if (kvMachine.isBlind(operation) && hasUnseenTotal) this.#noteTotal(key, old);
      const knowledge = { times: new Map([[key, saw]]), seen, isEarlier: () => false };
      this.#accept(replica, {
        client,
        clientTime: ++this.#clientTime * TAGS,
        after: made,
        needs: null,
        parts,
        saw: knowledge,
      });
    }
    const { claimed } = replica.reader;
    const timeOf = (key) => claimed.read(key, claimed.entryOf(key), this.#now)?.stamp.acceptTime ?? 0;
    Object.assign(device, {
      seen: replica.seen(),
      times: new Map(['k', 'l'].map((key) => [key, timeOf(key)])),
      server: at,
    });
  }

  #accept(replica, request): void {
    const claimed = replica.seen();
    const keys = (request.parts ?? [request]).map(({ key }) => key);
    const shown = new Map(keys.map((key) => [key, replica.read({ key, needs: null }, this.#now).stamp]));
    const reply = replica.accept(request, this.#now);
    if (reply.kind !== 'accepted') return;
    this.#lastStamps.set(request.client, Math.max(this.#lastStamps.get(request.client) ?? 0, reply.stamp.acceptTime));
    for (const write of replica.log(null)) {
      if (order(write, reply.stamp) !== 0 || this.#writes.has(nameWrite(write))) continue;
      this.#writes.set(nameWrite(write), write);
      if (request.saw !== undefined) this.#madeWith.set(nameWrite(write), request.saw);
      else this.#known.set(nameWrite(write), { claimed, shown: shown.get(write.key) });
    }
  }

  #check(replica): void {
    const seen = replica.seen();
    const writes = [...this.#writes.values()].filter((write) => seen.includes(write)).sort(order);
    const dismissals = new Set([...replica.log(null), ...writes].map((it) => `${dismissed(it.operation)} ${it.key}`));
    const conflicts = conflictsOf(replica);
    const listed = new Set(conflicts.map(nameOf));
    const rules = { machine: kvMachine, order, retryWindow: 0, mayJump: true };
    for (const { key, winner } of conflicts.filter((it) => this.#isFoldedTotal(it))) {
      const isOverwritten = (it) => it.key === key && this.#old.includes(it) && order(it, winner.stamp) < 0;
      this.#noteTotal(key, [...this.#writes.values()].filter(isOverwritten));
    }
    const exact = conflicts.filter(({ key, lost }) => this.#isExact(key, lost.stamp));
    // A write is compared with the base of its key when it arrives, before it is claimed.
    const isEarly = (key) =>
      replica.status.base > 0 && [...replica.log(null)].some((it) => it.key === key && !seen.includes(it));
    // A total no longer shows the put whose record a device's patch has revived.
    const isLateOverTotal = (rule, key) => rule === 'late' && replica.status.base > 0 && this.#hasLeftTrail(key);
    for (const key of ['k', 'l'].filter((it) => !isEarly(it))) {
      const losers = findLosers(
        null,
        writes.filter((it) => it.key === key),
        rules,
      );
      const whole = losers
        .filter(({ write }) => this.#isExact(key, write))
        .filter((it) => !(this.#losesToItself(it) || isLateOverTotal(it.rule, key)) || listed.has(nameWrite(it.write)))
        .map(({ write }) => nameWrite(write))
        .filter((name) => !dismissals.has(name) && (listed.has(name) || !this.mayHaveDropped(name)));
      // A compacted patch stays listed if its device replaces only the fields that its compacted patches had left.
      const isKept = (it) =>
        replica.status.base > 0 &&
        kvMachine.isPatch(it.operation) &&
        !whole.includes(nameOf(it)) &&
        this.#isReplacedByDevice(it);
      // A compacted dismissal does not cover the later loss of its patch to a device.
      const isNewLoss = (it) =>
        replica.status.base > 0 &&
        kvMachine.isPatch(it.operation) &&
        this.#madeWith.has(it.winner && nameWrite({ key, ...it.winner.stamp })) &&
        writes.some(
          (write) => `${dismissed(write.operation)} ${write.key}` === nameOf(it) && order(write, it.winner.stamp) < 0,
        );
      const own = exact
        .filter((it) => it.key === key && !isKept(it) && !isNewLoss(it) && !this.#losesAfterDismissal(it, writes))
        .map(nameOf);
      expect(own, `the conflicts at ${replica.id}, and those of the whole history`).toEqual(whole);
    }
    for (const [name, [conflict, vector]] of this.#final) {
      const mayBeGone = dismissals.has(name) || this.#isReplacedByDevice(conflict) || this.mayHaveDropped(name);
      if (isLateOverTotal(conflict.rule, conflict.key)) continue;
      if (seen.dominates(vector) && !mayBeGone) expect(listed, 'a stable conflict stays').toContain(name);
    }
    const isStable = (named) => named === null || replica.reader.stateOf(named.stamp, NOTHING_HEARD).stable;
    for (const conflict of exact) {
      if (isStable(conflict.lost) && isStable(conflict.winner) && !this.#final.has(nameOf(conflict)))
        this.#final.set(nameOf(conflict), [conflict, seen]);
      this.#checkConflict(conflict, writes);
    }
    for (const write of writes)
      if (!listed.has(nameWrite(write)) && !dismissals.has(nameWrite(write))) this.#checkKept(write, writes);
  }

  /** True for a dismissed patch that has lost a field to a patch which no dismissing replica had. */
  #losesAfterDismissal(conflict, writes): boolean {
    const { key, operation, winner } = conflict;
    const winning = winner && this.#writes.get(nameWrite({ key, ...winner.stamp }));
    if (!winning || !kvMachine.isPatch(operation) || !kvMachine.isPatch(winning.operation)) return false;
    const dismissals = writes.filter((it) => `${dismissed(it.operation)} ${it.key}` === nameOf(conflict));
    return dismissals.length > 0 && dismissals.every((it) => !this.#known.get(nameWrite(it)).claimed.includes(winning));
  }

  /**
   * True for a total that has lost to a device, and has an operation that no trail keeps. The device may have seen all of it, since
   * its put does not name the operations that follow a conflict.
   */
  #isFoldedTotal({ key, operation, winner }): boolean {
    const isToDevice = winner !== null && this.#madeWith.has(nameWrite({ key, ...winner.stamp }));
    return kvMachine.isTotal(operation) && isToDevice && this.#hasLeftTrail(key);
  }

  /** True if the key has a compacted operation that no trail keeps, such as an increment. */
  #hasLeftTrail(key): boolean {
    const leavesTrail = (it) =>
      it.key === key &&
      this.#old.includes(it) &&
      !kvMachine.isBlind(it.operation) &&
      !kvMachine.isIdempotent(it.operation) &&
      dismissed(it.operation) === null;
    return [...this.#writes.values()].some(leavesTrail);
  }

  /**
   * True if a cursor may report the loser again with the same winner, because of a write that `told` does not cover: one
   * that a retry yields to, or on a key with an expiry, a write that precedes a losing operation.
   */
  #mayRepeat({ key, operation, lost }, told): boolean {
    const writes = [...this.#writes.values()].filter((it) => it.key === key);
    const late = writes.filter((it) => !told.includes(it));
    const rules = { machine: kvMachine, retryWindow: 0, mayJump: true };
    const hasRetry = (first) =>
      writes.some((it) => it.client === first.client && order(first, it) < 0 && yieldsTo(it, first, rules));
    const mayExpire = !kvMachine.isBlind(operation) && writes.some((it) => it.operation.expires !== undefined);
    return late.some((it) => hasRetry(it) || (mayExpire && order(it, lost.stamp) < 0));
  }

  /** True for a device's patch that its own later write has overwritten. A listing omits that, if the key holds a document. */
  #losesToItself({ write, winner }): boolean {
    const isOwn = winner?.client === write.client && order(winner.stamp, write) > 0;
    return isOwn && this.#madeWith.has(nameWrite(write)) && kvMachine.isPatch(write.operation);
  }

  /** True if the loser is a device's, and that wrote the key again before it had seen the winner. */
  #isReplacedByDevice(conflict): boolean {
    const lost = this.#writes.get(nameOf(conflict));
    const isLater = (it) => it.client === lost.client && it.key === lost.key && order(it, lost) > 0;
    // A device sees only the writes up to the last one that changed its value.
    const hasSeen = ({ seen, times }, stamp) => seen.includes(stamp) && stamp.acceptTime <= times.get(lost.key);
    const lacksWinner = (it) => !conflict.winner || !hasSeen(this.#madeWith.get(nameWrite(it)), conflict.winner.stamp);
    return this.#madeWith.has(nameOf(conflict)) && [...this.#writes.values()].filter(isLater).some(lacksWinner);
  }

  /** Judges a conflict by what the replicas really had, not by what the writes record. */
  #checkConflict({ key, lost, rule, winner, concurrent }, writes): void {
    const name = nameWrite({ key, ...lost.stamp });
    if (rule === 'overwritten' && !this.#retried.has(key) && kvMachine.isBlind(this.#writes.get(name).operation)) {
      for (const write of writes.filter((it) => it.key === key && kvMachine.isBlind(it.operation))) {
        const shown = this.#known.get(nameWrite(write))?.shown;
        expect(shown && nameStamp(shown), `${nameWrite(write)} was written over the loser`).not.toBe(
          nameStamp(lost.stamp),
        );
      }
    }
    const [ofLoser, ofWinner] = [lost, winner].map((it) => it && this.#known.get(nameWrite({ key, ...it.stamp })));
    if (rule === 'overwritten' || concurrent === 'unknown' || !ofLoser || !ofWinner) return;
    const isKnown = ofLoser.claimed.includes(winner.stamp) || ofWinner.claimed.includes(lost.stamp);
    expect(concurrent, `${name} and its winner are concurrent`).toBe(isKnown ? 'no' : 'yes');
  }

  /** A put that is overwritten, and is no conflict, was overwritten by its own client or at a replica that showed it. */
  #checkKept(write, writes): void {
    const { key, client, operation } = write;
    if (operation.kind !== 'put' || operation.ttlMs !== undefined || key.startsWith(MARK_KEYS)) return;
    const blinds = writes.filter((it) => it.key === key && kvMachine.isBlind(it.operation));
    const copies = blinds.filter((it) => nameOperation(it) === nameOperation(write));
    const isFirst = (one) =>
      !blinds.some((it) => it.client === one.client && it.clientTime >= one.clientTime && order(it, one) < 0);
    const later = blinds.filter((it) => order(it, write) > 0);
    if (!isFirst(write) || !later.some((it) => isFirst(it) && this.#known.has(nameWrite(it)))) return;
    const mayHaveSeen = (it) => {
      const known = this.#known.get(nameWrite(it));
      // What a device saw is not recorded. A replica shows the stamp of the last operation on a put.
      if (known === undefined || it.client === client) return true;
      const isOperation = (stamp) => !kvMachine.isBlind(this.#writes.get(nameWrite({ key, ...stamp })).operation);
      return (
        known.shown !== undefined && (isOperation(known.shown) || copies.some((copy) => order(copy, known.shown) === 0))
      );
    };
    expect(later.some(mayHaveSeen), `${nameWrite(write)} is lost silently`).toBe(true);
  }
}

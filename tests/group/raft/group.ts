import { crc32 } from 'node:zlib';
import { unwrap } from '../../../src/base/outcome.js';
import { seededRandom } from '../../../src/base/random.js';
import { GroupLog } from '../../../src/group/host/group-log.js';
import { Member } from '../../../src/group/raft/member.js';
import { decodeMessages, encodeMessages } from '../../../src/group/raft/message-codec.js';
import { FaultyDirectory } from '../../../src/lab/sim/disk/faulty-directory.js';

/*
 * A group on virtual time, with disks that forget what was not flushed and a network that delays, loses, repeats and
 * reorders messages. Its machine adds up a digest of all commands, so that two of them are equal only if they applied the
 * same log.
 */

/** A leader goes quiet as soon as it can, so that short histories reach that state. */
const LIMITS = { electionMs: 100, heartbeatMs: 20, idleMs: 0, messagesMax: 4 };

const as = (part) => ({ part, name: '' });
const encode = (digest) => new TextEncoder().encode(String(digest));
const decode = (bytes) => Number(new TextDecoder().decode(bytes));
const digestOf = (digest, bytes) => bytes.reduce((sum, byte) => (Math.imul(sum, 31) + byte) >>> 0, digest);

/** A machine whose process can die, or lose its power: what its disk holds, and the member that runs over it. */
class Host {
  constructor(world, number, snapshot) {
    this.world = world;
    this.number = number;
    this.waiting = [];
    this.directory = new FaultyDirectory(world.random.below(1_000_000), {
      sectorBytes: 64,
      answers: (_, answer) => (this.member === undefined ? answer() : this.later(answer)),
    });
    const { log } = this.open();
    log.begin({ state: { epoch: 0, votedFor: null }, snapshot, data: encode(0), entries: [] }, unwrap);
    this.start();
  }

  open() {
    return GroupLog.open(this.directory, crc32, { segmentBytesMax: 400, sectorBytes: 64 });
  }

  start() {
    const { log, found } = this.open();
    this.log = log;
    this.waiting = [];
    this.snapshot = found;
    this.digest = decode(found.data);
    this.applied = found.snapshot.index;
    this.reads = new Map();
    this.member = new Member({
      self: this.number,
      order: this.world.order,
      random: this.world.random,
      limits: { ...LIMITS, messageBytes: this.world.messageBytes },
      ...found,
      applied: found.snapshot.index,
      now: this.world.now,
    });
  }

  /** The disk is slower than the network, at times. */
  later(answer) {
    const at = this.world.now + this.world.random.below(this.isSlow ? 60 : 3);
    this.waiting.push({ answer, at: Math.max(this.waiting.at(-1)?.at ?? 0, at) });
  }

  /** Does the work that steps have left. */
  work() {
    for (let batch = this.member.take(); batch !== null; batch = this.member.take()) {
      for (const envelope of batch.send) this.world.post(this, envelope);
      const restored = batch.chunks.find(({ isLast }) => isLast)?.snapshot;
      for (const { offset, bytes } of batch.chunks) this.chunks = [...(offset === 0 ? [] : this.chunks), ...bytes];
      if (restored !== undefined) {
        if (restored.index < this.applied)
          this.world.fail(`${this.number} goes back from ${this.applied} to ${restored.index}`);
        this.snapshot = { snapshot: restored, data: new Uint8Array(this.chunks) };
        this.digest = decode(this.snapshot.data);
        this.applied = restored.index;
      }
      this.apply(batch);
      const { number, responses } = batch;
      const { log } = this;
      log.persist(batch, this.member.state, (outcome) => {
        unwrap(outcome);
        if (log !== this.log || this.isDown) return;
        for (const envelope of responses) this.world.post(this, envelope);
        this.member.persisted(number);
        this.isWorking = true;
      });
    }
  }

  apply({ committed, reads, lostReads }) {
    for (const entry of committed) {
      if (entry.index !== this.applied + 1)
        this.world.fail(`${this.number} applies ${entry.index} after ${this.applied}`);
      this.world.agreedOn(this, entry);
      if (entry.command !== null) this.digest = digestOf(this.digest, entry.command);
      this.applied = entry.index;
    }
    for (const { read, index } of reads) {
      const least = this.reads.get(read);
      if (index < least) this.world.fail(`${this.number} reads up to ${index}, and ${least} was answered before`);
      this.reads.delete(read);
      this.world.confirmed += 1;
    }
    for (const read of lostReads) this.reads.delete(read);
  }

  /** Advances the disk. */
  flush() {
    while (this.waiting.length > 0 && this.waiting[0].at <= this.world.now) this.waiting.shift().answer();
    if (!this.isWorking) return;
    this.isWorking = false;
    this.work();
  }

  compact() {
    const compacted = this.member.compact(this.applied);
    if (compacted === null) return;
    this.snapshot = { ...compacted, data: encode(this.digest) };
    this.log.begin(this.snapshot, unwrap);
  }

  /** The process dies, or the machine loses its power. */
  kill() {
    this.isDown = true;
    if (this.world.random.below(2) === 0) this.directory.crash();
    else this.directory.kill();
  }
}

export class Group {
  constructor(seed, order, faults = {}) {
    this.random = seededRandom(seed);
    this.order = order;
    this.now = 0;
    this.wrong = null;
    this.mail = [];
    this.faults = { loss: this.random.below(10), storm: 1 + this.random.below(6), ...faults };
    this.messageBytes = [1, 4, 40][this.random.below(3)];
    const founders = new Map(
      [1, 2, 3, 4, 5].slice(0, 3 + 2 * this.random.below(2)).map((number) => [number, as('voter')]),
    );
    this.log = [];
    /** The leader of each epoch. */
    this.leaders = new Map();
    this.answered = 0;
    this.confirmed = 0;
    this.commands = 0;
    this.cuts = new Set();
    this.hosts = new Map([...founders.keys()].map((number) => [number, null]));
    for (const number of this.hosts.keys()) {
      this.hosts.set(number, new Host(this, number, { index: 0, epoch: 0, members: founders }));
    }
  }

  fail(wrong) {
    this.wrong ??= `at ${this.now}: ${wrong}`;
  }

  post(from, { to, message }) {
    if (this.random.below(100) < this.faults.loss) return;
    const filled = message.kind === 'piece' ? this.filled(from, to, message) : message;
    if (filled === null) return;
    const copies = this.random.below(50) === 0 ? 2 : 1;
    for (let i = 0; i < copies; i++) {
      const delay = this.random.below(this.random.below(20) === 0 ? 80 : 5);
      this.mail.push({ at: this.now + delay, from: from.number, to, bytes: encodeMessages([filled]) });
    }
  }

  filled(from, to, piece) {
    const { snapshot, data } = from.snapshot;
    if (snapshot.index !== piece.snapshot.index) return null;
    if (from.member.members.get(to)?.part === 'witness') return piece;
    const bytes = data.subarray(piece.offset, piece.offset + 4);
    return { ...piece, bytes, isLast: piece.offset + bytes.length === data.length };
  }

  agreedOn(host, entry) {
    const { index, epoch, command } = entry;
    const { isWitness } = host;
    const text = `${epoch} ${isWitness && command !== null ? '' : String(command)}`;
    const known = this.log[index];
    if (known === undefined) this.log[index] = isWitness ? undefined : { epoch, text };
    else if (isWitness ? known.epoch !== epoch : known.text !== text) {
      this.fail(`${host.number} has ${text} at ${index}, where ${known.text} was agreed`);
    }
    this.answered = Math.max(this.answered, index);
  }

  up() {
    return [...this.hosts.values()].filter(({ isDown }) => !isDown);
  }

  isCut(a, b) {
    return this.cuts.has(a) !== this.cuts.has(b);
  }

  /** One millisecond: messages arrive, disks advance, clocks tick. */
  pass() {
    this.now += 1;
    const due = this.mail.filter(({ at }) => at <= this.now);
    this.mail = this.mail.filter(({ at }) => at > this.now);
    for (const { from, to, bytes } of due) {
      const host = this.hosts.get(to);
      if (host === undefined || host.isDown || this.isCut(from, to)) continue;
      for (const message of decodeMessages(bytes)) host.member.receive(from, message, this.now);
      host.work();
    }
    for (const host of this.up()) {
      if (this.now % 5 === host.number % 5) {
        host.member.tick(this.now);
        host.work();
      }
      host.flush();
      if (host.member.isLeader) {
        const known = this.leaders.get(host.member.epoch) ?? host.number;
        if (known !== host.number) this.fail(`${known} and ${host.number} lead epoch ${host.member.epoch}`);
        this.leaders.set(host.member.epoch, host.number);
      }
    }
  }

  /** Performs a random user action or machine fault. */
  happen() {
    const hosts = [...this.hosts.values()];
    const host = hosts[this.random.below(hosts.length)];
    const dice = this.random.below(100);
    if (host.isDown) {
      if (dice < 30) {
        host.isDown = false;
        host.start();
      }
      return;
    }
    const { storm } = this.faults;
    if (dice < storm) {
      host.kill();
      // Most come back at once, and may have forgotten what they said a moment ago.
      host.isDown = this.random.below(3) === 0;
      if (!host.isDown) host.start();
      return;
    }
    if (dice < 2 * storm)
      this.cuts = new Set(hosts.filter(() => this.random.below(3) === 0).map(({ number }) => number));
    else if (dice < 3 * storm) this.cuts.clear();
    else if (dice < 22) this.change(host);
    else if (dice < 24) host.member.transferLeadership(hosts[this.random.below(hosts.length)].number);
    else if (dice < 25) host.isSlow = this.random.below(3) === 0;
    else if (dice < 32) host.compact();
    else if (dice < 70) this.propose(host);
    else if (dice < 90) this.read(host);
    host.work();
  }

  propose(host) {
    if (host.member.propose(new TextEncoder().encode(`${++this.commands}`)) !== null) host.work();
  }

  read(host) {
    const read = ++this.commands;
    if (host.member.read(read)) host.reads.set(read, this.answered);
  }

  change({ member }) {
    const members = new Map(member.members);
    const numbers = [...members.keys()];
    const number = numbers[this.random.below(numbers.length)];
    const voters = numbers.filter((other) => members.get(other).part === 'voter');
    const dice = this.random.below(4);
    if (dice === 0 && members.size < 6) members.set(Math.max(...this.hosts.keys()) + 1, as('learner'));
    else if (dice === 1 && members.get(number)?.part === 'learner') {
      // A learner that is far behind would keep the group from committing.
      if ((member.matches?.get(number) ?? 0) + 5 < member.last.index) return;
      members.set(number, as('voter'));
    } else if (dice === 2 && (members.get(number)?.part === 'learner' || voters.length > 3)) members.delete(number);
    else if (dice === 3 && voters.length > 3) members.set(Math.max(...this.hosts.keys()) + 1, as('witness'));
    else return;
    if (member.proposeMembers(members) === null) return;
    for (const added of members.keys()) {
      if (this.hosts.has(added)) continue;
      const host = new Host(this, added, { index: 0, epoch: 0, members: new Map() });
      host.isWitness = members.get(added).part === 'witness';
      this.hosts.set(added, host);
    }
  }

  /** Ends all faults. True if the group then commits a new command within `ms`, and all members apply the same. */
  heal(ms) {
    this.cuts.clear();
    this.faults.loss = 0;
    for (const host of this.hosts.values()) {
      host.isSlow = false;
      if (host.isDown) host.start();
      host.isDown = false;
    }
    const until = this.now + ms;
    let wanted = null;
    while (this.now < until && this.wrong === null) {
      this.pass();
      const leader = this.up().find(({ member }) => member.hasCommittedInEpoch);
      if (leader === undefined) continue;
      if (wanted === null || leader.member.epoch !== wanted.epoch) {
        wanted = leader.member.propose(new TextEncoder().encode('last')) ?? wanted;
        leader.work();
      }
      const members = [...leader.member.members.keys()].map((number) => this.hosts.get(number));
      if (wanted === null || members.some(({ applied }) => applied < wanted.index)) continue;
      const holders = members.filter(({ number }) => leader.member.members.get(number).part !== 'witness');
      const digests = new Set(holders.filter(({ applied }) => applied === leader.applied).map(({ digest }) => digest));
      if (digests.size > 1) this.fail(`the machines differ: ${[...digests]}`);
      return true;
    }
    return false;
  }
}

/** Plays a random history. Returns what went wrong; null if nothing did. */
export function playGroup(seed, order, { steps = 3_000, faults = {} } = {}) {
  const group = new Group(seed, order, faults);
  for (let step = 0; step < steps && group.wrong === null; step++) {
    group.pass();
    if (group.random.below(4) === 0) group.happen();
  }
  if (group.wrong === null && !group.heal(20_000)) group.fail('the group agrees on nothing more');
  return { wrong: group.wrong, group };
}

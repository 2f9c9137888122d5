import { crc32 } from 'node:zlib';
import { BaristaError } from '../../../src/base/errors.js';
import { fail, unwrap } from '../../../src/base/outcome.js';
import { seededRandom } from '../../../src/base/random.js';
import { parseMember } from '../../../src/group/host/address-book.js';
import { GroupLog } from '../../../src/group/host/group-log.js';
import { GroupHost } from '../../../src/group/host/host.js';
import { GROUP_LIMITS } from '../../../src/group/host/limits.js';
import { FaultyDirectory } from '../../../src/lab/sim/disk/faulty-directory.js';

const LIMITS = {
  ...GROUP_LIMITS,
  electionMs: 200,
  heartbeatMs: 40,
  entriesKept: 30,
  chunkBytes: 50,
  messageBytes: 200,
};

/** Members on virtual time, each with a disk, and calls between them that are delayed or lost. */
export class Hosts {
  /** `parts` replace those that each member would have. */
  constructor(seed, count = 3, parts = {}) {
    this.parts = parts;
    this.random = seededRandom(seed);
    this.now = 0;
    this.tasks = [];
    this.cut = new Set();
    this.clock = { now: () => this.now };
    this.timers = { after: (ms, run) => this.after(ms, run), soon: (run) => this.after(0, run) };
    const members = new Map();
    for (let number = 1; number <= count; number++)
      members.set(number, { part: 'voter', name: JSON.stringify([`m${number}`, 'host', number]) });
    this.members = new Map();
    for (const number of members.keys()) this.add(number, members);
  }

  after(ms, run) {
    const task = { at: this.now + ms, run };
    this.tasks.push(task);
    return () => {
      task.run = () => undefined;
    };
  }

  add(number, members) {
    const directory = new FaultyDirectory(number);
    const { log } = GroupLog.open(directory, crc32);
    const snapshot = { index: 0, epoch: 0, members };
    log.begin({ state: { epoch: 0, votedFor: null }, snapshot, data: new Uint8Array(), entries: [] }, unwrap);
    this.members.set(number, { directory, host: null });
    this.start(number);
  }

  start(number) {
    const member = this.members.get(number);
    const { log, found } = GroupLog.open(member.directory, crc32);
    member.host = new GroupHost({
      self: number,
      found,
      storage: log,
      peers: this.peersOf(number),
      clock: this.clock,
      timers: this.timers,
      random: this.random,
      limits: LIMITS,
      onBroken: (error) => {
        throw error;
      },
      ...this.parts,
    });
  }

  kill(number) {
    const member = this.members.get(number);
    member.host?.stop();
    member.host = null;
    member.directory.crash();
  }

  peersOf(from) {
    const reach = (to, run, lost = () => undefined) => {
      const isLost = () => this.cut.has(from) !== this.cut.has(to) || this.members.get(to)?.host == null;
      this.after(1 + this.random.below(5), () => (isLost() ? lost() : run(this.members.get(to).host)));
    };
    const call = (leader, timeoutMs, ask, done) => {
      const to = parseMember(leader).address.port;
      const lost = () => done(fail(new BaristaError('ERR_CONN', 'lost')));
      // Some answers are lost.
      const answered = (outcome) => reach(to, () => (this.random.below(20) === 0 ? lost() : done(outcome)), lost);
      reach(to, (host) => ask(host, answered), lost);
      this.after(timeoutMs, () => done(fail(new BaristaError('ERR_TIMEOUT', 'late'))));
    };
    return {
      versionOf: (number) => this.versions?.get(number) ?? 2,
      send: (to, _, messages) => reach(to, (host) => host.receive(from, messages)),
      propose: (leader, command, timeoutMs, done) =>
        call(leader, timeoutMs, (host, answered) => host.propose(command, timeoutMs, answered), done),
      confirm: (leader, timeoutMs, done) =>
        call(leader, timeoutMs, (host, answered) => host.confirm(timeoutMs, answered), done),
      keep: (leader, client, timeoutMs, done) =>
        call(leader, timeoutMs, (host, answered) => host.keepSession(client, timeoutMs, answered), done),
    };
  }

  up() {
    return [...this.members.values()].map(({ host }) => host).filter((host) => host !== null);
  }

  pass(ms) {
    for (const until = this.now + ms; this.now < until;) {
      this.now += 1;
      const due = this.tasks.filter(({ at }) => at <= this.now);
      this.tasks = this.tasks.filter(({ at }) => at > this.now);
      for (const { run } of due) run();
    }
  }

  /** Lets time go by until there is an answer. */
  wait(start, ms = 10_000) {
    let outcome = null;
    start((answered) => {
      outcome = answered;
    });
    for (let left = ms; left > 0 && outcome === null; left--) this.pass(1);
    return outcome ?? fail(new BaristaError('ERR_TIMEOUT', 'never answered'));
  }
}

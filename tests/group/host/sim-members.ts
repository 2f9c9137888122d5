import { crc32 } from 'node:zlib';
import { expect } from 'vitest';
import { originOf } from '../../../src/base/ids.js';
import { unwrap } from '../../../src/base/outcome.js';
import { seededRandom } from '../../../src/base/random.js';
import { GROUP_LIMITS } from '../../../src/group/host/limits.js';
import { DEFAULT_SETTINGS } from '../../../src/kv/driver/settings.js';
import { kvOperationCodec } from '../../../src/kv/machine/kv.js';
import { MemoryStorage } from '../../../src/kv/storage/memory.js';
import { FaultyDirectory } from '../../../src/lab/sim/disk/faulty-directory.js';
import { SimGroupDisk } from '../../../src/lab/sim/group/sim-group-disk.js';
import { startReplica } from '../../../src/lab/sim/replica.js';
import { TERMS, World } from '../../kv/driver/world.js';

export const IDS = ['a', 'b', 'c'];

/** Three replicas on virtual time, which form the group `g` with the id `x`. */
export class SimMembers {
  constructor(limits = GROUP_LIMITS, order = undefined) {
    this.world = new World();
    this.limits = limits;
    /** By id, the calls that a disk has yet to answer. Disks that are not here answer at once. */
    this.hangs = new Map();
    this.clientTime = 0;
    this.disks = new Map(IDS.map((id, i) => [id, this.diskOf(id, i)]));
    this.lines = new Map();
    /** By id, the replicas that its store is linked with. */
    this.links = new Map();
    for (const id of IDS) this.start(id);
    const members = IDS.map((id, i) => ({ number: i + 1, part: 'voter', replica: id, address: this.addressOf(id) }));
    this.founding = { group: 'g', id: 'x', ...(order === undefined ? {} : { order }) };
    for (const [i, id] of IDS.entries()) this.ask(id, 'found', { ...this.founding, number: i + 1, members });
    this.put('a');
  }

  diskOf(id, seed) {
    return new FaultyDirectory(seed, {
      answers: (_, answer) => (this.hangs.has(id) ? this.hangs.get(id).push(answer) : answer()),
      onDown: () => this.world.network.host(id).process.kill(),
    });
  }

  addressOf(id) {
    return this.world.network.host(id).address;
  }

  start(id, more = {}) {
    startReplica(this.world.network.host(id), {
      origin: originOf(id, 1),
      terms: TERMS,
      settings: DEFAULT_SETTINGS,
      maxDriftMs: null,
      storage: new MemoryStorage(kvOperationCodec),
      group: {
        name: 'g',
        disk: new SimGroupDisk(this.disks.get(id), (data) => crc32(data)),
        random: seededRandom(id.charCodeAt(0)),
        limits: this.limits,
        linkedAt: (other) => (this.links.get(id)?.includes(other) ? this.addressOf(other) : null),
        ...more,
      },
    });
    if (!this.lines.has(id)) this.lines.set(id, this.world.network.host('client').connect(this.addressOf(id)));
  }

  /** Starts a replica and makes it a voter of the group, which `leader` leads. */
  add(id, leader) {
    const { members } = this.stateOf(leader);
    const learner = this.addLearner(id, leader);
    this.world.sleep(3_000);
    this.ask(leader, 'changeMembers', [...members, { ...learner, part: 'voter' }]);
    this.world.sleep(3_000);
    return learner.number;
  }

  addLearner(id, leader) {
    const { members } = this.stateOf(leader);
    const number = Math.max(...members.map((member) => member.number)) + 1;
    this.disks.set(id, this.diskOf(id, number));
    this.start(id);
    this.ask(id, 'found', { ...this.founding, number, members });
    const learner = { number, part: 'learner', replica: id, address: this.addressOf(id) };
    this.ask(leader, 'changeMembers', [...members, learner]);
    return learner;
  }

  /** Cuts the power of a machine. */
  kill(id) {
    this.world.network.host(id).end();
    this.disks.get(id).crash();
  }

  /** Gives a machine another address. Only the client is notified. */
  move(id) {
    this.world.network.move(this.world.network.host(id));
    this.lines.set(id, this.world.network.host('client').connect(this.addressOf(id)));
  }

  try(id, name, request) {
    return this.world.answer((done) => this.lines.get(id).call(name, request, 10_000, done));
  }

  ask(id, name, request) {
    return unwrap(this.try(id, name, request));
  }

  stateOf(id) {
    return this.ask(id, 'groupState', undefined);
  }

  leader() {
    return IDS[this.stateOf('a').leader - 1];
  }

  /** Puts a key by way of a member. */
  put(id, path = 'k', length = 100) {
    this.clientTime += 1;
    const { clientTime } = this;
    const changes = [{ kind: 'put', path, value: new Uint8Array(length), version: null }];
    const action = { kind: 'change', space: 'keys', changes };
    const request = { client: 'ann', clientTime, answered: clientTime, action, budgetMs: 5_000 };
    expect(this.ask(id, 'agree', request).result.kind).toBe('changed');
  }

  keys(id) {
    return this.ask(id, 'readNode', { space: 'keys', path: '', at: 'current', budgetMs: 5_000 }).children;
  }
}

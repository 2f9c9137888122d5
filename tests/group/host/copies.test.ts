import { beforeEach, expect, onTestFinished, test } from 'vitest';
import { SILENT_LOG } from '../../../src/base/log.js';
import { promised, succeed } from '../../../src/base/outcome.js';
import { seededRandom } from '../../../src/base/random.js';
import { NO_GROUP } from '../../../src/group/host/calls.js';
import { GROUP_LIMITS } from '../../../src/group/host/limits.js';
import { ServedGroup } from '../../../src/group/host/served-group.js';
import { systemClock, systemTimers } from '../../../src/net/system.js';
import { ReplicaConnection } from '../../../src/rpc/client.js';
import { startServer } from '../../rpc/replica.js';
import { slowLink } from '../../rpc/slow-link.js';
import { ignoreStalls } from '../../support/stalls.js';

/* A member that lacks a database copies it from others, which it reaches over loopback. */

const PIECE = { copy: 7, index: 3, length: 2 };
const NEW = { database: 'shop', copy: 0, offset: 0 };
const SECOND = { database: 'shop', copy: 7, offset: 1 };

beforeEach(ignoreStalls);

/** Another member, which answers `copySql` and `statesMax` state requests. Any reply shows that it is alive. */
async function otherMember(copySql, statesMax = Number.POSITIVE_INFINITY) {
  const calls = { copies: 0, states: 0 };
  const group = {
    ...NO_GROUP,
    send: () => undefined,
    groupState: (_, done) => {
      calls.states += 1;
      if (calls.states <= statesMax) NO_GROUP.groupState(undefined, done);
    },
    copySql: (request, done) => {
      calls.copies += 1;
      copySql(request, done, calls);
    },
  };
  const { address } = await startServer({ group });
  return { address, calls };
}

/** The host that the databases of a member get, in a group with these others. */
async function hostBeside(...others) {
  let host = null;
  const databases = {
    restore: () => undefined,
    apply: () => undefined,
    lead: () => undefined,
    flush: (_index, _epoch, done) => done(),
    serve: (served) => {
      host = served;
    },
    close: (done) => done(),
  };
  const group = new ServedGroup({
    name: 'shop',
    disk: null,
    reach: (_, address) => new ReplicaConnection({ address }),
    linkedAt: () => null,
    needsLinks: false,
    clock: systemClock,
    timers: systemTimers,
    random: seededRandom(1),
    log: SILENT_LOG,
    databases,
    limits: { ...GROUP_LIMITS, silenceMs: 200 },
  });
  onTestFinished(() => new Promise((resolve) => group.close(resolve)));
  const addresses = [{ host: '127.0.0.1', port: 1 }, ...others.map(({ address }) => address)];
  const members = addresses.map((address, i) => ({ number: i + 1, part: 'voter', replica: `r${i + 1}`, address }));
  await promised((done) => group.found({ group: 'shop', id: 'one', number: 1, members }, done));
  return host;
}

const copy = (host, request, from = null) => promised((done) => host.copySql(request, from, done));
const give = (_, done) => done(succeed({ ...PIECE, bytes: new Uint8Array([1]) }));
const ignore = () => undefined;

test('a member whose connection times out is abandoned for the next one', async () => {
  const silent = await otherMember(ignore, 0);
  const good = await otherMember(give);
  const host = await hostBeside(silent, good);
  expect(await copy(host, NEW)).toMatchObject({ ...PIECE, from: 3 });
  // From then on the other one is asked first.
  expect(await copy(host, NEW)).toMatchObject({ from: 3 });
  expect([silent.calls.copies, good.calls.copies]).toEqual([1, 2]);
});

test('a member that is slow to make a copy but sends keep-alives is waited for', async () => {
  const slow = await otherMember((request, done, calls) => {
    const look = () => (calls.states < 2 ? setTimeout(look, 10) : give(request, done));
    look();
  });
  const other = await otherMember(give);
  const host = await hostBeside(slow, other);
  expect(await copy(host, NEW)).toMatchObject({ from: 2 });
  expect(other.calls.copies).toBe(0);
});

test('a chunk that arrives slowly is waited for', async () => {
  const bytes = new Uint8Array(400_000).fill(7);
  const far = await otherMember((_, done) => done(succeed({ ...PIECE, length: bytes.length, bytes })));
  const other = await otherMember(give);
  const host = await hostBeside(await slowLink(far.address, { bytesPerMs: 200 }), other);
  const piece = await copy(host, NEW);
  expect([piece.from, Buffer.compare(piece.bytes, bytes)]).toEqual([2, 0]);
  expect([far.calls.copies, other.calls.copies]).toEqual([1, 0]);
  expect(far.calls.states).toBeGreaterThan(0);
});

test('a partial copy resumes only at the same member, once it responds again', async () => {
  const source = await otherMember((request, done, calls) => {
    if (calls.copies !== 2) give(request, done);
  }, 0);
  const other = await otherMember(give);
  const host = await hostBeside(source, other);
  expect(await copy(host, NEW)).toMatchObject({ from: 2 });
  expect(await copy(host, SECOND, 2)).toMatchObject({ from: 2 });
  expect([source.calls.copies, other.calls.copies]).toEqual([3, 0]);
});

test('a copy from an unresponsive member fails, and the next one starts at another member', async () => {
  const source = await otherMember((request, done) => {
    if (request.copy === 0) give(request, done);
  }, 0);
  const other = await otherMember(give);
  const host = await hostBeside(source, other);
  expect(await copy(host, NEW)).toMatchObject({ from: 2 });
  await expect(copy(host, SECOND, 2)).rejects.toMatchObject({ code: 'ERR_TIMEOUT' });
  expect(await copy(host, NEW)).toMatchObject({ from: 3 });
});

import type { Address } from '../src/base/address.js';
import { connect } from '../src/client/connect.js';
import { GroupAdmin } from '../src/client/group/group-admin.js';
import { binary } from '../src/client/session/binary-codec.js';
import { openReplica } from '../src/server/embedded.js';
import { type EtcdGroup, startEtcdGroup } from './etcd-group.js';
import { KEY_BYTES, keyOf, VALUE_BYTES, valueFor } from './load.js';
import { loneRow, type Row, rateRows, report } from './measure.js';
import { IS_QUICK } from './quick.js';
import { startRaw } from './raw-server.js';
import { type Call, roundTripRates, roundTrips } from './round-trips.js';
import { freshPath } from './scratch.js';
import { type Server, startServer } from './servers.js';

/*
 * Puts and linearizable gets at the leader of three durable members. It compares Barista's library, etcd over gRPC, an
 * unreplicated server that appends and syncs the same bytes, and three such servers that do the minimum for
 * replication. A client waits for two round trips: to the leader, and from there to a follower. So it also measures a
 * program that embeds the leader, and waits for one.
 */

const IN_FLIGHT = IS_QUICK ? [64, 1_000] : [1, 64, 1_000];
const KINDS: readonly Kind[] = IS_QUICK ? ['put'] : ['put', 'get'];
const KEYS = 10_000;
/** With one put in flight, JIT warm-up takes thousands of them. */
const WARM_UP_MS = IS_QUICK ? 2_000 : 5_000;
/** The request and reply sizes of a put. */
const PUT_BYTES = [190, 40] as const;
const UNREPLICATED = 'append + fdatasync, one round trip';
const BARE = 'the same of three processes that do nothing else';

type Kind = 'put' | 'get';
type Side = Readonly<Record<Kind, Call>>;

function calls(
  put: (key: string, value: Uint8Array) => Promise<unknown>,
  get: (key: string) => Promise<unknown>,
): Side {
  let next = 0;
  return {
    put: (done) => void put(keyOf(next % KEYS), valueFor(next++)).then(done),
    get: (done) => void get(keyOf(next++ % KEYS)).then(done),
  };
}

type Running = Side & { close(): Promise<void> };

const start = (id: string): Promise<Server> =>
  startServer({ id, dataDir: freshPath(id), options: ['--group', 'bench'] });
const at = ({ address: { host, port } }: Server): string => `${host}:${port}`;

/** Administers a group of these replicas, as the command line does. */
const groupOf = (replicas: readonly Pick<Server, 'address'>[]): GroupAdmin =>
  new GroupAdmin({ at: replicas.map(({ address }) => address), timeoutMs: 10_000, tls: null });

async function startBarista(): Promise<Running> {
  const servers = await Promise.all(['a', 'b', 'c'].map(start));
  const group = groupOf(servers);
  const leaderId = await group.ensureInitialized();
  group.close();
  const leader = servers.find(({ id }) => id === leaderId) as Server;
  const client = await connect({ endpoints: [at(leader)] });
  const keys = client.group.keys.withCodec(binary);
  return {
    ...calls(
      (key, value) => keys.put(key, value),
      async (key) => {
        if ((await keys.get(key)) === undefined) throw new Error(`barista has no ${key}`);
      },
    ),
    close: async () => {
      await client.close();
      for (const server of servers) await server.kill();
    },
  };
}

/** Starts a group whose leader is in this process. */
async function startLeader(): Promise<Running> {
  const followers = await Promise.all(['e', 'f'].map(start));
  const leader = await openReplica({ id: 'd', listen: 0, dataDir: freshPath('d'), group: 'bench', cluster: 'bench' });
  const group = groupOf([{ address: leader.address as Address }, ...followers]);
  await group.ensureInitialized();
  await group.moveLeader('d');
  group.close();
  const keys = leader.group.keys.withCodec(binary);
  return {
    ...calls(
      (key, value) => keys.put(key, value),
      (key) => keys.get(key),
    ),
    close: async () => {
      await leader.close();
      for (const server of followers) await server.kill();
    },
  };
}

/** The put of a program that embeds the leader. */
async function embeddedRows(raw: Call): Promise<readonly Row[]> {
  const leader = await startLeader();
  const calls = new Map([
    ['barista', leader.put],
    [UNREPLICATED, raw],
  ]);
  const measured = await roundTripRates(calls, 1, WARM_UP_MS);
  await leader.close();
  return rateRows('agreed put of the leader itself, 1 in flight', measured);
}

async function main(): Promise<void> {
  const barista = await startBarista();
  const etcd: EtcdGroup | string | null = IS_QUICK ? null : await startEtcdGroup(3);
  const raw = await startRaw(...PUT_BYTES, freshPath('raw'), true);
  const followers = await Promise.all([1, 2].map((i) => startRaw(...PUT_BYTES, freshPath(`raw-${i}`), true)));
  const ports = followers.map(({ port }) => port);
  const bare = await startRaw(...PUT_BYTES, freshPath('raw-leader'), true, ports);
  const sides = new Map<string, Side>([['barista', barista]]);
  if (etcd !== null && typeof etcd !== 'string') sides.set('etcd', calls(etcd.put, etcd.get));
  // Every key must exist before it is read, even on a slow disk.
  for (const side of sides.values()) await roundTrips(KEYS, 64, side.put);
  const rows: Row[] = [];
  for (const kind of KINDS) {
    for (const inFlight of IN_FLIGHT) {
      const calls = new Map([...sides].map(([name, side]) => [name, side[kind]]));
      if (kind === 'put' && !IS_QUICK) calls.set(UNREPLICATED, raw.call);
      if (kind === 'put') calls.set(BARE, bare.call);
      const measured = await roundTripRates(calls, inFlight, WARM_UP_MS);
      const measure = `agreed ${kind}, ${inFlight} in flight (${KEY_BYTES} B key, ${VALUE_BYTES} B value)`;
      rows.push(...rateRows(measure, measured));
      if (typeof etcd === 'string') rows.push(loneRow(measure, measured, etcd));
    }
  }
  await barista.close();
  if (!IS_QUICK) rows.push(...(await embeddedRows(raw.call)));
  if (typeof etcd !== 'string') await etcd?.close();
  for (const server of [raw, bare, ...followers]) await server.close();
  report('group', rows);
}

await main();

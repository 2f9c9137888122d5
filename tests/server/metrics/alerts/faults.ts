import { randomBytes } from 'node:crypto';
import { once } from 'node:events';
import { appendFileSync, cpSync, readFileSync } from 'node:fs';
import { connect as connectSocket } from 'node:net';
import { join } from 'node:path';
import { SILENT_LOG } from '../../../../src/base/log.js';
import { promised } from '../../../../src/base/outcome.js';
import { connect } from '../../../../src/client/library.js';
import { VersionVector } from '../../../../src/kv/core/model/version-vector.js';
import { openData } from '../../../../src/server/data.js';
import { HUB_FAULTS } from './hub-faults.js';
import { CONTACTS } from './promtool.js';
import { type Scrape, valuesOf, type Watched } from './watched.js';

const MIB = 2 ** 20;
const HOUR_MS = 3_600_000;
const PATIENT = { timeoutMs: 120_000 };
const DAY_MINUTES = 24 * 60;
const MEMBERS = ['a', 'b', 'c'];

/** In place of a replica: an alert about the whole cluster or group. */
export const ALL = 'all';

export interface Recording {
  readonly healthy: Scrape;
  readonly faulty: Scrape;
  /** The replica that `alerts` calls `it`, if the run chooses it. */
  readonly it?: string;
}

export interface Fault {
  readonly name: string;
  /** The alerts that must fire, each with the replica that reports it. */
  readonly alerts: Readonly<Record<string, string>>;
  /** True if the fault is a stream of calls, which continues in each minute. */
  readonly repeats?: true;
  /** The time before the fault, if it matters. */
  readonly healthyMinutes?: number;
  /** The time for which the fault is tolerated, if that is longer than the pending time of its alerts. */
  readonly toleratedMinutes?: number;
  /** See `Phase.stalls`. */
  readonly stalls?: readonly string[];
  readonly needsPostgres?: true;
  /** True if the fault takes over a minute of real time. */
  readonly isLong?: true;
  record(cluster: Watched): Promise<Recording>;
}

function has(id: string, name: string, is: (value: number) => boolean = (value) => value > 0, labels = {}) {
  return (scrape: Scrape): boolean => valuesOf(scrape, id, name, labels).some(is);
}

const isZero = (value: number): boolean => value === 0;

/** The member at which a metric is 1. */
export function memberWith(scrape: Scrape, name: string, labels = {}): string | undefined {
  return MEMBERS.find((id) => has(id, name, undefined, labels)(scrape));
}

/** Waits for a leader that all members follow. On a busy machine, one flush may be slow. */
export function untilLed(cluster: Watched): Promise<Scrape> {
  const isWell = (now: Scrape, id: string): boolean =>
    has(id, 'barista_group_has_leader')(now) &&
    !has(id, 'barista_group_flush_seconds', (seconds) => seconds > 0.25)(now);
  return cluster.until(
    (now) => memberWith(now, 'barista_group_leads') !== undefined && MEMBERS.every((id) => isWell(now, id)),
  );
}

export async function untilPostgresServes(cluster: Watched): Promise<Scrape> {
  const count = (now: Scrape, role: string): number =>
    MEMBERS.filter((id) => has(id, 'barista_postgres_role', undefined, { role })(now)).length;
  await cluster.until(
    (now) => count(now, 'serves') === 1 && count(now, 'follows') === 2 && !memberWith(now, 'barista_postgres_problem'),
  );
  return untilLed(cluster);
}

/** Waits until each replica lists all members as connected, and without a notice. */
export function untilFleetIsWell(cluster: Watched, count: number): Promise<Scrape> {
  const isWell = (now: Scrape, id: string): boolean =>
    valuesOf(now, id, 'barista_fleet_info', { state: 'connected' }).length === count &&
    !has(id, 'barista_fleet_notices')(now);
  return cluster.until((now) => MEMBERS.slice(0, count).every((id) => isWell(now, id)));
}

async function alone(cluster: Watched, words: readonly string[] = []): Promise<Scrape> {
  await cluster.start('a', words);
  await cluster.put('a', 'k');
  return cluster.scrape();
}

/** Kills a follower. Returns the leader, and the last scrape before. */
async function loseFollower(cluster: Watched): Promise<{ healthy: Scrape; it: string }> {
  await cluster.startGroup();
  const healthy = await untilLed(cluster);
  const leader = memberWith(healthy, 'barista_group_leads');
  await cluster.stop(MEMBERS.find((id) => id !== leader));
  return { healthy, it: leader };
}

/** A clock that was just set ahead yields to its only peer's, so b writes while it cannot reach a. */
async function writeAnHourAhead(cluster: Watched): Promise<void> {
  const { child } = cluster.servers.get('a');
  child.kill('SIGSTOP');
  await cluster.change('b', { clockErrorMs: HOUR_MS });
  await cluster.put('b', 'early');
  child.kill('SIGCONT');
}

/** Returns the first scrape in which the leader, who may have changed, has a metric above a value. */
async function untilLeaderHas(cluster: Watched, name: string, above: number): Promise<{ faulty: Scrape; it: string }> {
  const reporter = (now: Scrape) => MEMBERS.find((id) => has(id, name, (value) => value > above)(now));
  const faulty = await cluster.until((now) => reporter(now) !== undefined);
  return { faulty, it: reporter(faulty) };
}

/** For each shipped alert, a way to bring real servers into its fault. The slowest come first. */
export const FAULTS: readonly Fault[] = [
  {
    name: 'a member stays away',
    alerts: { BaristaGroupMemberAway: 'it' },
    isLong: true,
    async record(cluster) {
      const { healthy } = await loseFollower(cluster);
      return { healthy, ...(await untilLeaderHas(cluster, 'barista_group_member_silent_seconds', 60)) };
    },
  },
  {
    name: 'a partition leaves more conflicts than a replica keeps',
    alerts: { BaristaConflictsEvicted: 'a' },
    async record(cluster) {
      for (const id of ['a', 'b']) {
        await cluster.start(id, ['--retry-window', '1s']);
        for (let key = 0; key < 34; key++) await cluster.put(id, `k${key}`, Buffer.alloc(MIB, id));
      }
      const healthy = await cluster.scrape();
      await cluster.run('link', `b=${cluster.address('b')}`, ...cluster.at('a'));
      return { healthy, faulty: await cluster.until(has('a', 'barista_conflicts_evicted_total')) };
    },
  },
  {
    name: 'a replica loses a key while it is stopped',
    alerts: { BaristaKeysRepaired: 'b' },
    async record(cluster) {
      await cluster.startPair();
      const healthy = await cluster.scrape();
      await cluster.stop('b');
      const identity = JSON.parse(readFileSync(join(cluster.dataDir('b'), 'replica.json'), 'utf8'));
      const data = await openData({ ...identity, newIncarnation: false, dataDir: cluster.dataDir('b') }, SILENT_LOG);
      data.storage.remove('k', 0);
      await promised((done) => data.storage.flush(done));
      await new Promise((resolve) => data.close(resolve));
      await cluster.start('b', cluster.peer('a'));
      return { healthy, faulty: await cluster.until(has('b', 'barista_keys_repaired_total')) };
    },
  },
  {
    name: 'the primary is lost while failover is paused, and a standby has an invalid access rule',
    alerts: { BaristaPostgresNoPrimary: ALL, BaristaPostgresPaused: ALL, BaristaPostgresProblem: 'it' },
    needsPostgres: true,
    async record(cluster) {
      await cluster.startGroup(['--postgres']);
      const healthy = await untilPostgresServes(cluster);
      const primary = memberWith(healthy, 'barista_postgres_role', { role: 'serves' });
      const standby = memberWith(healthy, 'barista_postgres_role', { role: 'follows' });
      await cluster.run('postgres', 'pause', ...cluster.at(...MEMBERS));
      const data = join(cluster.dataDir(standby), 'postgres/data');
      appendFileSync(join(data, 'pg_hba.conf'), 'local all all nonsense\n');
      process.kill(Number.parseInt(readFileSync(join(data, 'postmaster.pid'), 'utf8'), 10), 'SIGHUP');
      await cluster.until(has(standby, 'barista_postgres_problem'));
      await cluster.stop(primary);
      return { healthy, faulty: await cluster.until(has(standby, 'barista_postgres_paused')), it: standby };
    },
  },
  {
    name: 'a member misses many commits',
    alerts: { BaristaGroupMemberLags: 'it' },
    async record(cluster) {
      const { healthy, it: leader } = await loseFollower(cluster);
      const client = await connect({ endpoints: [cluster.address(leader)] });
      try {
        for (let round = 0; round < 21; round++)
          await Promise.all(Array.from({ length: 500 }, (_, key) => client.group.keys.put(`k${key}`, 'v', PATIENT)));
      } finally {
        await client.close();
      }
      return { healthy, ...(await untilLeaderHas(cluster, 'barista_group_member_lag_entries', 10_000)) };
    },
  },
  {
    name: 'a member of the fleet has a full disk, and is then switched off',
    alerts: { BaristaMemberNotice: 'a', BaristaMemberAbsent: 'a' },
    toleratedMinutes: 4 * DAY_MINUTES,
    stalls: CONTACTS,
    async record(cluster) {
      await cluster.startPair();
      const healthy = await untilFleetIsWell(cluster, 2);
      const hasNotice = (code: string) => has('a', 'barista_fleet_notices', undefined, { member: 'b', code });
      await cluster.change('b', { freeBytes: MIB });
      await cluster.until(hasNotice('disk'));
      await cluster.stop('b');
      return { healthy, faulty: await cluster.until(hasNotice('absent')) };
    },
  },
  {
    name: 'a group loses its quorum',
    alerts: { BaristaGroupStands: ALL },
    async record(cluster) {
      await cluster.startGroup();
      const healthy = await untilLed(cluster);
      await Promise.all([cluster.stop('b'), cluster.stop('c')]);
      return { healthy, faulty: await cluster.until(has('a', 'barista_group_has_leader', isZero)) };
    },
  },
  {
    name: 'writes wait for a transaction that stays open',
    alerts: { BaristaGroupCannotServe: 'it' },
    async record(cluster) {
      await cluster.startGroup(['--sql']);
      const healthy = await untilLed(cluster);
      const endpoints = MEMBERS.map((id) => cluster.address(id));
      const [holder, writer] = [await connect({ endpoints }), await connect({ endpoints })];
      try {
        return await holder.group.sql('shop').transaction(async (tx) => {
          const busy = setInterval(() => void tx.get('select 1').catch(() => undefined), 1_000);
          await tx.exec('create table orders(what)');
          void writer.group
            .sql('shop')
            .exec('create table notes(what)', PATIENT)
            .catch(() => undefined);
          const found = untilLeaderHas(cluster, 'barista_group_symptom_seconds', 0);
          return { healthy, ...(await found.finally(() => clearInterval(busy))) };
        }, PATIENT);
      } finally {
        await Promise.all([holder.close(), writer.close()]);
      }
    },
  },
  {
    name: 'a member is restarted without --sql',
    alerts: { BaristaGroupMemberDiffers: 'a' },
    async record(cluster) {
      await cluster.startGroup(['--sql']);
      const healthy = await untilLed(cluster);
      await cluster.stop('a');
      await cluster.start('a', ['--group', 'shop']);
      await cluster.until(has('a', 'barista_group_missing_services'));
      return { healthy, faulty: await untilLed(cluster) };
    },
  },
  {
    name: "a member's files become unwritable",
    alerts: { BaristaGroupDiskFails: 'a' },
    async record(cluster) {
      await cluster.startGroup();
      const healthy = await untilLed(cluster);
      await cluster.limitFiles('a', 1);
      const client = await connect({ endpoints: [cluster.address('b')] });
      await client.group.keys.put('k', 'v', PATIENT).finally(() => client.close());
      return { healthy, faulty: await cluster.until(has('a', 'barista_group_disk_fails')) };
    },
  },
  {
    name: 'a replica is killed, and stays away for 8 days',
    alerts: { BaristaDown: 'b', BaristaPeerUnreached: 'a', BaristaPeerLags: 'a', BaristaCompactionWaits: 'a' },
    toleratedMinutes: 4 * DAY_MINUTES,
    async record(cluster) {
      await cluster.startPair();
      const healthy = await cluster.untilSynced();
      await cluster.stop('b');
      await cluster.put('a', 'missed');
      await cluster.until(has('a', 'barista_peer_up', isZero));
      await cluster.change('a', { clockErrorMs: 8 * 24 * HOUR_MS });
      return { healthy, faulty: await cluster.until(has('a', 'barista_unstable_seconds', (age) => age > 86_400)) };
    },
  },
  {
    name: 'backups stop',
    alerts: { BaristaBackupOld: ALL },
    healthyMinutes: 36 * 60,
    async record(cluster) {
      await cluster.startPair();
      await cluster.run('backup', 'b.backup', ...cluster.at('b'));
      const healthy = await cluster.scrape();
      await cluster.change('b', { clockErrorMs: 36 * HOUR_MS });
      return { healthy, faulty: await cluster.scrape() };
    },
  },
  {
    name: "a replica's files become unwritable",
    alerts: { BaristaDiskFails: 'a', BaristaNotReady: 'a' },
    async record(cluster) {
      const healthy = await alone(cluster);
      await cluster.limitFiles('a', 1);
      await cluster.put('a', 'l').catch(() => undefined);
      return { healthy, faulty: await cluster.until(has('a', 'barista_ready', isZero)) };
    },
  },
  {
    name: 'the table cannot grow, but the log can',
    alerts: { BaristaCheckpointsFail: 'a' },
    async record(cluster) {
      const healthy = await alone(cluster);
      await cluster.limitFiles('a', 24 * MIB);
      for (let key = 0; key < 40; key++) await cluster.put('a', `k${key}`, randomBytes(MIB));
      const faulty = await cluster.until(has('a', 'barista_checkpoints_total', undefined, { code: 'ERR_STORAGE' }));
      return { healthy, faulty };
    },
  },
  {
    name: 'a disk fills',
    alerts: { BaristaDiskFills: 'a' },
    async record(cluster) {
      const healthy = await alone(cluster);
      await cluster.change('a', { freeBytes: 5_000 * MIB });
      return { healthy, faulty: await cluster.scrape() };
    },
  },
  {
    name: 'a disk is slow',
    alerts: { BaristaSlow: 'a' },
    repeats: true,
    async record(cluster) {
      const healthy = await alone(cluster);
      await cluster.change('a', { syncMs: 600 });
      await cluster.put('a', 'l');
      return { healthy, faulty: await cluster.scrape() };
    },
  },
  {
    name: 'a clock is an hour fast',
    alerts: { BaristaClockWrong: 'b', BaristaClockAhead: 'a' },
    async record(cluster) {
      await cluster.startPair(['--max-drift', '1m']);
      const healthy = await cluster.scrape();
      await writeAnHourAhead(cluster);
      await cluster.until(has('b', 'barista_clock_error_seconds', (seconds) => seconds > 60));
      return { healthy, faulty: await cluster.until(has('a', 'barista_peer_clock_ahead_seconds')) };
    },
  },
  {
    name: 'a peer is connected, and its writes are refused',
    alerts: { BaristaSyncStalled: 'a', BaristaClockWrong: 'b', BaristaClockAhead: 'a' },
    isLong: true,
    async record(cluster) {
      await cluster.startPair(['--max-drift', '1m']);
      const healthy = await cluster.scrape();
      await writeAnHourAhead(cluster);
      return { healthy, faulty: await cluster.until(has('a', 'barista_peer_stalled_seconds')) };
    },
  },
  {
    name: 'too many calls wait',
    alerts: { BaristaOverloaded: 'a' },
    repeats: true,
    async record(cluster) {
      const healthy = await alone(cluster);
      const request = { needs: new VersionVector([['absent#1', 1]]), budgetMs: 60_000 };
      for (const connection of [cluster.connect('a'), cluster.connect('a')])
        for (let call = 0; call < 600; call++) connection.call('holds', request, 120_000, () => undefined);
      const refuses = has('a', 'barista_calls_total', (count) => count > 100, { code: 'ERR_OVERLOADED' });
      return { healthy, faulty: await cluster.until(refuses) };
    },
  },
  {
    name: 'a client leaks connections',
    alerts: { BaristaConnectionsNearLimit: 'a' },
    async record(cluster) {
      const healthy = await alone(cluster);
      const sockets = [];
      try {
        while (sockets.length < 9_100) {
          const more = Array.from({ length: 100 }, () => connectSocket(cluster.servers.get('a').port, '127.0.0.1'));
          sockets.push(...more);
          await Promise.all(more.map((socket) => once(socket, 'connect')));
        }
        return { healthy, faulty: await cluster.until(has('a', 'barista_connections', (count) => count > 9_000)) };
      } finally {
        // A closed connection would hold its port for another minute.
        for (const socket of sockets) socket.on('error', () => undefined).resetAndDestroy();
      }
    },
  },
  {
    name: 'a certificate has 10 days left',
    alerts: { BaristaCertificateEnds: 'a' },
    async record(cluster) {
      const withCertificate = async (days: string): Promise<Scrape> => {
        await cluster.run('certs', 'init', days, '--replicas', 'a', '--days', days);
        await cluster.start('a', ['--tls-cert', days]);
        return cluster.scrape().finally(() => cluster.stop('a'));
      };
      return { healthy: await withCertificate('730'), faulty: await withCertificate('10') };
    },
  },
  {
    name: "the certificate of a hub's worker has 10 days left",
    alerts: { BaristaCertificateEnds: 'a' },
    async record(cluster) {
      for (const days of ['10', '730']) await cluster.run('certs', 'init', days, '--replicas', 'a', '--days', days);
      await cluster.startWorker('a', ['--tls-cert', '10/replica-a.crt']);
      const faulty = await cluster.scrape();

      const ends = (scrape: Scrape): number => valuesOf(scrape, 'a', 'barista_certificates_end_seconds')[0];
      cpSync(join(cluster.folder, '730'), join(cluster.folder, '10'), { recursive: true });
      cluster.servers.get('a').child.kill('SIGHUP');
      return { faulty, healthy: await cluster.until((now) => ends(now) > ends(faulty)) };
    },
  },
  ...HUB_FAULTS,
  {
    name: 'a web port admits anyone',
    alerts: { BaristaOpen: 'a' },
    async record(cluster) {
      const healthy = await alone(cluster);
      await cluster.stop('a');
      await cluster.start('a', ['--web', '0', '--web-open']);
      return { healthy, faulty: await cluster.scrape() };
    },
  },
];

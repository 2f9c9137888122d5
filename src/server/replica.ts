import type { Address } from '../base/address.js';
import { checkId } from '../base/checks.js';
import { BaristaError, toBaristaError } from '../base/errors.js';
import { type Origin, originOf, type ReplicaId } from '../base/ids.js';
import { COMPACT_PERIOD_MS, EARLIEST_CLOCK_MS, HEARTBEAT_MS } from '../base/limits.js';
import type { Log } from '../base/log.js';
import type { Metrics } from '../base/metrics.js';
import { type Done, fail, promised, succeed } from '../base/outcome.js';
import { openGroup } from '../client/group/group-session.js';
import { LocalRoute } from '../client/session/local-route.js';
import type { BaristaSqlPorts, RunningBaristaSql } from '../gateways/barista-sql/start.js';
import { type GroupService, type GroupStatus, NO_GROUP } from '../group/host/calls.js';
import type { GroupDatabases, Locate } from '../group/host/ports.js';
import { ServedGroup } from '../group/host/served-group.js';
import type { RunningPostgres } from '../group/postgres/postgres.js';
import type { OrderName } from '../group/raft/election-policy.js';
import type { HubOptions } from '../hub/site/options.js';
import type { Uplink } from '../hub/site/uplink.js';
import type { Status } from '../kv/core/messages/admin.js';
import { type Answering, withAnswers } from '../kv/core/messages/calls.js';
import { PROTOCOL_VERSION } from '../kv/core/messages/messages.js';
import { Replica } from '../kv/core/replica/replica.js';
import { Driver } from '../kv/driver/driver.js';
import { LinkKeeper, type Peer } from '../kv/driver/link-keeper.js';
import { StallWatch } from '../kv/driver/loop/flush-gate.js';
import { linkCalls, served } from '../kv/driver/served.js';
import { DEFAULT_SETTINGS } from '../kv/driver/settings.js';
import { type KvOperation, kvMachineWith } from '../kv/machine/kv.js';
import type { Procedures } from '../kv/machine/procedures.js';
import type { CallListener } from '../net/call-listener.js';
import { machineClock } from '../net/system.js';
import type { TlsOptions } from '../net/tls/options.js';
import { ReplicaConnection } from '../rpc/client.js';
import type { RecordBackup } from '../rpc/record-backup.js';
import type { Listener } from '../rpc/server.js';
import { withoutReserved } from './access/reserved.js';
import { AccessControl } from './access-control.js';
import { ContentStore } from './attachments/content-store.js';
import { GRACE_MS_DEFAULT } from './attachments/limits.js';
import { AttachmentService } from './attachments/service.js';
import { LastBackup } from './backup/last-backup.js';
import { CertificateWatch, ownCertificates } from './certificates.js';
import type { DataOptions } from './data.js';
import type { Discovery } from './discovery/discovery.js';
import { type Environment, SYSTEM } from './environment.js';
import { FileGroupDisk } from './group-disk.js';
import { announcingInspections, servedInspections } from './inspection/inspections.js';
import { InspectionRelay } from './inspection/relay.js';
import { InspectionResponder } from './inspection/responder.js';
import { coreLimitsOf } from './memory-budget.js';
import { certificateFault, certificateNotices } from './metrics/certificate-notices.js';
import type { DiskWatch } from './metrics/disk-watch.js';
import { reachedFrom } from './reached-from.js';
import type { WebPortOptions } from './web/options.js';
import type { Web } from './web/web.js';

/**
 * If the clock is behind the last incarnation, the next one is at most this much higher, so that the clock soon catches
 * up.
 */
const INCARNATION_JITTER = 10_000;

/** The database for ReSqlite clients, which cannot select one. */
const RESQLITE_DATABASE = 'main';

export interface ReplicaOptions extends DataOptions {
  /** See `ReplicaConfig.maxDriftMs`. */
  readonly maxDriftMs?: number | null | undefined;
  readonly antiEntropyMs: number | null;
  /** See `DriverSettings`; absent: true. */
  readonly updateNotices?: boolean;
  /** The interval of heartbeats on idle links; absent: the default. */
  readonly heartbeatMs?: number | undefined;
  /** See `DriverSettings`; absent: no limit. */
  readonly blockingAnswersMax?: number;
  /** Sets the horizon of the cluster, in milliseconds; null: never. Absent: it is unchanged. */
  readonly horizonMs?: number | null | undefined;
  /** How long the content of an attachment is kept after its last reference is gone; absent: the default. */
  readonly attachmentGraceMs?: number | undefined;
  /** The address to listen on; port 0: the system picks one. Null: the replica does not listen. */
  readonly listen: Address | null;
  /** The replicas to sync with. Must be empty if `listen` is null. */
  readonly peers: readonly Peer[];
  /** The address at which peers reach the replica; null: the one it listens on. */
  readonly advertised: Address | null;
  /** True if a master runs the replica. The master then assigns its incarnations and manages its links. */
  readonly hasMaster: boolean;
  /** The merge procedures that the replica knows. More may be registered later. */
  readonly procedures: Procedures;
  /**
   * The certificates for listening and for connecting to peers; absent or null: no encryption and no authentication.
   */
  readonly tls?: TlsOptions | null;
  /** The signed records of the invitation that the replica is started with, by key; absent: it has none. */
  readonly invited?: ReadonlyMap<string, Uint8Array> | undefined;
  /** True to find and link the cluster's replicas on the local network. Requires `tls` and `listen`. */
  readonly discover?: boolean | undefined;
  /** The name of the group that the replica joins, in addition to its key-value store; absent: none. */
  readonly group?: string | undefined;
  /** The leader election protocol that the group must have; absent: any, and `raft` for a new group. */
  readonly order?: OrderName | undefined;
  /** True to also host the group's SQL databases. */
  readonly sql?: boolean | undefined;
  /** The port, on the host of `listen`, that serves the group's tree to metaDR clients; absent: none. */
  readonly metadrPort?: number | undefined;
  /** Runs PostgreSQL alongside the group member; absent: none. */
  readonly postgres?: PostgresRequest | undefined;
  /** The port that serves the group's database `main` to ReSqlite clients; absent: none. */
  readonly resqlitePort?: number | undefined;
  /** The ports, on the host of `listen`, that serve that PostgreSQL to Barista SQL clients; absent: none. */
  readonly baristaSql?: BaristaSqlPorts | undefined;
  /** The port for devices and the HTTP API; absent: none. */
  readonly web?: WebPortOptions | undefined;
  /** The hub that receives the cluster's changes; absent: none. */
  readonly hub?: HubOptions | undefined;
  readonly log: Log;
  readonly metrics?: Metrics;
  /** Called on a shutdown request over the network. */
  readonly onShutdown: () => void;
}

/** The options for running PostgreSQL alongside a replica. */
export interface PostgresRequest {
  /** The port for PostgreSQL clients; 0 picks a free one. */
  readonly port: number;
  /** The port on which PostgreSQL itself serves clients; 0: the system picks one. Absent: there is none. */
  readonly directPort?: number | undefined;
  /** The certificate files, with host names, presented to PostgreSQL clients; absent: none. */
  readonly tls?: { readonly cert: string; readonly key: string } | undefined;
  /** The directory of the PostgreSQL executables; null to search for them. */
  readonly programs: string | null;
}

/** Whether the replica is open to everyone, and when its certificates expire. */
type Access = Pick<Status, 'open' | 'certificatesEnd'>;

/** A replica in this process. */
export interface RunningReplica {
  readonly driver: Driver;
  /** The replica's service for in-process callers. */
  readonly service: Answering<KvOperation, Uint8Array>;
  /** The group's service for in-process callers. */
  readonly group: GroupService;
  readonly attachments: AttachmentService;
  readonly listener: Listener | null;
  /** The metaDR gateway; null if it has no port. */
  readonly metadr: CallListener | null;
  /** The local PostgreSQL; null if none was requested. */
  readonly postgres: RunningPostgres | null;
  /** The ReSqlite gateway; null if it has no port. */
  readonly resqlite: CallListener | null;
  /** The Barista SQL gateway; null if it has no port. */
  readonly baristaSql: RunningBaristaSql | null;
  /** The web endpoints; null until one is requested. */
  readonly web: Web | null;
  /** Loads the web modules on first use. */
  openWeb(): Promise<Web>;
  /** The connection to the hub; null if there is none. */
  readonly uplink: Uplink | null;
  origin(): Origin;
  status(done: Done<Status>): void;
  access(): Access;
  /** Why no client could connect now; null if clients can. */
  connectionFault(): string | null;
  /** The time since the last complete backup of this replica began; infinite if there is none. */
  backupAgeMs(): number;
  /** Reloads all certificates. If a file is invalid, the previous certificate stays in use. */
  reloadCertificates(): void;
  /** Closes links, connections and data, in this order, then calls `done`. */
  close(done: () => void): void;
}

/** Opens a replica's data, and listens if `listen` is set. If it rejects, everything it had opened is closed again. */
export async function startReplica(
  options: ReplicaOptions,
  environment: Environment = SYSTEM,
): Promise<RunningReplica> {
  for (const id of [options.id, options.cluster, options.group ?? options.cluster]) {
    const wrong = checkId(id);
    if (wrong !== null) throw wrong;
  }
  const { log, metrics, cluster, tieBreak, clock, retryWindowMs, history, maxDriftMs, antiEntropyMs } = options;
  const { clock: wallClock, steady, timers, random } = environment;
  const discovering = options.discover === true ? await import('./discovery/start.js') : null;
  discovering?.checkDiscovery(options);
  const certified = options.hasMaster ? null : cluster;
  const certificates = options.tls == null ? null : ownCertificates(options.tls, options.id, certified, log);
  const data = await environment.openData(options, log, metrics);
  const { storage } = data;
  const files = environment.openFiles(options);
  const abandon = async (thrown: unknown): Promise<never> => {
    await new Promise<void>((resolve) => data.close(resolve));
    throw thrown;
  };
  const { invited } = options;
  const parts = { cluster, self: () => data.id(), invited, storage, clock: wallClock, log };
  const control = certificates === null ? null : new AccessControl(certificates, parts);
  if (invited !== undefined && control?.isOfAnotherAuthority() === true) await abandon(otherAuthorityError(options));
  const contents = await ContentStore.open(files, log).catch(abandon);
  const kept = history === 'whole' ? { history } : {};
  const terms = { protocol: PROTOCOL_VERSION, cluster, tieBreak, clock, retryWindowMs, ...kept };
  const origin = (): Origin => originOf(data.id(), data.incarnation());
  const leavesCopies = !options.hasMaster;
  const machine = kvMachineWith(options.procedures);
  const life = data.beginRun(wallClock.now());
  const reincarnate = (done: Done<void>, latest: number, id: ReplicaId): void => {
    const after = Math.max(latest, data.incarnation()) + 1;
    const now = wallClock.now();
    // If the clock is behind, another copy of the same data may also take a new incarnation. A random step avoids a
    // collision.
    const jitter = options.hasMaster || now > after ? 0 : random.below(INCARNATION_JITTER);
    const next = options.hasMaster ? after : Math.max(now, after + jitter);
    try {
      data.renew(next, id);
    } catch (thrown) {
      return done(fail(toBaristaError(thrown, 'ERR_STORAGE')));
    }
    done(succeed(undefined));
  };
  // Every connection to another replica uses this dialer, so none reaches a revoked one.
  const secure = control?.dialer;
  const config = { life, terms, machine, storage, maxDriftMs, steady, earliestMs: EARLIEST_CLOCK_MS };
  let { horizonMs } = options;
  const { updateNotices = true } = options;
  const driver = new Driver({
    openReplica: (peers) => {
      const core = new Replica({
        ...config,
        limits: coreLimitsOf(options.memoryBytes),
        trust: control?.trust(),
        origin: origin(),
        peers,
        runId: random.below(2 ** 47),
      });
      if (horizonMs !== undefined) core.setHorizon(horizonMs, wallClock.now());
      // A new incarnation must not undo a setting that another replica has made since the start.
      horizonMs = undefined;
      return core;
    },
    reincarnate,
    storage,
    dialer: { dial: (peer, address) => environment.connect({ address, secure, expects: peer, isBudgeted: true }) },
    clock: wallClock,
    timers,
    log,
    metrics,
    settings: {
      ...DEFAULT_SETTINGS,
      leavesCopies,
      antiEntropyMs,
      updateNotices,
      heartbeatMs: updateNotices ? (options.heartbeatMs ?? HEARTBEAT_MS) : null,
      compactMs: antiEntropyMs === null ? null : COMPACT_PERIOD_MS,
      blockingAnswersMax: options.blockingAnswersMax ?? DEFAULT_SETTINGS.blockingAnswersMax,
    },
    onShutdown: options.onShutdown,
    onInspected: (peer) => responder?.fetchFrom(peer),
  });
  const attachments = new AttachmentService({
    store: contents,
    files,
    storage,
    driver,
    graceMs: options.attachmentGraceMs ?? GRACE_MS_DEFAULT,
    reach: ({ id, address }) => environment.connect({ address, secure, expects: id, isBudgeted: true }),
    steady,
    timers,
    log,
  });
  let listener: Listener | null = null;
  let metadr: CallListener | null = null;
  let postgres: RunningPostgres | null = null;
  let resqlite: CallListener | null = null;
  let baristaSql: RunningBaristaSql | null = null;
  let web: Web | null = null;
  let uplink: Uplink | null = null;
  let stalls: StallWatch | null = null;
  let keeper: LinkKeeper | null = null;
  let responder: InspectionResponder | null = null;
  const contactOf = (peer: ReplicaId) => driver.linkTo(peer)?.contact;
  const relay = new InspectionRelay({ contactOf, timers, firstNumber: Math.floor(wallClock.now()) });
  let discovery: Discovery | null = null;
  // A script may initialize a group from the replicas that its master runs.
  const groupName = options.group ?? (options.hasMaster ? cluster : undefined);
  const databases = options.sql === true ? await openDatabases(options.dataDir, log) : undefined;
  const locate: Locate = (peer, done) => {
    const own = options.advertised ?? listener?.address;
    if (own === undefined) done(fail(new BaristaError('ERR_CONN', 'the replica is not listening yet')));
    else if (peer === null) done(succeed(own));
    else reachedFrom(peer, own, done);
  };
  const controlPostgres: GroupService['controlPostgres'] = (command, done) => {
    if (postgres === null) done(fail(new BaristaError('ERR_CONN', 'PostgreSQL is still starting')));
    else postgres.control(command, done);
  };
  const groupDisk = options.dataDir === null ? null : new FileGroupDisk(options.dataDir, log, data.reopenedAs);
  const group =
    groupName === undefined
      ? null
      : new ServedGroup({
          name: groupName,
          disk: groupDisk,
          reach: (expects, address) => new ReplicaConnection({ address, secure, expects }),
          linkedAt: (replica) => driver.linkTo(replica as ReplicaId)?.address ?? null,
          needsLinks: options.hasMaster,
          isRevoked: (replica) => control?.isRevoked(replica) === true,
          locate: options.hasMaster ? undefined : locate,
          order: options.order,
          clock: { now: steady },
          timers,
          random,
          log,
          postgres: () => postgres?.state() ?? null,
          controlPostgres: options.postgres === undefined ? undefined : controlPostgres,
          postgresBackups: () => postgres?.backups ?? null,
          databases,
        });
  // The change may be noticed in the middle of a step of the core.
  certificates?.onChange(() => timers.soon(() => keeper?.retry()));
  const watch = certificates === null ? null : new CertificateWatch(certificates, log);
  const access = (): Access => {
    const isOpen = web?.isOpen === true || (certificates === null && listener?.isLocal === false);
    return { ...(isOpen && { open: true }), ...(certificates && { certificatesEnd: certificates.current().ends }) };
  };
  const onGone = (error: BaristaError): void => {
    log.warn({ code: error.code }, `${error.message}. ${error.advice}`);
    driver.refuseWrites(error);
    groupDisk?.refuse(error);
  };
  const disk = options.dataDir === null ? null : await watchDisk(options.dataDir, onGone);
  const noticesOfCertificates = ({ links }: Pick<Status, 'links'>): readonly string[] => {
    if (certificates === null) return [];
    const awaited = links.filter(({ peer }) => !driver.isRetired(peer) && !driver.isRevoked(peer));
    return certificateNotices(certificates.current(), certificates.peers, awaited, Date.now());
  };
  const status = (done: Done<Status>): void =>
    driver.status((outcome) => {
      if (!outcome.ok) return done(outcome);
      const { notices = [], ...rest } = outcome.value;
      const all = [
        ...(disk?.notice == null ? [] : [disk.notice]),
        ...noticesOfCertificates(rest),
        ...(control?.notices() ?? []),
        ...(discovery?.notices ?? []),
        ...(uplink?.notices ?? []),
        ...(group?.notices ?? []),
        ...notices,
      ];
      const devices = web && { devices: web.counts().connected, ...(web.url !== null && { web: web.url }) };
      done(succeed({ ...rest, notices: all, accepted: driver.accepted, ...access(), ...devices }));
    });
  const lastBackup = new LastBackup(options.dataDir, log);
  const recordBackup: RecordBackup = ({ ageMs }, done, principal) => {
    const refusal = control?.refusalToRecordBackup(principal) ?? null;
    if (refusal !== null) return done(fail(refusal));
    try {
      lastBackup.record(ageMs, wallClock.now());
    } catch (thrown) {
      return done(fail(toBaristaError(thrown, 'ERR_STORAGE')));
    }
    done(succeed(undefined));
  };
  const local = withoutReserved(
    withAnswers<KvOperation, Uint8Array>(driver, { ...attachments.calls, ...linkCalls(driver, () => keeper) }),
  );
  let isClosed = false;
  const openWeb = async (): Promise<Web> => {
    const { Web } = await import('./web/web.js');
    if (isClosed) throw new BaristaError('ERR_CLOSED', `replica ${options.id} was closed`);
    const [hasCertificates, isInMemory] = [certificates !== null, options.dataDir === null];
    web ??= new Web({
      driver,
      machine,
      service: local,
      attachments,
      hasCertificates,
      isInMemory,
      clock: wallClock,
      timers,
      log,
    });
    return web;
  };
  const close = (done: () => void): void => {
    isClosed = true;
    web?.close();
    disk?.close();
    watch?.close();
    control?.close();
    metadr?.close();
    resqlite?.close();
    baristaSql?.close();
    uplink?.close();
    stalls?.close();
    relay.close();
    responder?.close();
    discovery?.close();
    keeper?.close();
    driver.close();
    const released = attachments.close();
    const closeStore = (): void => void released.then(() => data.close(done));
    const closeData = (): void => (group === null ? closeStore() : group.close(closeStore));
    const closeListener = (): void => (listener === null ? closeData() : listener.close(closeData));
    // PostgreSQL closes first, because handing over the primary role needs the group.
    if (postgres === null) closeListener();
    else void postgres.close().finally(closeListener);
  };
  try {
    if (options.listen !== null) {
      const { host, port } = options.listen;
      const stallWatch = new StallWatch({ clock: machineClock, timers }, retryWindowMs);
      stalls = stallWatch;
      const ofStore = served(driver, stallWatch, () => keeper);
      const pull = announcingInspections(ofStore.pull, relay);
      const open = withoutReserved({ ...ofStore, ...attachments.calls, status, pull });
      responder = new InspectionResponder({
        self: () => data.id(),
        service: open,
        reach: (expects) => {
          const address = driver.linkTo(expects)?.address;
          return address === undefined ? null : new ReplicaConnection({ address, secure, expects, isBudgeted: true });
        },
      });
      const inspections = servedInspections(relay, control);
      const service = { ...(control?.guard(open) ?? open), arriving: () => driver.arriving() };
      if (group !== null) await promised<void>((done) => group.open(done));
      const answers = group === null ? NO_GROUP : (control?.guardGroup(group) ?? group);
      const serving = {
        host,
        port,
        service,
        group: answers,
        recordBackup,
        inspections,
        tls: certificates,
        log,
        metrics,
      };
      const listening = await promised<Listener>((done) => environment.listen(serving, done));
      listener = listening;
      if (group !== null && options.metadrPort !== undefined) {
        const { listenToMetadr } = await import('../gateways/metadr/listener.js');
        metadr = await listenToMetadr({ host, port: options.metadrPort }, group, log);
      }
      if (group !== null && options.postgres !== undefined) {
        const { startPostgres } = await import('../group/postgres/postgres.js');
        const { port: postgresPort, programs } = options.postgres;
        postgres = await startPostgres(
          {
            listen: { host, port: postgresPort },
            directPort: options.postgres.directPort ?? null,
            tls: options.postgres.tls,
            programs,
            dataDir: options.dataDir,
          },
          {
            group,
            reach: (expects, address) => new ReplicaConnection({ address, secure, expects }),
            secure,
            access: control?.postgresAccess(),
            isRevoked: (replica) => control?.isRevoked(replica) === true,
            log,
          },
        );
      }
      if (group !== null && options.resqlitePort !== undefined) {
        const { listenToResqlite } = await import('../gateways/resqlite/listener.js');
        const database = openGroup(new LocalRoute(cluster, driver, group)).sql(RESQLITE_DATABASE);
        resqlite = await listenToResqlite({ host, port: options.resqlitePort }, database, log);
      }
      if (group !== null && postgres !== null && options.baristaSql !== undefined) {
        const { startBaristaSql } = await import('../gateways/barista-sql/start.js');
        const hostOf = async (): Promise<string> => {
          const { members, number } = await promised<GroupStatus>((done) => group.groupState(undefined, done));
          return members.find((member) => member.number === number)?.address.host ?? host;
        };
        baristaSql = await startBaristaSql(options.baristaSql, { host, postgres: postgres.address, hostOf }, log);
      }
      const { peers, advertised } = options;
      for (const { id, address: at } of peers) {
        if (id !== null)
          await promised<void>((done) => driver.link({ peer: id, address: at, incarnation: null }, done));
      }
      if (!options.hasMaster) {
        keeper = new LinkKeeper(peers, {
          driver,
          cluster,
          origin,
          reach: (at) => environment.connect({ address: at, secure, isBudgeted: true }),
          reachedFrom: (peer, done) =>
            advertised === null ? reachedFrom(peer, listening.address, done) : done(succeed(advertised)),
          store: data.links,
          // A peer configured without an id must be probed for it.
          probes: antiEntropyMs !== null || peers.some(({ id }) => id === null),
          discovers: options.discover,
          clock: { now: steady },
          timers,
          log,
        });
        discovery =
          discovering?.startDiscovery(listening.address, {
            driver,
            keeper,
            cluster,
            origin,
            reach: (address, expects) => environment.connect({ address, secure, expects, isBudgeted: true }),
            isRevoked: (replica) => control?.isRevoked(replica) === true,
            clock: { now: steady },
            timers,
            log,
          }) ?? null;
      }
    }
    if (options.web !== undefined) await (await openWeb()).listen(options.web);
    if (options.hub !== undefined) {
      const { connectToHub } = await import('../hub/site/connect.js');
      uplink = connectToHub(options.hub, { driver, certificates, log });
    }
  } catch (thrown) {
    await new Promise<void>((resolve) => close(resolve));
    throw thrown;
  }
  return {
    driver,
    service: local,
    attachments,
    group: group ?? NO_GROUP,
    listener,
    metadr,
    postgres,
    resqlite,
    baristaSql,
    get web() {
      return web;
    },
    openWeb,
    uplink,
    origin,
    status,
    access,
    connectionFault: () => {
      if (listener?.isFull === true) return 'it has reached its limit of connections';
      return certificates === null ? null : certificateFault(certificates.current(), Date.now());
    },
    backupAgeMs: () => lastBackup.ageMs(wallClock.now()),
    reloadCertificates: () => {
      certificates?.reload();
      postgres?.reloadCertificate();
      web?.reloadCertificate();
    },
    close,
  };
}

/** Two clusters can have the same name and the same IDs, and a sync would merge their data for good. */
function otherAuthorityError({ dataDir, id }: DataOptions): BaristaError {
  const message = `${dataDir} belongs to a replica ${id} of a cluster with another CA than that of the invitation`;
  const advice =
    'Choose another directory. If the CA was rotated, start once with both CA certificates in --tls-ca (library: tls.ca).';
  return new BaristaError('ERR_IDENTITY', message, { advice });
}

async function watchDisk(dataDir: string, onGone: (error: BaristaError) => void): Promise<DiskWatch> {
  // Replicas in memory do not load this module.
  const { DiskWatch } = await import('./metrics/disk-watch.js');
  return new DiskWatch(dataDir, onGone);
}

async function openDatabases(dataDir: string | null, log: Log): Promise<GroupDatabases> {
  const { openMemberDatabases } = await import('../group/sqlite/databases.js');
  return openMemberDatabases(dataDir, log);
}

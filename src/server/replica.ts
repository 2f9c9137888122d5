import { isWebAddress } from '../base/address.js';
import { checkId } from '../base/checks.js';
import { BaristaError } from '../base/errors.js';
import type { Origin, ReplicaId } from '../base/ids.js';
import type { Done } from '../base/outcome.js';
import { succeed } from '../base/outcome.js';
import type { Traffic } from '../base/traffic.js';
import type { RunningBaristaSql } from '../gateways/barista-sql/start.js';
import { type GroupService, NO_GROUP } from '../group/host/calls.js';
import type { RunningPostgres } from '../group/postgres/postgres.js';
import type { HubCalls } from '../hub/protocol.js';
import type { Uplink } from '../hub/site/uplink.js';
import type { Status } from '../kv/core/messages/admin.js';
import { type Answering, withAnswers } from '../kv/core/messages/calls.js';
import type { Driver } from '../kv/driver/driver.js';
import { linkCalls } from '../kv/driver/served.js';
import type { KvOperation } from '../kv/machine/kv.js';
import type { CallListener } from '../net/call-listener.js';
import type { FleetMember } from '../rpc/fleet.js';
import type { Listener } from '../rpc/server.js';
import { withoutReserved } from './access/reserved.js';
import { Assembly } from './assembly/assembly.js';
import { openGroupPorts, openMember } from './assembly/group.js';
import { listen, openLinks } from './assembly/network.js';
import type { ReplicaOptions } from './assembly/options.js';
import { type Access, accessOf, connectionFaultOf, noticesOfAccess, statusOf } from './assembly/status.js';
import { openStore, type Store } from './assembly/store.js';
import type { AttachmentService } from './attachments/service.js';
import { CertificateWatch, logCertificateNotices } from './certificates.js';
import { type Environment, SYSTEM } from './environment.js';
import { checkPorts, refusalToServe } from './protection.js';
import type { Web } from './web/web.js';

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
  /** Opens a further connection to the hub, which the caller closes; null if there is no hub. */
  readonly openHubLink: (() => HubCalls) | null;
  /** The connection to the hub; null if there is none. */
  readonly uplink: Uplink | null;
  origin(): Origin;
  status(done: Done<Status>): void;
  fleet(done: Done<readonly FleetMember[]>): void;
  access(): Access;
  /** Why no client could connect now; null if clients can. */
  connectionFault(): string | null;
  /** The time since the last complete backup of this replica began; infinite if there is none. */
  backupAgeMs(): number;
  /** What a peer has cost, or with null the hub. */
  trafficOf(peer: ReplicaId | null): Traffic | undefined;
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
  const onWeb = options.peers.find(({ address }) => isWebAddress(address));
  if (onWeb !== undefined && options.tls == null)
    throw (await import('../net/tunnel.js')).needsCertificates(onWeb.address);
  if (options.discover === true) (await import('./discovery/start.js')).checkDiscovery(options);
  await checkPorts(options, environment);
  const assembly = new Assembly(options, environment);
  try {
    return await openParts(assembly);
  } catch (thrown) {
    await new Promise<void>((resolve) => assembly.close(resolve));
    throw thrown;
  }
}

/** Opens the parts of a replica in order. The assembly closes them in reverse. */
async function openParts(assembly: Assembly): Promise<RunningReplica> {
  const { options, environment, opened } = assembly;
  const store = await openStore(assembly);
  const { driver, attachments, certificates } = store;
  await openMember(assembly, store);
  if (certificates !== null) assembly.add(new CertificateWatch(certificates, options.log));
  if (options.dataDir !== null) await watchDisk(assembly, store, options.dataDir);
  if (options.listen !== null) {
    const { address } = await listen(assembly, store, options.listen);
    await openGroupPorts(assembly, store, options.listen.host);
    await openLinks(assembly, store, address);
  }
  const service = withoutReserved(
    withAnswers<KvOperation, Uint8Array>(driver, {
      ...attachments.calls,
      ...linkCalls(driver, () => opened.keeper ?? null),
    }),
  );
  if (options.web !== undefined)
    await (await openWeb(assembly, store, service)).listen(options.web, opened.listener?.accept);
  let openHubLink: RunningReplica['openHubLink'] = null;
  if (options.hub !== undefined) {
    const { connectToHub } = await import('../hub/site/connect.js');
    const { sitePermissions } = await import('./access/revocation-records.js');
    const permissions = store.control === null ? undefined : sitePermissions(store.control);
    const { uplink, link, drops } = connectToHub(
      { ...options.hub, proxy: options.proxy },
      { driver, certificates, permissions, limit: store.limits.hub, log: options.log },
    );
    opened.uplink = assembly.add(uplink);
    opened.drops = assembly.add(drops);
    openHubLink = () => link.another();
    opened.hubMeter = link.meter;
    opened.hubCertificatesEnd = () => link.certificatesEnd();
  }
  if ((certificates ?? options.web?.tls ?? options.postgres?.tls ?? options.hub) !== undefined)
    assembly.add(logCertificateNotices(() => noticesOfAccess(store, opened), options.log));
  return {
    driver,
    service,
    openHubLink,
    attachments,
    group: opened.group ?? NO_GROUP,
    listener: opened.listener ?? null,
    metadr: opened.metadr ?? null,
    postgres: opened.postgres ?? null,
    resqlite: opened.resqlite ?? null,
    baristaSql: opened.baristaSql ?? null,
    get web() {
      return opened.web ?? null;
    },
    openWeb: () => openWeb(assembly, store, service),
    uplink: opened.uplink ?? null,
    origin: store.origin,
    status: (done) => statusOf(store, opened, done),
    fleet: (done) => (opened.fleet === undefined ? done(succeed([])) : opened.fleet.table(done)),
    access: () => accessOf(store, opened),
    connectionFault: () => connectionFaultOf(store, opened),
    trafficOf: (peer) => (peer === null ? opened.hubMeter?.traffic : store.meters.trafficOf(peer)),
    backupAgeMs: () => store.lastBackup.ageMs(environment.clock.now()),
    reloadCertificates: () => {
      certificates?.reload();
      opened.postgres?.reloadCertificate();
      opened.web?.reloadCertificate();
    },
    close: (done) => assembly.close(done),
  };
}

/** Refuses writes once the data directory is gone. */
async function watchDisk(assembly: Assembly, { driver }: Store, dataDir: string): Promise<void> {
  const { options, opened } = assembly;
  // Replicas in memory do not load this module.
  const { DiskWatch } = await import('./metrics/disk-watch.js');
  const onGone = (error: BaristaError): void => {
    options.log.warn({ code: error.code }, `${error.message}. ${error.advice}`);
    driver.refuseWrites(error);
    opened.groupDisk?.refuse(error);
  };
  opened.disk = assembly.add(new DiskWatch(dataDir, onGone));
}

async function openWeb(
  assembly: Assembly,
  { data, driver, machine, attachments, certificates }: Store,
  service: Answering<KvOperation, Uint8Array>,
): Promise<Web> {
  const { options, environment, opened } = assembly;
  const { Web } = await import('./web/web.js');
  if (assembly.isClosed) throw new BaristaError('ERR_CLOSED', `replica ${options.id} was closed`);
  const refusal = refusalToServe(options, data.storage);
  if (refusal !== null) throw refusal;
  opened.web ??= assembly.add(
    new Web({
      driver,
      machine,
      service,
      attachments,
      hasCertificates: certificates !== null,
      isInMemory: options.dataDir === null,
      proxy: options.proxy,
      clock: environment.clock,
      timers: environment.timers,
      log: options.log,
    }),
  );
  return opened.web;
}

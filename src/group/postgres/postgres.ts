import type { Socket } from 'node:net';
import { join } from 'node:path';
import type { Address } from '../../base/address.js';
import { BaristaError, toBaristaError } from '../../base/errors.js';
import type { Log } from '../../base/log.js';
import { assert, type Done, fail, succeed } from '../../base/outcome.js';
import { endOfPem } from '../../net/tls/expiry.js';
import type { PostgresBackupSource } from '../host/backup-source.js';
import type { PostgresCommand } from '../host/postgres-command.js';
import type { Symptom } from '../host/symptoms.js';
import { PostgresBackups } from './backups.js';
import type { MemberState } from './failover/ports.js';
import { PostgresMember } from './member.js';
import { MemberGroup, type MemberGroupParts } from './member-group.js';
import { PostgresProxy, type ProxySecurity } from './proxy/proxy.js';
import { isTrustedClient } from './proxy/trusted-clients.js';
import { PostgresControl } from './server/control.js';
import { type CertificatePaths, HostCertificate } from './server/host-certificate.js';
import { findInstallation, versionOfData } from './server/installation.js';
import { Workspace } from './server/workspace.js';

export interface PostgresOptions {
  /** The address of the proxy; port 0: the system picks one. */
  readonly listen: Address;
  /** The port on which PostgreSQL itself serves clients; 0: the system picks one. Null: there is none. */
  readonly directPort: number | null;
  /** The certificate with host names that clients are shown; absent: that of the replica, if it has one. */
  readonly tls?: CertificatePaths | undefined;
  /** The networks whose clients need no password under a `trust` rule, like those of this machine. */
  readonly trusted: readonly string[];
  /** The directory of PostgreSQL's binaries; null: search for them. */
  readonly programs: string | null;
  /** The data directory of the replica; null: the database is deleted when the replica exits. */
  readonly dataDir: string | null;
}

interface PostgresParts extends ProxySecurity, MemberGroupParts {
  readonly log: Log;
}

/** The PostgreSQL beside a member of a group. */
export interface RunningPostgres {
  /** The address of the proxy. */
  readonly address: Address;
  /** True if a client at the other end of this connection needs no password under a `trust` rule. */
  trusts(client: Socket): boolean;
  readonly backups: PostgresBackupSource;
  state(): MemberState | null;
  symptoms(): readonly Symptom[];
  /** False while the primary does not respond to this standby, whose lag may then be greater than it reports. */
  knowsLag(): boolean;
  /** Executes a command of `barista postgres`. */
  control(command: PostgresCommand, done: Done<void>): void;
  /** Reloads the host certificate for the direct port. The proxy checks the files at each connection. */
  reloadCertificate(): void;
  /** When the host certificate expires, in Unix milliseconds; infinite if there is none. */
  certificateEnd(): number;
  close(): Promise<void>;
}

/** Runs a PostgreSQL beside a member, and a proxy that connects clients to the primary. */
export async function startPostgres(
  { listen, directPort, tls, trusted, programs, dataDir }: PostgresOptions,
  parts: PostgresParts,
): Promise<RunningPostgres> {
  const { secure, access, log } = parts;
  if (access !== undefined && trusted.length > 0) {
    const advice = 'Remove --postgres-trust: with certificates, every client needs one, or a password.';
    throw new BaristaError('ERR_OPTION', '--postgres-trust cannot be used with certificates', { advice });
  }
  const certificate = tls === undefined ? undefined : new HostCertificate(tls, log);
  const version = dataDir === null ? null : versionOfData(join(dataDir, 'postgres', 'data'));
  const workspace = new Workspace(await findInstallation(programs, version), dataDir, log);
  const group = new MemberGroup(parts);
  const direct = { host: listen.host, port: directPort, isSecure: secure !== undefined, certificate };
  const member: PostgresMember = new PostgresMember({
    group,
    workspace,
    direct,
    secure,
    log,
    endSessions: () => proxy.endSessions(),
  });
  const proxy: PostgresProxy = new PostgresProxy(member, { secure, access, certificate, trusted }, log);
  const backups = new PostgresBackups({ member, group, secure, version: () => workspace.installation.version });
  const close = async (): Promise<void> => {
    backups.close();
    await member.stop();
    proxy.close();
    group.close();
    workspace.close();
  };
  try {
    await member.server.open();
    const address = await proxy.listen(listen);
    member.start(address.port);
    assert(member.agent !== null, 'a started member has an agent');
    const commands = new PostgresControl(group, member.agent, member.server, log);
    const control: RunningPostgres['control'] = (command, done) =>
      void commands.execute(command).then(
        () => done(succeed(undefined)),
        (thrown: unknown) => done(fail(toBaristaError(thrown, 'ERR_STORAGE'))),
      );
    const reloadCertificate = (): void => {
      if (certificate !== undefined) member.server.reloadCertificate();
    };
    const certificateEnd = (): number => endOfPem(certificate?.current().cert);
    const knowsLag = (): boolean => member.primaryWatch.state !== null;
    return {
      address,
      trusts: (client) => isTrustedClient(client, trusted),
      backups,
      state: () => member.state(),
      symptoms: () => member.symptoms,
      knowsLag,
      control,
      reloadCertificate,
      certificateEnd,
      close,
    };
  } catch (thrown) {
    await close();
    throw thrown;
  }
}

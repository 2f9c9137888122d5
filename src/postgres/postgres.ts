import type { Address } from '../base/address.js';
import type { Log } from '../base/log.js';
import type { MemberState } from '../failover/ports.js';
import { Door, type DoorSecurity } from './door.js';
import { findInstallation } from './installation.js';
import { PostgresMember } from './member.js';
import { MemberGroup, type MemberGroupParts } from './member-group.js';
import { Workspace } from './workspace.js';

export interface PostgresOptions {
  /** The address of the proxy; port 0: the system picks one. */
  readonly listen: Address;
  /** The port on which PostgreSQL itself serves clients; 0: the system picks one. Null: there is none. */
  readonly directPort: number | null;
  /** The folder of PostgreSQL's programs; null: they are looked for. */
  readonly programs: string | null;
  /** The data directory of the replica; null: the database ends with the replica. */
  readonly dataDir: string | null;
}

interface PostgresParts extends DoorSecurity, MemberGroupParts {
  readonly log: Log;
}

/** The PostgreSQL beside a member of a group. */
export interface RunningPostgres {
  /** The address of the proxy. */
  readonly address: Address;
  state(): MemberState | null;
  close(): Promise<void>;
}

/** Runs a PostgreSQL beside a member, and a proxy that connects clients to the primary. */
export async function startPostgres(
  { listen, directPort, programs, dataDir }: PostgresOptions,
  parts: PostgresParts,
): Promise<RunningPostgres> {
  const { secure, access, log } = parts;
  const workspace = new Workspace(await findInstallation(programs), dataDir, log);
  const group = new MemberGroup(parts);
  const direct = { host: listen.host, port: directPort, isSecure: secure !== undefined };
  const member: PostgresMember = new PostgresMember({
    group,
    workspace,
    direct,
    secure,
    log,
    endSessions: () => door.endSessions(),
  });
  const door: Door = new Door(member, { secure, access }, log);
  const close = async (): Promise<void> => {
    await member.stop();
    door.stopListening();
    door.close();
    group.close();
    workspace.close();
  };
  try {
    await member.server.open();
    const address = await door.listen(listen);
    member.start(address.port);
    return { address, state: () => member.state(), close };
  } catch (thrown) {
    await close();
    throw thrown;
  }
}

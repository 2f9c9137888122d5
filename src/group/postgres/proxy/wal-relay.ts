import { chmodSync, rmSync } from 'node:fs';
import { connect, createServer, type Server, type Socket } from 'node:net';
import type { Address } from '../../../base/address.js';
import { dial } from '../../../net/dial.js';
import type { SecureDialer } from '../../../net/secure-dialer.js';
import { readOpening } from './first-message.js';
import { requestAsMember } from './member-handshake.js';
import { type MemberRequest, writeStartup } from './messages.js';
import { pump } from './pump.js';

/** The timeout for connecting to another member. */
const REACH_MS_MAX = 5_000;

/** The idle time before TCP keepalive probes start, in milliseconds. */
export const KEEPALIVE_MS = 10_000;

/** The name under which a standby connects to the relay, which replaces it. */
export const FOLLOWER = 'walreceiver';

/** How a primary is reached. */
export interface Primary {
  readonly epoch: number;
  /** Its member number and replica ID. */
  readonly member: number;
  readonly replica: string;
  /** The address of its proxy. */
  readonly address: Address;
  /** The number of the member that connects, and the secret with which it proves that. */
  readonly from: number;
  readonly secret: string | undefined;
}

/** Connects to the primary at another member. Resolves to null if it is unreachable or refuses. */
export async function connectToPrimary(
  primary: Primary,
  wants: MemberRequest['wants'],
  secure: SecureDialer | undefined,
): Promise<Socket | null> {
  const security = secure === undefined ? {} : { secure, expects: primary.replica };
  const socket = await new Promise<Socket | null>((resolve) => {
    const timer = setTimeout(() => {
      cancel();
      resolve(null);
    }, REACH_MS_MAX);
    const cancel = dial(
      primary.address,
      (outcome) => {
        clearTimeout(timer);
        resolve(outcome.ok ? outcome.value : null);
      },
      security,
    );
  });
  if (socket === null) return null;
  socket.on('error', () => undefined).setKeepAlive(true, KEEPALIVE_MS);
  if (await requestAsMember(socket, { wants, epoch: primary.epoch, member: primary.from }, primary.secret))
    return socket;
  socket.destroy();
  return null;
}

/** Pipes two sockets to each other. */
export function join(a: Socket, b: Socket): void {
  pump(a, b);
  pump(b, a);
}

/**
 * The Unix socket through which the local standby reaches the primary. Closing it is the fence that keeps out all WAL
 * of a former primary.
 */
export class WalRelay {
  readonly #server: Server;
  readonly #secure: SecureDialer | undefined;
  readonly #joined = new Set<Socket>();
  #primary: Primary | null = null;
  #name = '';
  #refusals = 0;

  constructor(secure: SecureDialer | undefined) {
    this.#secure = secure;
    this.#server = createServer((socket) => {
      socket.on('error', () => undefined);
      void this.#relay(socket).catch(() => socket.destroy());
    });
  }

  async listen(path: string): Promise<void> {
    if (this.#server.listening) this.#server.close();
    rmSync(path, { force: true });
    await new Promise<void>((resolve, reject) => {
      this.#server.once('error', reject).listen(path, resolve);
    });
    // The directory's permissions restrict access.
    chmodSync(path, 0o777);
  }

  /** The number of connections that were refused since the relay was closed. */
  get refusals(): number {
    return this.#refusals;
  }

  /** Starts relaying to a primary. The standby appears there under `name`. */
  open(primary: Primary, name: string): void {
    this.#disconnect();
    this.#primary = primary;
    this.#name = name;
  }

  close(): void {
    this.#primary = null;
    this.#refusals = 0;
    this.#disconnect();
  }

  end(): void {
    this.close();
    this.#server.close();
  }

  #disconnect(): void {
    for (const socket of this.#joined) socket.destroy();
    this.#joined.clear();
  }

  async #relay(socket: Socket): Promise<void> {
    const primary = this.#primary;
    if (primary === null) {
      this.#refusals += 1;
      socket.destroy();
      return;
    }
    const opening = await readOpening(socket);
    if (opening?.first.kind !== 'startup') return void socket.destroy();
    const { version, parameters } = opening.first;
    const isFollower = parameters.get('application_name') === FOLLOWER;
    const named = isFollower ? new Map(parameters).set('application_name', this.#name) : parameters;
    const upstream = await connectToPrimary(primary, 'wal', this.#secure);
    if (upstream === null || this.#primary !== primary) {
      upstream?.destroy();
      socket.destroy();
      return;
    }
    this.#joined.add(socket);
    socket.on('close', () => this.#joined.delete(socket));
    upstream.write(writeStartup(version, named));
    join(socket, upstream);
  }
}

/** Connects to a Unix socket. Resolves to null on failure. */
export async function connectToSocket(path: string): Promise<Socket | null> {
  return new Promise((resolve) => {
    const socket = connect(path);
    socket.once('error', () => resolve(null)).once('connect', () => resolve(socket));
  });
}

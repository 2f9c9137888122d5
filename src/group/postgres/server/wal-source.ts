import { existsSync } from 'node:fs';
import type { Log } from '../../../base/log.js';
import { backoffMs } from '../../../base/retry/backoff.js';
import type { SecureDialer } from '../../../net/secure-dialer.js';
import type { Upstream } from '../failover/ports.js';
import { type DirectPort, streamingPassword } from '../proxy/direct-port.js';
import { FOLLOWER, type Primary, WalRelay } from '../proxy/wal-relay.js';
import { quoted } from './configuration.js';
import { OWN_ROLE } from './control-connection.js';
import type { Instance } from './instance.js';
import { RELAY_PORT, type Workspace } from './workspace.js';

/** The name of a standby whose acknowledgements do not count. */
const JOINING = 'barista_joining';

/** A standby that has not streamed directly for this many milliseconds returns to the relay. */
const DIRECT_STALL_MS = 3_000;
/** The pause before a direct connection is tried again. It doubles up to the maximum. */
const DIRECT_RETRY_MS = 250;
const DIRECT_RETRY_MS_MAX = 60_000;

export const STANDBY_PREFIX = 'barista_';

/** Returns the proxy of a primary; null if that member is not known. */
export type LocatePrimary = (upstream: Upstream) => Primary | null;

/**
 * Decides where a standby gets its WAL: directly from the primary's PostgreSQL if that is reachable, else through the
 * relay and the primary's proxy. While it is fenced, the standby is pointed at the relay, which is closed.
 */
export class WalSource {
  /** The `primary_conninfo` that leads to the relay. */
  readonly relayed: string;
  readonly #relay: WalRelay;
  readonly #workspace: Workspace;
  readonly #direct: DirectPort;
  readonly #locate: LocatePrimary;
  readonly #log: Log;
  /** Identifies the current source; null while the standby is fenced. */
  #followed: string | null = null;
  #refusalsNeeded = 1;
  #attempt = { count: 0, dueAt: 0 };
  #streamedAt = 0;

  constructor(
    workspace: Workspace,
    direct: DirectPort,
    locate: LocatePrimary,
    secure: SecureDialer | undefined,
    log: Log,
  ) {
    this.relayed = `host=${quoted(workspace.sockets)} port=${RELAY_PORT} user=${OWN_ROLE} application_name=${FOLLOWER}`;
    this.#relay = new WalRelay(secure);
    this.#workspace = workspace;
    this.#direct = direct;
    this.#locate = locate;
    this.#log = log;
  }

  /** Creates the relay's socket and its folder, unless they exist. A cleaner of temporary files may delete them at any time. */
  async listen(): Promise<void> {
    const path = this.#workspace.socketOf(RELAY_PORT);
    this.#workspace.restoreSockets();
    if (!existsSync(path)) await this.#relay.listen(path);
  }

  /** True once a fenced standby has asked the relay for WAL, which it does after it has replayed all that it has. */
  get isExhausted(): boolean {
    return this.#relay.refusals >= this.#refusalsNeeded;
  }

  /** Prepares for a server that is about to start. */
  reset(): void {
    this.#followed = null;
    this.#refusalsNeeded = 1;
    this.#relay.close();
  }

  fence(instance: Instance | null): void {
    if (this.#followed === null) return;
    this.#followed = null;
    this.#relay.close();
    if (instance !== null) this.#switchTo(instance, this.relayed);
  }

  /** Opens the relay for PostgreSQL's tools. */
  openForTools(upstream: Upstream): void {
    this.follow(null, upstream, null);
  }

  /** Points the standby at a primary. It may be called again and again. Returns true if the source has changed. */
  follow(instance: Instance | null, upstream: Upstream, member: number | null): boolean {
    const primary = this.#locate(upstream);
    if (primary === null) return false;
    const name = member === null ? JOINING : `${STANDBY_PREFIX}${member}`;
    const followed = JSON.stringify([primary, name, upstream.directPort, upstream.secret]);
    const isChanged = followed !== this.#followed;
    if (isChanged) {
      this.#followed = followed;
      this.#attempt = { count: 0, dueAt: 0 };
      this.#relay.open(primary, name);
      if (instance !== null) this.#switchTo(instance, this.relayed);
    }
    const { directPort, secret, epoch } = upstream;
    const isDue = instance?.pinned.source === this.relayed && performance.now() >= this.#attempt.dueAt;
    if (!isDue || member === null || directPort === undefined || secret === undefined) return isChanged;
    const attempt = this.#attempt;
    attempt.dueAt = Number.POSITIVE_INFINITY;
    const connected = this.#direct.sourceFor(primary.address.host, directPort, streamingPassword(secret, epoch), name);
    connected
      .then((source) => {
        if (source === null || this.#followed !== followed || this.#attempt !== attempt) return;
        this.#streamedAt = performance.now();
        // An empty password makes libpq read the password file, even if the user has set PGPASSWORD.
        this.#switchTo(instance, `${source} password=''`);
        this.#log.info({}, 'this member streams WAL directly from the primary');
      })
      .catch(() => undefined)
      .finally(() => {
        attempt.dueAt = performance.now() + backoffMs(DIRECT_RETRY_MS, attempt.count++, DIRECT_RETRY_MS_MAX);
      });
    return isChanged;
  }

  /** Notes whether the standby streams. */
  observe(instance: Instance, isStreaming: boolean): void {
    const now = performance.now();
    if (isStreaming) this.#streamedAt = now;
    if (now <= this.#streamedAt + DIRECT_STALL_MS || instance.pinned.source === this.relayed) return;
    this.#switchTo(instance, this.relayed);
    // The port may accept Barista's trial and still fail the standby, which would then never stay on the relay.
    this.#attempt.dueAt = now + backoffMs(DIRECT_STALL_MS, this.#attempt.count, DIRECT_RETRY_MS_MAX);
  }

  close(): void {
    this.#relay.end();
  }

  #switchTo(instance: Instance, source: string): void {
    if (instance.pinned.source === source) return;
    // A reload restarts the WAL receiver even if there is WAL left to replay. Its first request then proves nothing.
    this.#refusalsNeeded = 2;
    instance.pin({ source });
    instance.postmaster.wake();
  }
}

import { BaristaError } from '../../base/errors.js';
import type { Cancel } from '../../base/time.js';
import type { VersionVector } from '../../kv/core/model/version-vector.js';
import type { Rewind } from '../../kv/core/reads/claimed-state.js';
import { PROGRESS_WAIT_MS } from '../protocol/limits.js';
import type { Channel } from '../protocol/messages.js';
import { type ConnectionContext, DeviceConnection } from './connection.js';
import { OutdatedDevices } from './outdated-devices.js';
import type { Authorize, DeviceCounts, DeviceServiceOptions, Grant } from './ports.js';

/** How often the connections are checked for silence and expired tokens. One timer serves all of them. */
const CHECK_MS = 15_000;

/** Serves devices from a replica, over any transport. It keeps nothing about a device that is not connected. */
export class DeviceService<G extends Grant = Grant> {
  readonly counts: DeviceCounts = { accepted: 0, refused: 0, states: 0, rejected: 0 };
  readonly outdated: OutdatedDevices;
  readonly #context: ConnectionContext<G>;
  readonly #connections = new Set<DeviceConnection<G>>();
  #cancelCheck: Cancel | null = null;
  #isSearching = false;

  constructor(options: DeviceServiceOptions<G>) {
    this.outdated = new OutdatedDevices(options.clock, options.log);
    this.#context = {
      ...options,
      counts: this.counts,
      outdated: this.outdated,
      search: (cursor) => this.#search(cursor),
    };
  }

  get connections(): ReadonlySet<DeviceConnection<G>> {
    return this.#connections;
  }

  /** Starts a connection. The transport passes it each message, and closes it when the channel ends. */
  connect(channel: Channel, authorize: Authorize<G>, rewind: Rewind = 'after-wait'): DeviceConnection<G> {
    const connection: DeviceConnection<G> = new DeviceConnection(this.#context, channel, authorize, rewind, () => {
      this.#connections.delete(connection);
      if (this.#connections.size > 0) return;
      this.#cancelCheck?.();
      this.#cancelCheck = null;
    });
    this.#connections.add(connection);
    this.#checkLater();
    return connection;
  }

  close(): void {
    const error = new BaristaError('ERR_CLOSED', 'the server is stopping');
    for (const connection of [...this.#connections]) connection.fail(error);
  }

  #checkLater(): void {
    if (this.#connections.size === 0) return;
    this.#cancelCheck ??= this.#context.timers.after(CHECK_MS, () => {
      this.#cancelCheck = null;
      for (const connection of [...this.#connections]) connection.checkTime();
      this.#checkLater();
    });
  }

  /** Waiting for a write to be stable makes the replica pull from its peers, and ask them for reports. */
  #search(cursor: VersionVector): void {
    const { host } = this.#context;
    if (this.#isSearching) return;
    const [missing] = host.feeds.core.reader.claimed.seen.missing(cursor)?.entries() ?? [];
    if (missing === undefined) return;
    this.#isSearching = true;
    const [origin, acceptTime] = missing;
    const stamp = { origin, acceptTime };
    host.writeState({ stamp, holders: 0, stable: true, budgetMs: PROGRESS_WAIT_MS }, () => {
      this.#isSearching = false;
    });
  }
}

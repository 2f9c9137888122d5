import { type Address, formatAddress } from '../../base/address.js';
import { BaristaError } from '../../base/errors.js';
import type { ReplicaId } from '../../base/ids.js';
import { promised } from '../../base/outcome.js';
import { quoted } from '../../base/printable.js';
import { secureDialer } from '../../net/secure-dialer.js';
import { optionsOfReplica } from '../../net/tls/folder.js';
import type { TlsOptions } from '../../net/tls/options.js';
import { ReplicaConnection } from '../../rpc/client.js';
import type { Sandbox } from '../console/sandbox.js';
import type { ClusterRequest } from './cluster-command.js';
import { addressOf, type Listening, type Running, startReplica } from './cluster-process.js';

/** Milliseconds that a replica may take to accept a link to another. */
export const LINK_TIMEOUT_MS = 10_000;
/** Milliseconds that a replica may take to stop before it is killed. */
const STOP_MS_MAX = 10_000;

/** The replicas of `barista cluster`, as child processes, each linked with every other. */
export class LocalCluster implements Sandbox {
  readonly #request: ClusterRequest;
  readonly #onExit: (id: string, how: string) => void;
  readonly #running = new Map<string, Running>();
  /** Where each replica listens, or did before it stopped. Empty until all have started. */
  readonly #listening = new Map<string, Listening>();
  readonly #cut = new Set<string>();
  readonly #stopping = new WeakSet<Running>();
  /** The last change. Changes run one after another, so that the links end up as the last one says. */
  #changed: Promise<unknown> = Promise.resolve();

  /** `onExit` reports a replica that exits without being asked to. */
  constructor(request: ClusterRequest, onExit: (id: string, how: string) => void) {
    this.#request = request;
    this.#onExit = onExit;
  }

  /** Starts and links the replicas. Returns null if one has reported why it could not start. */
  async open(): Promise<readonly Listening[] | null> {
    const started = Array.from({ length: this.#request.replicas }, (_, at) => this.#spawn(String(at + 1)));
    const listening = await Promise.all(started.map(addressOf));
    if (!listening.every((one) => one !== null)) return null;
    for (const [at, one] of listening.entries()) this.#listening.set(String(at + 1), one);
    const ids = [...this.#listening.keys()];
    await Promise.all(ids.map((id) => this.#applyLinks(id, ids)));
    for (const running of started) this.#reportExit(running);
    return listening;
  }

  /** A replica exits when its standard input closes, which happens however this process exits. */
  async close(): Promise<void> {
    for (const { process } of this.#running.values()) process.stdin.destroy();
    await this.exited();
  }

  async exited(): Promise<void> {
    await Promise.all([...this.#running.values()].map(({ exited }) => exited));
  }

  reloadCertificates(): void {
    if (this.#listening.size > 0) for (const { process } of this.#running.values()) process.kill('SIGHUP');
  }

  /** A replica's own certificate has all permissions at that replica. */
  tlsAt(address: Address): TlsOptions | null {
    const { tls } = this.#request;
    const [id = '1'] =
      [...this.#listening].find(([, one]) => formatAddress(one.address) === formatAddress(address)) ?? [];
    return tls && optionsOfReplica(tls, id);
  }

  has(id: string): boolean {
    return this.#listening.has(id);
  }

  isStopped(id: string): boolean {
    return this.has(id) && !this.#running.has(id);
  }

  isCut(a: string, b: string): boolean {
    return this.#cut.has(pairOf(a, b));
  }

  setLinks(id: string, peers: readonly string[], isCut: boolean): Promise<void> {
    return this.#change([id, ...peers], async () => {
      for (const peer of peers) this.#cut[isCut ? 'add' : 'delete'](pairOf(id, peer));
      await Promise.all([this.#applyLinks(id, peers), ...peers.map((peer) => this.#applyLinks(peer, [id]))]);
    });
  }

  stop(id: string): Promise<void> {
    return this.#change([id], async () => {
      const running = this.#running.get(id);
      if (running === undefined) return;
      running.process.stdin.destroy();
      const timer = setTimeout(() => running.process.kill('SIGKILL'), STOP_MS_MAX);
      this.#stopping.add(running);
      await running.exited;
      clearTimeout(timer);
    });
  }

  start(id: string): Promise<void> {
    return this.#change([id], async () => {
      if (this.#running.has(id)) return;
      const running = this.#spawn(id);
      if ((await addressOf(running)) === null) {
        await running.exited;
        const advice = 'The terminal of barista cluster shows the reason.';
        throw new BaristaError('ERR_START', `replica ${id} did not start`, { advice });
      }
      this.#reportExit(running);
      // Its links may have been cut or healed while it was stopped.
      await this.#applyLinks(id, [...this.#listening.keys()]);
    });
  }

  #change(ids: readonly string[], work: () => Promise<void>): Promise<void> {
    const unknown = ids.find((id) => !this.has(id));
    if (unknown !== undefined) {
      return Promise.reject(
        new BaristaError('ERR_OPTION', `barista cluster did not start a replica ${quoted(unknown)}`),
      );
    }
    const done = this.#changed.then(work);
    this.#changed = done.catch(() => undefined);
    return done;
  }

  #spawn(id: string): Running {
    const running = startReplica(Number(id), this.#request, this.#listening.get(id));
    this.#running.set(id, running);
    void running.exited.then(() => this.#running.delete(id));
    return running;
  }

  #reportExit(running: Running): void {
    void running.exited.then((how) => this.#stopping.has(running) || this.#onExit(running.id, how));
  }

  /** Links a running replica to each of the peers, or unlinks it if that link is cut. */
  async #applyLinks(id: string, peers: readonly string[]): Promise<void> {
    const address = this.#listening.get(id)?.address;
    if (address === undefined || !this.#running.has(id)) return;
    using connection = new ReplicaConnection({ address, secure: secureDialer(this.tlsAt(address)) });
    for (const [other, { address }] of this.#listening) {
      if (other === id || !peers.includes(other)) continue;
      const peer = other as ReplicaId;
      await promised<void>((done) =>
        this.isCut(id, other)
          ? connection.unlink({ peer }, LINK_TIMEOUT_MS, done)
          : connection.link({ peer, address, incarnation: null }, LINK_TIMEOUT_MS, done),
      );
    }
  }
}

function pairOf(a: string, b: string): string {
  return [a, b].sort().join(' ');
}

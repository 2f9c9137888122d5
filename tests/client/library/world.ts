import { once } from 'node:events';
import { mkdtempSync, rmSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { createInterface } from 'node:readline';
import { setTimeout as delay } from 'node:timers/promises';
import { execa } from 'execa';
import { afterAll, beforeAll, expect } from 'vitest';
import type { Address } from '../../../src/base/address.js';
import type { ReplicaId } from '../../../src/base/ids.js';
import { promised } from '../../../src/base/outcome.js';
import { type Client, type ConnectOptions, connect } from '../../../src/client/library.js';
import type { StabilizeReply } from '../../../src/kv/core/messages/admin.js';
import { ReplicaConnection } from '../../../src/rpc/client.js';
import { type ClockKind, openReplica } from '../../../src/server/library.js';
import { CLI } from '../../support/barista.js';
import { isLong } from '../../support/length.js';
import type { World } from './codes.js';
import { type Given, Reached } from './reached.js';

const PATIENCE_MS = 30_000;

/** Lets every clock pass what any replica has stamped: writes stamped within one millisecond may be ordered by their replicas' names. */
export const nextMoment = (): Promise<void> => delay(5);

/** Replicas with their data on disk, and a program's handle to each. */
export interface LibraryReplica {
  readonly id: string;
  /** The program's view: the replica itself, or a client of only that replica. */
  readonly sessions: Given;
  readonly address: Address;
  /** The process that it runs in. */
  readonly pid: number;
}

export interface ReplicaSettings {
  /** Null, the default: replicas exchange writes only on `sync`. */
  readonly antiEntropyMs?: number | null;
  readonly cluster?: string;
  readonly retryWindowMs?: number;
  readonly clock?: ClockKind;
  readonly history?: 'pruned' | 'whole';
  /** A module of merge procedures. */
  readonly procedures?: string;
}

/** What all programs of this test file have reached. */
export const REACHED: Readonly<Record<World, Reached>> = { embedded: new Reached(), remote: new Reached() };

/** One of the two worlds that a program may run in: embedded or remote. */
export abstract class LibraryWorld {
  readonly folder = mkdtempSync(join(tmpdir(), 'barista-library-'));
  readonly #admins = new Map<string, ReplicaConnection>();
  readonly #given: AsyncDisposable[] = [];

  protected abstract readonly reached: Reached;
  protected abstract open(id: string, settings: ReplicaSettings): Promise<LibraryReplica>;

  /** Opens a replica in this process. */
  protected async openHere(id: string, { procedures, ...settings }: ReplicaSettings) {
    const module = procedures === undefined ? { default: [] } : await import(procedures);
    const replica = await openReplica({
      procedures: module.default,
      id,
      dataDir: join(this.folder, id),
      listen: 0,
      antiEntropyMs: null,
      ...settings,
    });
    const { address } = replica;
    if (address === null) throw new Error('it does not listen');
    return { replica, address };
  }

  /** Stops what is left once all the programs' handles are closed. */
  protected abstract end(): Promise<void>;

  /** Its data is in the folder of its id. */
  async start(id: string, settings: ReplicaSettings = {}): Promise<LibraryReplica> {
    const replica = await this.open(id, settings);
    return { ...replica, sessions: this.give(replica.sessions) };
  }

  /** The program's view, with its calls and error codes recorded. It is closed with the world. */
  protected give<T extends Given>(sessions: T): T {
    const given = this.reached.through('replica', sessions);
    this.#given.push(given);
    return given;
  }

  async link(a: LibraryReplica, b: LibraryReplica): Promise<void> {
    for (const [one, other] of [
      [a, b],
      [b, a],
    ] as const) {
      const request = { peer: other.id as ReplicaId, address: other.address, incarnation: null };
      await promised<void>((done) => this.admin(one).link(request, PATIENCE_MS, done));
    }
  }

  /** `to` pulls what `from` holds. */
  async sync(from: LibraryReplica, to: LibraryReplica, compact = false): Promise<void> {
    const request = { peers: [from.id as ReplicaId], budgetMs: PATIENCE_MS, compact };
    const until = performance.now() + PATIENCE_MS;
    for (;;) {
      const { outcomes } = await promised<StabilizeReply>((done) =>
        this.admin(to).stabilize(request, PATIENCE_MS, done),
      );
      const error = outcomes.find((outcome) => outcome.error !== null)?.error ?? null;
      if (error === null) return;
      // A replica may be slow to reply on a busy machine.
      if (error.code !== 'ERR_TIMEOUT' || performance.now() > until) throw new Error(`${error.code}: ${error.message}`);
    }
  }

  admin({ id, address }: LibraryReplica): ReplicaConnection {
    const known = this.#admins.get(id);
    if (known !== undefined) return known;
    const connection = new ReplicaConnection({ address });
    this.#admins.set(id, connection);
    return connection;
  }

  async close(): Promise<void> {
    for (const admin of this.#admins.values()) admin.close();
    for (const given of this.#given) await given[Symbol.asyncDispose]();
    await this.end();
    rmSync(this.folder, { recursive: true, force: true });
  }
}

/** Replicas in this process. */
export class EmbeddedWorld extends LibraryWorld {
  protected readonly reached = REACHED.embedded;

  protected async open(id: string, settings: ReplicaSettings): Promise<LibraryReplica> {
    const { replica, address } = await this.openHere(id, settings);
    return { id, sessions: replica, address, pid: process.pid };
  }

  protected async end(): Promise<void> {}
}

/** Each replica at the other end of a connection, and in the long run in a process of its own. */
export class RemoteWorld extends LibraryWorld {
  readonly #ends: (() => Promise<unknown>)[] = [];
  protected readonly reached = REACHED.remote;

  /** Another client of its replicas, or of their proxies. */
  async connect(options: ConnectOptions): Promise<Client> {
    return this.give(await this.reached.opening(connect(options)));
  }

  protected async open(id: string, settings: ReplicaSettings): Promise<LibraryReplica> {
    const { host, port, pid } = await (isLong ? this.#startProcess(id, settings) : this.#startHere(id, settings));
    const client = await connect({ endpoints: [`${host}:${port}`] });
    return { id, sessions: client, address: { host, port }, pid };
  }

  async #startHere(id: string, settings: ReplicaSettings): Promise<Address & { readonly pid: number }> {
    const { replica, address } = await this.openHere(id, settings);
    this.#ends.push(() => replica.close());
    return { ...address, pid: process.pid };
  }

  async #startProcess(
    id: string,
    {
      antiEntropyMs = null,
      cluster = 'default',
      retryWindowMs = 600_000,
      clock = 'hybrid',
      history = 'pruned',
      procedures,
    }: ReplicaSettings,
  ): Promise<Address & { readonly pid: number }> {
    const exchange = antiEntropyMs === null ? 'off' : `${antiEntropyMs}ms`;
    const data = ['--data-dir', join(this.folder, id), '--cluster', cluster, '--anti-entropy', exchange];
    const terms = ['--retry-window', `${retryWindowMs}ms`, '--clock', clock, '--history', history];
    const merging = procedures === undefined ? [] : ['--procedures', procedures];
    const server = execa(process.execPath, [CLI, 'server', '--id', id, '--lifeline', ...data, ...terms, ...merging], {
      reject: false,
      stdin: 'pipe',
      stderr: 'inherit',
    });
    this.#ends.push(async () => {
      server.kill('SIGKILL');
      await server;
    });
    const [line] = (await once(createInterface({ input: server.stdout }), 'line')) as [string];
    return JSON.parse(line) as Address & { readonly pid: number };
  }

  protected async end(): Promise<void> {
    await Promise.all(this.#ends.map((end) => end()));
  }
}

/**
 * Runs a suite in a world with two replicas, `a` and `b`, which sync only on demand, and checks that there is no
 * unhandled rejection.
 */
export function useTwoReplicas(
  make: () => LibraryWorld,
  take: (world: LibraryWorld, a: LibraryReplica, b: LibraryReplica) => void,
): void {
  let world: LibraryWorld;
  const rejections: unknown[] = [];
  const note = (reason: unknown): number => rejections.push(reason);

  beforeAll(async () => {
    process.on('unhandledRejection', note);
    world = make();
    const [a, b] = await Promise.all([world.start('a'), world.start('b')]);
    await world.link(a, b);
    await world.sync(a, b);
    await world.sync(b, a);
    take(world, a, b);
  });

  afterAll(async () => {
    await world.close();
    process.off('unhandledRejection', note);
    expect(rejections).toEqual([]);
  });
}

/** What a call rejected with. */
export async function errorOf(call: Promise<unknown>): Promise<{ readonly code: string; readonly advice: string }> {
  const outcome = await call.then(
    () => null,
    (thrown: unknown) => thrown,
  );
  if (outcome instanceof Error && 'code' in outcome && 'advice' in outcome) return outcome as never;
  throw new Error(`not rejected with a coded error: ${outcome}`);
}

/** Polls until `holds`. */
export async function eventually(what: string, holds: () => boolean | Promise<boolean>): Promise<void> {
  const until = performance.now() + PATIENCE_MS;
  while (!(await holds())) {
    if (performance.now() > until) throw new Error(`in vain: ${what}`);
    await delay(10);
  }
}

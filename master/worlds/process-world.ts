import { mkdtempSync, rmSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join, resolve } from 'node:path';
import { setTimeout as delay } from 'node:timers/promises';
import type { Address } from '../../src/base/address.js';
import { BaristaError } from '../../src/base/errors.js';
import { fileError } from '../../src/base/file-error.js';
import type { ReplicaId } from '../../src/base/ids.js';
import { type Done, promised } from '../../src/base/outcome.js';
import type { Channel, ChannelEvents, Dial } from '../../src/device/protocol/messages.js';
import { secureDialer } from '../../src/net/secure-dialer.js';
import { systemClock, systemTimers } from '../../src/net/system.js';
import { optionsOfReplica } from '../../src/net/tls/folder.js';
import type { ReplicaConnection } from '../../src/rpc/client.js';
import type { ClusterOptions, ErrorSink } from '../cluster/cluster.js';
import { checkedProcedures } from './checked-procedures.js';
import { PatientConnection } from './processes/patient-connection.js';
import { ReplicaProcess } from './processes/replica-process.js';
import { Run } from './processes/run.js';
import type { Admin, DevicePlatform, ReplicaHandle, ScriptConnection, World } from './world.js';

/** Runs replicas as local processes that communicate by Thrift over loopback. */
export class ProcessWorld implements World {
  readonly #options: ClusterOptions;
  readonly #run: Run;
  readonly #dataDir: string | null;
  readonly #errors: ErrorSink;
  readonly #processes = new Set<ReplicaProcess>();
  /** The error of each replica's clock in milliseconds, by the name of its folder. */
  readonly #clockOffsets = new Map<string, number>();
  #isClosed = false;
  #dial: Dial | null = null;

  readonly keepsData: boolean;
  readonly isPatient: boolean;
  readonly simulation = null;

  /** A shell's `fg` continues every process of the job, including the replicas that the script has paused. */
  readonly #keepPaused = (): void => {
    for (const replica of this.#processes) replica.keepPaused();
  };

  constructor(options: ClusterOptions, errors: ErrorSink) {
    const { dataDir, durable = false, basePort } = options;
    this.#options = options;
    this.#errors = errors;
    this.isPatient = options.isPatient === true;
    this.keepsData = dataDir !== null || durable;
    const temporary = durable && dataDir === null ? temporaryDirectory() : null;
    this.#run = Run.open({ basePort, warn: (message) => errors.warn(message) });
    this.#dataDir = dataDir === null ? temporary : join(resolve(dataDir), this.#run.id);
    process.on('SIGCONT', this.#keepPaused);
  }

  startReplica(id: ReplicaId, incarnation: number, onDeath: (error: BaristaError) => void): ReplicaHandle {
    if (this.#isClosed) throw new BaristaError('ERR_CLOSED', `replica ${id} did not start: the run has ended`);
    const {
      tieBreak,
      clock,
      retryWindowMs,
      history,
      maxDriftMs,
      antiEntropyMs,
      updateNotices = true,
      procedureFiles = [],
      tls = null,
      web = false,
    } = this.#options;
    // An id may have characters that a file name may not.
    const folder = `${Buffer.from(id).toString('hex')}.${incarnation}`;
    const dataDir = this.#dataDir === null ? null : join(this.#dataDir, folder);
    const onUnexpectedExit = (error: BaristaError): void => {
      this.#errors.report(error);
      onDeath(error);
    };
    const replica = ReplicaProcess.start({
      run: this.#run,
      id,
      incarnation,
      tieBreak,
      clock,
      retryWindowMs,
      history,
      maxDriftMs,
      dataDir,
      antiEntropyMs,
      updateNotices,
      clockOffsetMs: this.#clockOffsets.get(folder) ?? 0,
      log: this.#errors.log,
      procedureFiles,
      tls,
      web,
      onUnexpectedExit,
    });
    this.#processes.add(replica);
    void replica.exited.then(() => this.#processes.delete(replica));
    // The master authenticates to a replica with that replica's own certificate.
    const secure = secureDialer(tls && optionsOfReplica(tls, id));
    const onClockSet = (offsetMs: number): void => void this.#clockOffsets.set(folder, offsetMs);
    const shouldWait = (): boolean => this.isPatient && !replica.isPaused;
    const open = (address: Address): ReplicaConnection =>
      new PatientConnection({ address, name: `server ${id}`, secure }, shouldWait);
    return new ProcessHandle(replica, open, () => this.#dial as Dial, onClockSet);
  }

  async devicePlatform(): Promise<DevicePlatform> {
    const { web = false, tls = null, procedureFiles = [] } = this.#options;
    if (tls !== null) {
      const advice = 'Run the script without --tls-cert.';
      throw new BaristaError(
        'ERR_OPTION',
        'the devices of a script have no tokens, which replicas with certificates require',
        { advice },
      );
    }
    if (!web) {
      const advice = 'Run the script with --web, or with --world simulated.';
      throw new BaristaError('ERR_OPTION', 'the replicas have no web port for devices', { advice });
    }
    const [{ dialThrough }, { procedures }] = await Promise.all([
      import('../../src/device/node/dial.js'),
      checkedProcedures(procedureFiles, (message) => this.#errors.warn(message)),
    ]);
    this.#dial = (server, events) => dialThrough(undefined)(server, events);
    return { clock: systemClock, timers: systemTimers, procedures };
  }

  answer<T>(call: (done: Done<T>) => void): Promise<T> {
    return promised(call);
  }

  async sleep(ms: number, signal?: AbortSignal): Promise<void> {
    // The only rejection is that of the signal.
    await delay(ms, undefined, { signal }).catch(() => undefined);
  }

  async close(): Promise<void> {
    this.#isClosed = true;
    process.off('SIGCONT', this.#keepPaused);
    await Promise.all([...this.#processes].map((replica) => replica.kill()));
    await this.#run.close();
    const isTemporary = this.#options.dataDir === null;
    if (isTemporary && this.#dataDir !== null) rmSync(this.#dataDir, { recursive: true, force: true });
  }
}

function temporaryDirectory(): string {
  try {
    return mkdtempSync(join(tmpdir(), 'barista-data-'));
  } catch (thrown) {
    throw fileError('ERR_OPTION', thrown, 'create a data directory in', tmpdir());
  }
}

class ProcessHandle implements ReplicaHandle {
  readonly ready: Promise<Address>;
  readonly #process: ReplicaProcess;
  readonly #open: (address: Address) => ReplicaConnection;
  readonly #dial: () => Dial;
  readonly #onClockSet: (offsetMs: number) => void;
  #address: Address | null = null;
  #admin: ReplicaConnection | null = null;

  constructor(
    replica: ReplicaProcess,
    open: (address: Address) => ReplicaConnection,
    dial: () => Dial,
    onClockSet: (offsetMs: number) => void,
  ) {
    this.#onClockSet = onClockSet;
    this.#dial = dial;
    this.#process = replica;
    this.#open = open;
    this.ready = replica.ready.then((address) => {
      this.#address = address;
      return address;
    });
    this.ready.catch(() => {});
  }

  get admin(): Admin {
    this.#admin ??= this.#connect();
    return this.#admin;
  }

  connectClient(): ScriptConnection {
    return this.#connect();
  }

  dialDevice(_device: string, events: ChannelEvents): Channel {
    return this.#dial()(this.#process.webUrl ?? '', events);
  }

  async setClock(offsetMs: number): Promise<void> {
    await this.#process.setClock(offsetMs);
    this.#onClockSet(offsetMs);
  }

  pause(): Promise<void> {
    return this.#process.pause();
  }

  async resume(): Promise<void> {
    this.#process.resume();
  }

  async kill(): Promise<void> {
    this.#admin?.close();
    await this.#process.kill();
  }

  #connect(): ReplicaConnection {
    if (this.#address === null) throw new RangeError('a replica is reached only once it is ready');
    return this.#open(this.#address);
  }
}

import { type ChildProcess, spawn } from 'node:child_process';
import { fileURLToPath } from 'node:url';
import { DISK_FAILS, DISK_STATUS } from './disk-fault.js';
import { decodeReport, encodeOrders, frameSplitter, type Order, type Report } from './messages.js';

/** The program of the process. It stands beside the built form of this file. */
const PROGRAM = new URL('./sql-process.js', import.meta.url);
/** The same program, for tests that run the source. */
const BUILT_PROGRAM = new URL('../../../../dist/src/group/sqlite/process/sql-process.js', import.meta.url);

export interface ProcessEvents {
  /** Called with each report. The first one says that the database is open: it has the answer to order 0. */
  readonly onReport: (report: Report) => void;
  /** Called once when the process has ended, for whatever reason. */
  readonly onEnd: (why: string) => void;
}

/** A process that has a database open. */
export interface RunningDatabase {
  /** Sends an order, together with all others of this turn. */
  send(order: Order): void;
  /** Ends the process at once, whatever it does. */
  kill(): void;
}

export type StartDatabase = (path: string, part: 'writer' | 'reader', events: ProcessEvents) => RunningDatabase;

export class SqlProcess implements RunningDatabase {
  readonly #child: ChildProcess;
  /** The orders of this turn. */
  #orders: Order[] = [];

  constructor(path: string, part: 'writer' | 'reader', { onReport, onEnd }: ProcessEvents) {
    const program = fileURLToPath(import.meta.url.endsWith('.ts') ? BUILT_PROGRAM : PROGRAM);
    // Node would parse these certificates first, and the process uses none.
    const env = { ...process.env, NODE_EXTRA_CA_CERTS: undefined };
    this.#child = spawn(process.execPath, ['--expose-gc', program, path, part], {
      env,
      stdio: ['pipe', 'pipe', 'inherit'],
    });
    this.#child.stdout?.on('data', reportsTo(onReport));
    // An order to a process that has ended is lost, and `onEnd` tells.
    this.#child.stdin?.on('error', () => undefined);
    this.#child.once('error', ({ message }) => onEnd(message));
    this.#child.once('close', (status, signal) =>
      onEnd(signal ?? (status === DISK_STATUS ? DISK_FAILS : `status ${status}`)),
    );
  }

  send(order: Order): void {
    this.#orders.push(order);
    if (this.#orders.length > 1) return;
    process.nextTick(() => {
      const orders = this.#orders;
      this.#orders = [];
      for (const frame of encodeOrders(orders)) this.#child.stdin?.write(frame);
    });
  }

  kill(): void {
    this.#child.kill('SIGKILL');
  }
}

/** Returns a function that takes the output of a process, and hands on the reports in it. */
export function reportsTo(onReport: ProcessEvents['onReport']): (data: Buffer) => void {
  const frames = frameSplitter();
  const changes: Uint8Array[] = [];
  return (data) => {
    for (const message of frames.split(data)) {
      const part = decodeReport(message);
      changes.push(...part.changes);
      if (part.isWhole) onReport({ ...part, changes: changes.splice(0) });
    }
  };
}

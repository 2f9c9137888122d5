import { BasePorts } from './base-ports.js';
import { newRunId, RunRecord } from './run-records.js';
import { Watchdog } from './watchdog.js';

interface RunOptions {
  /** The first port to use; null: the system picks the ports. */
  readonly basePort: number | null;
  /** Receives warnings about problems that do not stop the run. */
  readonly warn: (message: string) => void;
}

/** The common state of one master's replica processes: a name, a record, a watchdog, and ports. */
export class Run {
  readonly id = newRunId();
  readonly #record: RunRecord;
  readonly #watchdog: Watchdog;
  readonly #ports: BasePorts | null;

  private constructor(options: RunOptions) {
    this.#record = RunRecord.create(this.id, options.warn);
    this.#watchdog = new Watchdog(this.id, this.#record.path);
    this.#ports = options.basePort === null ? null : new BasePorts(options.basePort);
  }

  static open(options: RunOptions): Run {
    return new Run(options);
  }

  /**
   * Returns the port for the next replica; 0: the system picks it. Throws ERR_PORT_IN_USE if the run has used all its
   * ports.
   */
  takePort(): number {
    return this.#ports?.take() ?? 0;
  }

  releasePort(port: number): void {
    this.#ports?.release(port);
  }

  /** Records that a replica process was started. The port is 0 until it is known. */
  started(pid: number, port: number, id: string): void {
    this.#record.replica(pid, port, id);
    void this.#watchdog.watch(pid);
  }

  listening(pid: number, port: number, id: string): void {
    this.#record.replica(pid, port, id);
  }

  /** Resolves when this process is registered with the watchdog. Await it before pausing the process. */
  secure(pid: number): Promise<void> {
    return this.#watchdog.watch(pid);
  }

  exited(pid: number): void {
    this.#watchdog.forget(pid);
    this.#record.exited(pid);
  }

  /** Stops the watchdog and removes the record. The replicas must be killed first. */
  async close(): Promise<void> {
    await this.#watchdog.close();
    this.#record.remove();
  }
}

import { type Job, type Outcome, type Progress, RUN_MS_MAX } from '../messages.js';

/** An outdated job gets this long to end, since a new worker must first compile all its code. */
const GRACE_MS = 400;

export interface WorkerEvents {
  progress(runs: number): void;
  outcome(outcome: Outcome, job: Job): void;
  /** The job has ended without an outcome. */
  aborted(reason: string): void;
}

/** Runs jobs in a worker, and reports only on the latest. */
export class ScriptWorker {
  readonly #url: string;
  readonly #events: WorkerEvents;
  #worker: Worker | null = null;
  #running: Job | null = null;
  #next: Job | null = null;
  #timer = 0;

  constructor(code: string, events: WorkerEvents) {
    this.#url = URL.createObjectURL(new Blob([code], { type: 'text/javascript' }));
    this.#events = events;
  }

  run(job: Job): void {
    if (this.#running === null) return this.#start(job);
    if (this.#next === null) this.#abortAfter(GRACE_MS, '');
    this.#next = job;
  }

  stop(reason: string): void {
    this.#next = null;
    this.#abort(reason);
  }

  #start(job: Job): void {
    this.#running = job;
    this.#next = null;
    this.#worker ??= new Worker(this.#url);
    this.#worker.onmessage = ({ data }: MessageEvent<Outcome | Progress>) => this.#take(data, job);
    this.#worker.onerror = ({ message }) =>
      this.#abort(`The run failed: ${message ?? 'the browser refused the worker'}`);
    this.#worker.postMessage(job);
    this.#limitRun();
  }

  #take(message: Outcome | Progress, job: Job): void {
    if (message.kind === 'outcome') return this.#end(() => this.#events.outcome(message, job));
    if (this.#next !== null) return;
    this.#limitRun();
    this.#events.progress(message.runs);
  }

  #limitRun(): void {
    this.#abortAfter(RUN_MS_MAX, `Stopped: the script did not end within ${RUN_MS_MAX / 1000} s.`);
  }

  #abortAfter(ms: number, reason: string): void {
    clearTimeout(this.#timer);
    this.#timer = window.setTimeout(() => this.#abort(reason), ms);
  }

  #abort(reason: string): void {
    if (this.#worker !== null) this.#worker.onmessage = null;
    this.#worker?.terminate();
    this.#worker = null;
    this.#end(() => this.#events.aborted(reason));
  }

  #end(report: () => void): void {
    clearTimeout(this.#timer);
    this.#running = null;
    if (this.#next === null) report();
    else this.#start(this.#next);
  }
}

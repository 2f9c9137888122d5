import { pickOf, type Random, seededRandom } from '../../../base/random.js';
import type { StorageLimits } from '../../../disk/limits.js';
import { type Checksum, segmentName } from '../../../disk/write-ahead-log.js';
import { type KvOperation, kvOperationCodec } from '../../../kv/machine/kv.js';
import { DurableStorage } from '../../../kv/storage/durable.js';
import { inspectLog, inspectTable, reassessTable } from '../../../kv/storage/repair.js';
import type { DiskFault } from '../actions.js';
import type { SimProcess } from '../process.js';
import type { Scheduler } from '../scheduler.js';
import { FaultyDirectory } from './faulty-directory.js';
import { MemoryTable } from './memory-table.js';

/** The longest sync and the longest commit of the table on a slow disk, in milliseconds. */
const SYNC_MS_MAX = 4;
const COMMIT_MS_MAX = 40;

export interface SimDiskParts {
  readonly seed: number;
  readonly scheduler: Scheduler;
  readonly checksum: Checksum;
  /** Replaces some of `STORAGE_LIMITS`. */
  readonly limits: Partial<StorageLimits>;
  /** Called for each fault that took effect. */
  readonly onFault: (kind: string) => void;
  /** Called synchronously when power is lost. */
  readonly onDown: () => void;
}

/** A machine's disk: the files of a data directory, and the table. Its speed and sizes are drawn from its seed. */
export class SimDisk {
  readonly #parts: SimDiskParts;
  readonly #random: Random;
  readonly #directory: FaultyDirectory;
  readonly #table: MemoryTable;
  /** True if disk calls complete synchronously. */
  readonly #isQuick: boolean;
  readonly #limits: Partial<StorageLimits>;
  readonly #logOptions: { readonly sectorBytes: number; readonly segmentBytesMax: number };
  #process: SimProcess | null = null;
  #slowMs = 0;
  /** The number of pending syncs. */
  #syncing = 0;
  /** Says which commits fail; null: none. */
  #commitFault: { nth: number; readonly lasting: boolean } | null = null;

  /** `from` has the initial content; absent: the disk is empty. */
  constructor(parts: SimDiskParts, from?: { readonly directory: FaultyDirectory; readonly table: MemoryTable }) {
    this.#parts = parts;
    const random = seededRandom(parts.seed);
    this.#random = random;
    const pick = (values: readonly number[]): number => pickOf(values, random);
    const drawn = pick([64, 512]);
    // A copy may end with a torn write, which recovery recognizes only by whole sectors.
    const sectorBytes = from?.directory.sectorBytes ?? drawn;
    this.#isQuick = random.below(3) === 0;
    this.#limits = {
      ...parts.limits,
      checkpointLogBytes: pick([4_000, 30_000, 300_000]),
      commitKeys: pick([2, 50, 2_048]),
    };
    this.#logOptions = { sectorBytes, segmentBytesMax: pick([4_000, 40_000, 400_000]) };
    this.#directory = new FaultyDirectory(random.below(1_000_000_000), {
      sectorBytes,
      answers: (call, answer) => this.answer(call, answer),
      onDown: () => {
        parts.onFault('power-in-call');
        parts.onDown();
      },
    });
    for (const name of from?.directory.names() ?? []) {
      this.#directory.store(name, from?.directory.contents(name) ?? new Uint8Array());
    }
    this.#table = from?.table.copy() ?? new MemoryTable();
    this.#table.holdCommits = !this.#isQuick;
    this.#table.onHeld = () => this.#later(1 + this.#random.below(COMMIT_MS_MAX), () => this.#endCommit());
  }

  /** True from a loss of power in a call until `end`. */
  get isDown(): boolean {
    return this.#directory.isDown;
  }

  /** True while a sync is in progress. */
  get isSyncing(): boolean {
    return this.#syncing > 0;
  }

  /** Opens the storage for a process. The disk's callbacks run as steps of that process. */
  open(process: SimProcess): DurableStorage<KvOperation> {
    this.#process = process;
    const { checksum } = this.#parts;
    return new DurableStorage({
      directory: this.#directory,
      table: this.#table,
      codec: kvOperationCodec,
      checksum,
      limits: this.#limits,
      logOptions: this.#logOptions,
      onCheckpointFailure: () => this.#parts.onFault('checkpoint-failure'),
    });
  }

  /** Releases the disk after the process has exited, or the machine has lost power. */
  end(how: 'kill' | 'power'): void {
    this.#process = null;
    this.#syncing = 0;
    if (this.#random.below(2) === 0) this.#table.held.shift()?.();
    this.#table.crash();
    if (how === 'kill') this.#directory.kill();
    else this.#directory.crash();
  }

  /** Copies the current content to another disk. */
  copy(seed: number): SimDisk {
    return new SimDisk({ ...this.#parts, seed }, { directory: this.#directory, table: this.#table });
  }

  do(fault: DiskFault): void {
    if (fault.kind === 'power') this.#directory.crashAt(fault.nth);
    else if (fault.kind === 'slow') this.#slowMs = fault.delayMs;
    else if (fault.kind === 'full') this.#directory.capacityBytes = this.#directory.usedBytes;
    else if (fault.kind === 'flip') this.#directory.flip(fault.nth);
    else if (fault.kind === 'mend') this.mend();
    else if (fault.call === 'commit') this.#commitFault = { nth: fault.nth, lasting: fault.lasting };
    else this.#directory.failAt(fault.call, fault.nth, fault.lasting);
  }

  /** Cancels a loss of power that has yet to happen. */
  keepPower(): void {
    this.#directory.crashAt(Number.POSITIVE_INFINITY);
  }

  mend(): void {
    this.#directory.heal();
    this.#slowMs = 0;
    this.#commitFault = null;
  }

  /**
   * Does the same as `barista repair --apply`: keeps everything before the first damage. Returns false if nothing is
   * damaged, or nothing can be kept.
   */
  repair(): boolean {
    // Faults that were planned for the exited process must not hit the repair.
    this.#directory.kill();
    const stored = {
      directory: this.#directory,
      table: this.#table,
      codec: kvOperationCodec,
      checksum: this.#parts.checksum,
    };
    const table = inspectTable(stored);
    if (table.kind === 'damaged') throw new Error(`the table was never damaged, but: ${table.what}`);
    const log = inspectLog(stored, table.segment);
    const { damage, segments } = log;
    if (damage === null || reassessTable(table, log).kind === 'damaged') return false;
    for (const { segment, name } of segments) if (segment > damage.segment) this.#directory.remove(name);
    const found = segments.find(({ segment }) => segment === damage.segment);
    const isFirst = segments.every(({ segment }) => segment >= damage.segment);
    if (found === undefined && (!isFirst || damage.segment === 1)) return true;
    const name = segmentName(damage.segment);
    const bytes = found === undefined ? new Uint8Array() : this.#directory.contents(name);
    this.#directory.store(name, bytes.subarray(0, found?.soundBytes ?? 0));
    return true;
  }

  /** Completes an append or a sync after the disk's latency. */
  answer(call: 'append' | 'sync', answer: () => void): void {
    if (this.#slowMs > 0) this.#parts.onFault('slow');
    else if (this.#isQuick || call === 'append') return answer();
    this.#syncing += 1;
    this.#later(1 + this.#random.below(this.#slowMs > 0 ? this.#slowMs : SYNC_MS_MAX), () => {
      this.#syncing -= 1;
      answer();
    });
  }

  #later(delayMs: number, step: () => void): void {
    const process = this.#process;
    this.#parts.scheduler.after(delayMs, () => process?.run(step));
  }

  #endCommit(): void {
    const fault = this.#commitFault;
    if (fault !== null) fault.nth -= 1;
    const fails = fault !== null && (fault.nth === 0 || (fault.nth < 0 && fault.lasting));
    this.#table.failCommits = fails || Number.isFinite(this.#directory.capacityBytes);
    this.#table.held.shift()?.();
  }
}

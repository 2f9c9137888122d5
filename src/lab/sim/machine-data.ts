import type { Random } from '../../base/random.js';
import type { StoredLinks } from '../../kv/core/ports/connections.js';
import type { DiskFault } from './actions.js';
import { FaultyDirectory } from './disk/faulty-directory.js';
import { SimDisk } from './disk/sim-disk.js';
import { SimGroupDisk } from './group/sim-group-disk.js';
import { wallClockAt } from './process.js';
import type { ReplicaHost, ReplicaNetwork } from './replica-calls.js';
import type { SimLimits } from './small-limits.js';
import type { SimDatabases } from './sqlite/sim-databases.js';
import { Witness, type WitnessParts } from './witness.js';

/** The size of a sector of the disk that holds the log of a group. */
const GROUP_SECTOR_BYTES = 64;
const NO_LINKS: StoredLinks = { links: [], cut: [] };

interface MachineDataParts {
  readonly seed: number;
  readonly network: ReplicaNetwork;
  readonly random: Random;
  readonly limits: SimLimits;
  readonly checksum: (bytes: Uint8Array) => number;
  readonly witness: WitnessParts;
  readonly hasGroup: boolean;
  /** Creates the SQL databases of a disk; null: the group has none. */
  readonly makeDatabases: ((seed: number) => SimDatabases) | null;
  /** True if the group survives the loss of this machine's data. */
  readonly mayLoseGroup: () => boolean;
}

/** The content of a data directory. */
interface OwnData {
  readonly disk: SimDisk;
  readonly witness: Witness;
  readonly groupDisk: SimGroupDisk;
  readonly incarnation: number;
  readonly lastLife: number;
  readonly isCopied: boolean;
  readonly links: StoredLinks;
}

/** The data directory of a simulated machine, which may be damaged, wiped, copied, restored or set aside. */
export class MachineData {
  incarnation = 1;
  /** The highest incarnation that any data of this id ever had. */
  incarnationsUsed = 1;
  /**
   * True if the data directory is marked as a copy. It is opened only under a new incarnation. Copies with the
   * original's mark, such as of a whole machine, are detected only by their peers, and only after they have assigned
   * stamps. So no client connects to a clone.
   */
  isCopied = false;
  /** The links that its data directory stores. */
  links: StoredLinks = NO_LINKS;
  /** Its own data directory, while it runs on another one; else null. */
  #aside: OwnData | null = null;
  /** The copy of the data directory that `keepBackup` made; null if there is none. */
  backup: Pick<OwnData, 'disk' | 'witness' | 'groupDisk' | 'incarnation' | 'lastLife' | 'isCopied'> | null = null;
  readonly #parts: MachineDataParts;
  readonly #host: ReplicaHost;
  #isTwin = false;
  #disk: SimDisk;
  /** The witness of that disk. */
  witness: Witness;
  /** The group's part of the data directory. */
  #groupDisk: SimGroupDisk;
  /** True if that part is a copy of an earlier state. */
  #isGroupCopied = false;
  #disks = 0;
  #groupDisks = 0;
  #lastLife = 0;

  /** `original` is the data to clone. */
  constructor(parts: MachineDataParts, host: ReplicaHost, original?: MachineData) {
    this.#parts = parts;
    this.#host = host;
    this.incarnation = original?.incarnation ?? 1;
    this.#lastLife = original === undefined ? 0 : original.#lastLife;
    this.#disk = original === undefined ? this.#newDisk() : original.#disk.copy(parts.seed);
    this.witness = original?.witness.copy() ?? new Witness(parts.witness);
    this.#groupDisk = this.#newGroupDisk();
  }

  get disk(): SimDisk {
    return this.#disk;
  }

  get groupDisk(): SimGroupDisk {
    return this.#groupDisk;
  }

  /** The member number on its disk; null if there is none. */
  get groupNumber(): number | null {
    const identity = this.#groupDisk.identity();
    // Dormant data stays out of the group until the operator replaces its member.
    return identity === null || identity.dormant !== undefined ? null : identity.number;
  }

  /** True if its group data may be unreadable, or is a copy that cannot count towards a quorum. */
  get isGroupDamaged(): boolean {
    return this.#groupDisk.isDamaged || this.#isGroupCopied;
  }

  /** Discards the group's part. Call it only while the process is down. */
  forgetGroup(): void {
    this.#groupDisk = this.#newGroupDisk();
  }

  /** Prepares a start, with `takeNew` under a new incarnation. Returns true if the group's part must be marked as a copy. */
  prepareStart(takeNew: boolean): boolean {
    if (takeNew) this.takeIncarnation();
    this.isCopied = false;
    const isGroupCopied = this.#isGroupCopied || (takeNew && this.#parts.mayLoseGroup());
    this.#isGroupCopied = false;
    return isGroupCopied;
  }

  /** Returns the number of a process that starts at `now`. A real data directory numbers its processes in the same way. */
  nextLife(now: number): number {
    this.#lastLife = Math.max(Math.floor(now), this.#lastLife + 1);
    return this.#lastLife;
  }

  /** Reports that the process has ended. With `power`, all unsynced data is lost. */
  end(how: 'kill' | 'power'): void {
    this.#disk.end(how);
    this.#groupDisk.databases?.end(how);
    if (how === 'kill') this.#groupDisk.directory.kill();
    else this.#groupDisk.directory.crash();
  }

  /** Injects a disk fault. */
  injectDiskFault(fault: DiskFault): void {
    this.#disk.do(fault);
    const { directory } = this.#groupDisk;
    if (!this.#parts.hasGroup) return;
    if (fault.kind === 'flip' && this.#parts.mayLoseGroup()) this.#groupDisk.damage(fault.nth);
    else if (fault.kind === 'power') directory.crashAt(fault.nth);
    else if (fault.kind === 'full') this.#groupDisk.fill();
    else if (fault.kind === 'mend') this.#groupDisk.heal();
    else if (fault.kind === 'fail' && fault.call !== 'commit') directory.failAt(fault.call, fault.nth, fault.lasting);
  }

  /** Clears all disk faults, including those of a data directory that is set aside. */
  repairDisk(): void {
    this.#disk.mend();
    this.#groupDisk.heal();
    this.#aside?.disk.mend();
    this.#aside?.groupDisk.heal();
  }

  /** Cancels a loss of power that waits for a later call on the store's or the group's disk. */
  keepPower(): void {
    this.#disk.keepPower();
    this.#groupDisk.directory.crashAt(Number.POSITIVE_INFINITY);
  }

  /** Empties the data directory. Call it only while the process is down. */
  wipe(): void {
    if (this.#parts.mayLoseGroup()) this.#groupDisk = this.#newGroupDisk();
    this.#disk = this.#newDisk();
    this.witness = new Witness(this.#parts.witness);
    this.links = NO_LINKS;
    this.takeIncarnation();
    this.isCopied = false;
  }

  keepBackup(): void {
    const groupDisk = this.#newGroupDisk(this.#groupDisk);
    const [disk, witness] = [this.#disk.copy(this.#diskSeed()), this.witness.copy()];
    this.backup = {
      disk,
      witness,
      groupDisk,
      incarnation: this.incarnation,
      lastLife: this.#lastLife,
      isCopied: this.isCopied,
    };
  }

  /**
   * Replaces the data directory by the backup. Returns false if there is none. Call it only while the process is down.
   */
  restore(): boolean {
    if (this.backup === null) return false;
    this.#disk = this.backup.disk.copy(this.#diskSeed());
    this.witness = this.backup.witness.copy();
    if (this.#parts.mayLoseGroup()) {
      this.#groupDisk = this.#newGroupDisk(this.backup.groupDisk);
      this.#isGroupCopied = true;
    }
    this.incarnation = this.backup.incarnation;
    this.isCopied = true;
    return true;
  }

  /**
   * Takes the data directory back to the backup in place, as a snapshot of a virtual machine does. Nothing on the disk
   * shows that. The group's part stays, since no guarantee would hold for it. Call it only while the process is down.
   */
  revert(): void {
    if (this.backup === null) return;
    this.#disk = this.backup.disk.copy(this.#diskSeed());
    this.witness = this.backup.witness.copy();
    this.witness.reverted();
    ({ incarnation: this.incarnation, lastLife: this.#lastLife, isCopied: this.isCopied } = this.backup);
  }

  /** True while it runs on a data directory other than its own. */
  get isAside(): boolean {
    return this.#aside !== null;
  }

  /** The name of its disk in a history; null for the usual disk of this replica id. */
  get diskName(): string | null {
    return this.#isTwin ? 'twin' : this.isAside ? 'other' : null;
  }

  /**
   * Sets its own data aside, so that the process runs on an empty data directory. Call it only while the process is
   * down.
   */
  setAside(): void {
    const { isCopied, incarnation } = this;
    this.#aside = {
      disk: this.#disk,
      witness: this.witness,
      groupDisk: this.#groupDisk,
      incarnation,
      lastLife: this.#lastLife,
      isCopied,
      links: this.links,
    };
    this.#disk = this.#newDisk();
    this.witness = new Witness(this.#parts.witness);
    this.#groupDisk = this.#newGroupDisk();
    this.links = NO_LINKS;
    this.#lastLife = 0;
    this.isCopied = false;
    this.#initializeIncarnation();
  }

  /** Turns it into a separate replica that has the same id by mistake. Call it only before the first start. */
  becomeTwin(): void {
    this.#isTwin = true;
    this.#initializeIncarnation();
  }

  /** Takes the wall clock as the incarnation, since an empty data directory knows of no earlier one. */
  #initializeIncarnation(): void {
    this.incarnation = wallClockAt(this.#parts.network.scheduler, this.#host.skewMs);
    this.incarnationsUsed = Math.max(this.incarnationsUsed, this.incarnation);
  }

  /** Restores the machine's own data directory. Call it only while the process is down. */
  putBack(): void {
    if (this.#aside === null) return;
    const { disk, witness, groupDisk, incarnation, lastLife, isCopied, links } = this.#aside;
    this.witness = witness;
    this.#groupDisk = groupDisk;
    this.#aside = null;
    this.#disk = disk;
    this.#lastLife = lastLife;
    this.links = links;
    this.isCopied = isCopied;
    this.incarnation = incarnation;
  }

  takeIncarnation(): void {
    // Two replicas that do not know of each other must not take the same incarnation.
    this.incarnationsUsed += this.#isTwin ? 2 + this.#parts.random.below(10_000) : 1;
    this.incarnation = this.incarnationsUsed;
  }

  #newDisk(): SimDisk {
    const { network, checksum, limits } = this.#parts;
    return new SimDisk({
      limits: limits.storage,
      seed: this.#diskSeed(),
      scheduler: network.scheduler,
      checksum,
      onFault: (kind) => network.recorder.fault(kind),
      onDown: () => this.#host.process.kill(),
    });
  }

  #newGroupDisk(from?: SimGroupDisk): SimGroupDisk {
    const seed = this.#parts.seed * 37 + this.#groupDisks++;
    const directory = new FaultyDirectory(seed, {
      sectorBytes: GROUP_SECTOR_BYTES,
      answers: (call, answer) => this.#disk.answer(call, answer),
      onDown: () => {
        this.#parts.network.recorder.fault('power-in-call');
        this.#host.process.kill();
      },
    });
    for (const name of from?.directory.names() ?? []) {
      directory.store(name, from?.directory.contents(name) ?? new Uint8Array());
    }
    const databases = from?.databases?.copy() ?? this.#parts.makeDatabases?.(seed) ?? null;
    const options = { sectorBytes: GROUP_SECTOR_BYTES, segmentBytesMax: 20_000 };
    return new SimGroupDisk(directory, this.#parts.checksum, options, databases);
  }

  #diskSeed(): number {
    this.#disks += 1;
    return this.#parts.seed * 31 + this.#disks;
  }
}

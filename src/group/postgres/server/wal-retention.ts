import { readdirSync, rmSync, statSync } from 'node:fs';
import { join } from 'node:path';
import { messageOf } from '../../../base/errors.js';
import { freeBytes } from '../../../disk/node/free-bytes.js';
import { formatLsn, type Lsn, parseLsn } from '../failover/timeline.js';
import { ACTIVITY, ControlConnection, OWN_ROLE_ID, OWN_SLOT, QueryError } from './control-connection.js';
import type { Instance } from './instance.js';
import type { WalClaims } from './wal-claims.js';

/** The slot is advanced at most once in this many milliseconds, and by at least this many bytes. */
const ADVANCE_MS = 150;
const ADVANCE_BYTES_MIN = 16 * 2 ** 20;
/** The milliseconds after which a slot that has not moved is read again. A user may have dropped it, or changed its limits. */
const CHECK_MS = 1_000;
/** The pause in milliseconds after the slot could not be created. */
const RETRY_MS = 10_000;
/** The milliseconds between two measurements of the WAL of a standby that accepts no queries. */
const CROWDING_MS = 1_000;
/** The milliseconds for which a standby that has disconnected counts as streaming. */
const RECONNECT_MS = 5_000;

/** The free space that does not count, because an import writes on until a checkpoint has removed the WAL. */
const RESERVE_BYTES = 128 * 2 ** 20;

/** The SQLSTATEs of a server whose `max_replication_slots` is used up, or is 0. */
const NO_SLOT = ['53400', '55000'];

const SLOT = `pg_get_replication_slots() where slot_name = '${OWN_SLOT}'`;
const IS_USABLE = "restart_lsn is not null and wal_status <> 'lost'";
const CREATE_SLOT = `select pg_drop_replication_slot(slot_name) from ${SLOT} and not (${IS_USABLE});
  select pg_create_physical_replication_slot('${OWN_SLOT}', true) where not exists (select from ${SLOT})`;
const READ_SLOT = `select restart_lsn::text, pg_size_bytes(current_setting('wal_keep_size')),
  pg_size_bytes(current_setting('max_slot_wal_keep_size')) from ${SLOT} and ${IS_USABLE}`;

/** The temporary slots of the copies that members take. A member that hangs or falls behind keeps its slot. */
const COPY_SLOTS = `pg_get_replication_slots() join ${ACTIVITY} on pid = active_pid
  where temporary and usesysid = ${OWN_ROLE_ID} and application_name = 'pg_basebackup'`;

interface Slot {
  readonly lsn: Lsn;
  /** The bytes that PostgreSQL keeps without the slot, and the most that the user lets a slot keep. */
  readonly keptBytes: number;
  readonly bytesMax: number;
}

/** What a primary knows of its standbys. */
export interface StandbyPositions {
  /** By connection, the WAL that each streaming standby has flushed, whether it acknowledges commits or not. */
  readonly streaming: ReadonlyMap<string, Lsn>;
  /** The WAL that a commit quorum has flushed; null while too few standbys stream. */
  readonly quorum: Lsn | null;
}

/**
 * Keeps the WAL that the commit quorum, the streaming standbys and the members that take a copy still need. Standbys keep
 * it too, because one of them may be the next primary. The slot never holds more WAL than the disk has free space.
 */
export class WalRetention {
  readonly #data: string;
  readonly #claims: WalClaims;
  /** Null until it has been read. */
  #slot: Slot | null = null;
  #movedAt = Number.NEGATIVE_INFINITY;
  #isCreating = false;
  #failure: string | null = null;
  /** True from giving up WAL that the commit quorum needs, until the quorum has passed it. */
  #hasGivenUp = false;
  /** True while a member takes a copy whose WAL does not fit. */
  #isCopyInVain = false;
  readonly #standbys = new Map<string, { readonly lsn: Lsn; readonly seenAt: number }>();
  /** Until then, standbys that the primary has not seen yet may be about to connect. */
  #settledAt: number | null = null;

  constructor(data: string, claims: WalClaims) {
    this.#data = data;
    this.#claims = claims;
  }

  get keptFrom(): Lsn | undefined {
    return this.#slot?.lsn;
  }

  /** Why the WAL that the commit quorum or a copy needs is not kept; null if it is. */
  get problem(): string | null {
    const what = 'it cannot keep the WAL that its standbys need, so commits may have to wait for a new copy';
    if (this.#failure !== null) return `${what}: ${this.#failure}`;
    const advice = 'free disk space, and check max_slot_wal_keep_size';
    if (this.#hasGivenUp) return `${what}: ${advice}`;
    return this.#isCopyInVain ? `it cannot keep the WAL that a member needs to finish its copy: ${advice}` : null;
  }

  /** Call it for each new run of the server. */
  reset(): void {
    [this.#slot, this.#failure, this.#hasGivenUp, this.#settledAt] = [null, null, false, null];
    this.#movedAt = Number.NEGATIVE_INFINITY;
    this.#isCopyInVain = false;
    this.#standbys.clear();
    this.#claims.reset();
  }

  /** Call it periodically at a primary whose WAL ends at `end`. `others` are the members that acknowledge no commits. */
  async keepAtPrimary(
    instance: Instance,
    end: Lsn,
    positions: StandbyPositions,
    others: readonly number[],
  ): Promise<void> {
    const { streaming, quorum } = positions;
    const now = performance.now();
    this.#settledAt ??= now + RECONNECT_MS;
    for (const [name, lsn] of streaming) this.#standbys.set(name, { lsn, seenAt: now });
    for (const [name, { seenAt }] of this.#standbys) if (now > seenAt + RECONNECT_MS) this.#standbys.delete(name);

    const kept = this.#slot?.lsn ?? 0;
    const needed = quorum ?? kept;
    const lagging = [...this.#standbys.values()].map(({ lsn }) => lsn).filter((lsn) => lsn < needed);
    const { claimed, recent } = this.#claims.update(this.#slot === null ? [] : others, kept, end);
    const wanted = [...(now < this.#settledAt ? [kept] : []), ...lagging, ...claimed, ...recent, needed];
    const target = this.#oldestThatFits(wanted, end);
    if (this.#slot !== null && target > needed) this.#hasGivenUp = true;
    else if (quorum !== null && quorum >= kept) this.#hasGivenUp = false;
    this.#isCopyInVain = claimed.some((lsn) => lsn < target);

    await this.#advance(instance, this.#slot === null ? 0 : target);
    if (this.#slot === null || others.length === 0 || instance.isRoleDamaged) return;
    const oldest = formatLsn(Math.max(end - this.#room, 0));
    await instance.row(`select count(pg_terminate_backend(pid)) from ${COPY_SLOTS} and restart_lsn < '${oldest}'`);
  }

  /** Call it periodically at a standby. `wanted` is the primary's `keptFrom`. */
  keepAtStandby(instance: Instance, replayed: Lsn, wanted: Lsn): Promise<void> {
    const kept = Math.max(wanted, this.#slot?.lsn ?? 0);
    return this.#advance(instance, this.#slot === null ? 0 : this.#oldestThatFits([kept], replayed));
  }

  /** True if the slot of a standby that accepts no queries, and so cannot advance it, threatens to fill the disk. */
  isCrowding(): boolean {
    if (performance.now() < this.#movedAt + CROWDING_MS) return false;
    this.#movedAt = performance.now();
    if (statSync(this.#slotFolder, { throwIfNoEntry: false }) === undefined) return false;
    const wal = join(this.#data, 'pg_wal');
    const sizeOf = (name: string): number => statSync(join(wal, name), { throwIfNoEntry: false })?.size ?? 0;
    return readdirSync(wal).reduce((bytes, name) => bytes + sizeOf(name), 0) > freeBytes(wal);
  }

  /** The server must be stopped. */
  removeSlot(): void {
    rmSync(this.#slotFolder, { recursive: true, force: true });
  }

  get #slotFolder(): string {
    return join(this.#data, 'pg_replslot', OWN_SLOT);
  }

  /** Returns the lowest of the positions from which the WAL can be kept; `end` if there is none. */
  #oldestThatFits(positions: readonly Lsn[], end: Lsn): Lsn {
    const room = this.#room;
    return Math.min(end, ...positions.filter((lsn) => end - lsn <= room));
  }

  /** The most bytes of WAL that may be kept. */
  get #room(): number {
    const { keptBytes = 0, bytesMax = 0 } = this.#slot ?? {};
    const spare = freeBytes(join(this.#data, 'pg_wal')) - RESERVE_BYTES;
    // The slot moves in steps, so it may trail by that much even if no standby lags.
    return Math.max(Math.min(spare, bytesMax), keptBytes, 2 * ADVANCE_BYTES_MIN);
  }

  /** It uses the open connection, because the slot must also move while the server admits no new one. */
  async #advance(instance: Instance, lsn: Lsn): Promise<void> {
    const isDue = this.#slot === null || lsn >= this.#slot.lsn + ADVANCE_BYTES_MIN;
    const dueAt = this.#movedAt + (isDue ? ADVANCE_MS : CHECK_MS);
    // A refused statement would close the connection through which the role is repaired.
    if (this.#isCreating || instance.isRoleDamaged || performance.now() < dueAt) return;
    this.#movedAt = performance.now();
    const to = `'${formatLsn(lsn)}'`;
    const [from, keptBytes, bytesMax] = await instance.row(
      `select pg_replication_slot_advance(slot_name, ${to}) from ${SLOT} and ${IS_USABLE} and not active and restart_lsn < ${to};
        ${READ_SLOT}`,
    );
    if (from === undefined) return this.#create(instance);

    const limit = Number(bytesMax) < 0 ? Number.POSITIVE_INFINITY : Number(bytesMax);
    this.#slot = { lsn: parseLsn(`${from}`), keptBytes: Number(keptBytes), bytesMax: limit };
    this.#failure = null;
  }

  /** It works in the background, because it flushes files, and a slow disk must not look like a server that hangs. */
  #create({ address }: Instance): void {
    [this.#slot, this.#isCreating] = [null, true];
    void ControlConnection.once(address, CREATE_SLOT)
      .then(
        () => {
          this.#failure = null;
        },
        (thrown: unknown) => {
          // The server's other checks report any other error.
          if (thrown instanceof QueryError && NO_SLOT.includes(thrown.state))
            this.#failure = `raise max_replication_slots (${messageOf(thrown)})`;
          this.#movedAt = performance.now() + RETRY_MS;
        },
      )
      .finally(() => {
        this.#isCreating = false;
      });
  }
}

import { ByteReader, ByteWriter } from '../base/byte-codec.js';
import { deflated, inflated } from '../net/compression.js';
import { malformed } from '../net/field-error.js';
import { DELTA_TABLES_MAX, FRAME_BYTES_MAX } from '../net/limits.js';
import {
  deltaBetween,
  emptyTable,
  type OriginTable,
  readDelta,
  type TableDelta,
  type TableKind,
  writeDelta,
} from '../net/origin-table.js';
import { type BinaryReader, type BinaryWriter, HAS_DELTAS } from '../net/thrift.js';
import type { Codec } from './codec.js';

/** The kind of table in each slot. A message may hold several vectors that differ widely, so vectors have four slots. */
const SLOT_KINDS: readonly TableKind[] = ['vector', 'vector', 'vector', 'vector', 'attestations', 'origins'];

const EMPTY_SLOTS: readonly OriginTable[] = SLOT_KINDS.map(emptyTable);

/** The values of the enum Compression. */
const NONE = 1;
const DEFLATE = 2;

/** The size of a trailer's footer: the length of its deltas, and their compression. */
const FOOTER_BYTES = 5;

/** A delta of at most this estimated size ends the search for a better base. */
const SMALL_DELTA_BYTES = 64;

/** The memory of an origin in a table, without its characters. */
const ORIGIN_BYTES = 24;

/**
 * The delta encoding of version vectors and stability reports at one end of one TCP connection. barista.thrift describes
 * the format (VersionVector).
 *
 * Each direction has slots that hold the last tables sent. Both ends agree on them because the sender updates its slots
 * only for a complete frame, and the receiver reads the trailer of every frame, even if it ignores the message. After an
 * invalid trailer the owner must close the connection.
 *
 * The server sends the first trailer, which initializes the slots of both directions. A client therefore never sends
 * deltas to a server that cannot read them.
 */
export class Deltas {
  readonly #side: 'client' | 'server';
  #sent: readonly OriginTable[] | null = null;
  #received: readonly OriginTable[] | null = null;
  #heldBytes = 0;

  constructor(side: 'client' | 'server') {
    this.#side = side;
  }

  /** True once the first trailer was sent or received. */
  get isActive(): boolean {
    return this.#sent !== null;
  }

  /** An estimate of the memory whose size the peer controls. */
  get heldBytes(): number {
    return this.#heldBytes;
  }

  /** Writes the body of a message and its trailer, and ends the frame. If this throws, the slots are unchanged. */
  write<T>(writer: BinaryWriter, codec: Codec<T>, value: T): void {
    const tables: OriginTable[] = [];
    writer.tables = this.isActive || this.#side === 'server' ? tables : null;
    try {
      codec.write(writer, value);
    } finally {
      writer.tables = null;
    }
    if (tables.length === 0) return writer.end();
    const slots = [...(this.#sent ?? EMPTY_SLOTS)];
    const bytes = encodeTables(tables, slots);
    const compressed = bytes.length <= FRAME_BYTES_MAX ? deflated(bytes) : null;
    writer.raw(compressed ?? bytes);
    writer.i32((compressed ?? bytes).length);
    writer.byte(compressed === null ? NONE : DEFLATE);
    writer.flag(HAS_DELTAS);
    writer.end();
    this.#sent = slots;
    if (this.#received === null) this.#setReceived(slots);
  }

  /**
   * Removes the trailer from a frame with `HAS_DELTAS`, and gives its tables to the reader. Throws a FieldError if the
   * trailer is invalid.
   */
  read(reader: BinaryReader): void {
    if (!this.isActive && this.#side === 'server') throw malformed('received deltas before the server sent any');
    const footer = reader.takeLast(FOOTER_BYTES);
    const compression = footer[4];
    if (compression !== NONE && compression !== DEFLATE) throw malformed(`${compression} is not a Compression`);
    const bytes = reader.takeLast(footer.readUInt32BE(0));
    const slots = [...(this.#received ?? EMPTY_SLOTS)];
    try {
      const tables = decodeTables(new ByteReader(compression === DEFLATE ? inflated(bytes) : bytes), slots);
      reader.tables = tables;
      reader.tableRows = tables.reduce((rows, { origins }) => rows + origins.length, 0);
    } catch (thrown) {
      throw thrown instanceof RangeError ? malformed(`invalid deltas: ${thrown.message}`) : thrown;
    }
    this.#setReceived(slots);
    this.#sent ??= slots;
  }

  #setReceived(slots: readonly OriginTable[]): void {
    this.#received = slots;
    let bytes = 0;
    for (const { cells } of slots) bytes += cells.byteLength;
    for (const origins of new Set(slots.map((table) => table.origins))) {
      for (const origin of origins) bytes += ORIGIN_BYTES + origin.length;
    }
    this.#heldBytes = bytes;
  }
}

/** Encodes each table against the most similar one in `slots`, and stores it there. */
function encodeTables(tables: readonly OriginTable[], slots: OriginTable[]): Uint8Array {
  const bytes = new ByteWriter();
  const written = new Set<number>();
  bytes.number(tables.length);
  for (const table of tables) {
    const candidates = [...slots.keys()].filter((slot) => SLOT_KINDS[slot] === table.kind);
    const [base, delta] = smallestDelta(table, candidates, slots);
    // A table that extends its base replaces it. Any other replaces the table that is cheapest to send again.
    const cost = (slot: number): number => {
      if (written.has(slot)) return Number.MAX_SAFE_INTEGER;
      return slot === base && delta.removed.length === 0 ? -1 : (slots[slot] as OriginTable).origins.length;
    };
    const slot = candidates.reduce((best, other) => (cost(other) < cost(best) ? other : best));
    bytes.number(slot);
    bytes.number(base === null ? 0 : base + 1);
    writeDelta(bytes, delta);
    slots[slot] = delta.result;
    written.add(slot);
  }
  return bytes.take();
}

function smallestDelta(
  table: OriginTable,
  candidates: readonly number[],
  slots: readonly OriginTable[],
): readonly [base: number | null, delta: TableDelta] {
  const rows = new Map(table.origins.map((origin, row) => [origin, row]));
  let best: readonly [number | null, TableDelta] | null = null;
  for (const slot of [...candidates, null]) {
    const base = slot === null ? emptyTable(table.kind) : (slots[slot] as OriginTable);
    if (slot !== null && base.origins.length === 0) continue;
    const delta = deltaBetween(base, table, rows);
    if (best === null || delta.bytes < best[1].bytes) best = [slot, delta];
    if (delta.bytes <= SMALL_DELTA_BYTES) break;
  }
  return best as NonNullable<typeof best>;
}

/** Decodes the tables of a trailer, and stores them in `slots`. */
function decodeTables(bytes: ByteReader, slots: OriginTable[]): OriginTable[] {
  const count = bytes.number();
  if (count < 1 || count > DELTA_TABLES_MAX) {
    throw malformed(`invalid number of delta tables: ${count} (allowed: 1 to ${DELTA_TABLES_MAX})`);
  }
  const tables: OriginTable[] = [];
  while (tables.length < count) {
    const slot = bytes.number();
    const from = bytes.number();
    const base = from === 0 ? EMPTY_SLOTS[slot] : slots[from - 1];
    if (base === undefined || base.kind !== SLOT_KINDS[slot]) {
      throw malformed(`a delta for slot ${slot} cannot have base ${from}`);
    }
    const table = readDelta(bytes, base);
    slots[slot] = table;
    tables.push(table);
  }
  if (bytes.remaining > 0) throw malformed(`${bytes.remaining} bytes after the last delta`);
  return tables;
}

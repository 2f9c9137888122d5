import { BaristaError } from '../../base/errors.js';
import type { LinkLimit } from '../../base/flow/link-limit.js';
import { type Done, fail } from '../../base/outcome.js';
import type { Cancel, Timers } from '../../base/time.js';
import type { BundleOffer, ImportBatch, ImportReply } from '../../kv/core/messages/bundle.js';
import type { PullBatch, PullRequest, UpdateNotice } from '../../kv/core/messages/messages.js';
import type { LinkConnection } from '../../kv/core/ports/connections.js';
import { type KvOperation, kvMachine } from '../../kv/machine/kv.js';

/** A value is large from this size on, or if it takes this long at an operator's limit. */
const LARGE_BYTES = 16_384;
const LARGE_MS = 1_000;
/** How often a pull is checked for a large reply. A simulated network counts no bytes, so there it takes so many checks. */
const CHECK_MS = 2_000;
const UNMETERED_CHECKS = 5;
/** The second connection closes once it has had no call for this long, in milliseconds. */
const IDLE_MS = 10_000;

type Connection = LinkConnection<KvOperation>;
type Call<Reply> = (connection: Connection, done: Done<Reply>) => void;

interface LinkConnectionParts {
  readonly connect: () => Connection;
  readonly limit: () => LinkLimit | undefined;
  /** See `DriverContext.receivedBytesOf`. */
  readonly receivedBytes: () => number | undefined;
  readonly timers: Timers;
}

/**
 * The connection of a link. A value is never split, so a large one can occupy it for minutes. The traffic of the other
 * direction then uses a second connection: pulls and notices during an upload, and pushes and notices during a download.
 *
 * An upload is known to be large before it begins. A download shows only in bytes that arrive without completing a reply.
 * By then, calls may wait behind it, and they are moved.
 */
export class SplitConnection implements Connection {
  readonly #parts: LinkConnectionParts;
  readonly #main: Connection;
  #second: Connection | null = null;
  #cancelClosing: Cancel | null = null;
  #cancelCheck: Cancel | null = null;
  #isClosed = false;
  /** The calls in flight: large batches and pulls on the main connection, and pulls and all calls on the second. */
  readonly #open = { uploads: 0, pulls: 0, secondPulls: 0, second: 0 };
  /** The number of pulls that the main connection has ended. */
  #replies = 0;
  #isDownloading = false;
  /** True if the current push uses the second connection. Its batches must stay in order. */
  #isPushAside = false;
  /** For each call that a download would hold up, the function that moves it. */
  readonly #movable = new Set<() => void>();

  constructor(parts: LinkConnectionParts) {
    this.#parts = parts;
    this.#main = parts.connect();
  }

  pull(request: PullRequest, timeoutMs: number, done: Done<PullBatch<KvOperation>>): void {
    const open = this.#open;
    // Pipelined pulls must stay in order.
    if (open.uploads + open.secondPulls > 0) {
      open.secondPulls += 1;
      return this.#aside<PullBatch<KvOperation>>(
        (connection, ended) => connection.pull(request, timeoutMs, ended),
        (outcome) => {
          open.secondPulls -= 1;
          done(outcome);
        },
      );
    }
    open.pulls += 1;
    if (this.#cancelCheck === null && !this.#isClosed) this.#watchDownload();
    this.#main.pull(request, timeoutMs, (outcome) => {
      open.pulls -= 1;
      this.#replies += 1;
      this.#isDownloading = false;
      done(outcome);
    });
  }

  news(notice: UpdateNotice, timeoutMs: number, done: Done<void>): void {
    const call: Call<void> = (connection, ended) => connection.news(notice, timeoutMs, ended);
    if (this.#open.uploads > 0 || this.#isDownloading) this.#aside(call, done);
    // A heartbeat is slow by design.
    else if (notice.budgetMs !== undefined) call(this.#main, done);
    else this.#movably(call, done, () => this.#aside(call, done));
  }

  beginImport(offer: BundleOffer, timeoutMs: number, done: Done<ImportReply>): void {
    const call: Call<ImportReply> = (connection, ended) => connection.beginImport(offer, timeoutMs, ended);
    this.#isPushAside = this.#isDownloading;
    if (this.#isPushAside) this.#aside(call, done);
    else this.#movably(call, done, () => this.beginImport(offer, timeoutMs, done));
  }

  importBatch(part: ImportBatch<KvOperation>, timeoutMs: number, done: Done<ImportReply>): void {
    const call: Call<ImportReply> = (connection, ended) => connection.importBatch(part, timeoutMs, ended);
    if (this.#isPushAside) return this.#aside(call, done);
    // A batch cannot be sent twice, so its push ends, and the next continues from there.
    const end = (): void => done(fail(new BaristaError('ERR_CONN', 'a large download has interrupted the push')));
    if (!hasValueOf(part, this.#largeBytes)) return this.#movably(call, done, end);
    this.#open.uploads += 1;
    call(this.#main, (outcome) => {
      this.#open.uploads -= 1;
      done(outcome);
    });
  }

  close(): void {
    this.#isClosed = true;
    this.#cancelClosing?.();
    this.#cancelCheck?.();
    this.#main.close();
    this.#closeSecond();
  }

  get #largeBytes(): number {
    return Math.min(LARGE_BYTES, this.#parts.limit()?.bytesIn(LARGE_MS) ?? LARGE_BYTES);
  }

  #movably<Reply>(call: Call<Reply>, done: Done<Reply>, move: () => void): void {
    this.#movable.add(move);
    call(this.#main, (outcome) => {
      if (this.#movable.delete(move)) done(outcome);
    });
  }

  #aside<Reply>(call: Call<Reply>, done: Done<Reply>): void {
    if (this.#isClosed) return call(this.#main, done);
    this.#cancelClosing?.();
    this.#second ??= this.#parts.connect();
    this.#open.second += 1;
    call(this.#second, (outcome) => {
      if (--this.#open.second === 0 && !this.#isClosed)
        this.#cancelClosing = this.#parts.timers.after(IDLE_MS, () => this.#closeSecond());
      done(outcome);
    });
  }

  #closeSecond(): void {
    const closing = this.#second;
    this.#second = null;
    closing?.close();
  }

  /** Checks periodically, while pulls are in flight, whether one reply has taken the connection for itself. */
  #watchDownload(since = { replies: this.#replies, bytes: this.#parts.receivedBytes() }, checks = 1): void {
    this.#cancelCheck = this.#parts.timers.after(CHECK_MS, () => {
      this.#cancelCheck = null;
      if (this.#open.pulls === 0) return;
      if (since.replies !== this.#replies) return this.#watchDownload();

      const bytes = this.#parts.receivedBytes();
      this.#isDownloading =
        bytes === undefined ? checks >= UNMETERED_CHECKS : bytes - (since.bytes ?? 0) >= LARGE_BYTES;
      this.#watchDownload(since, checks + 1);
      if (!this.#isDownloading) return;
      for (const move of [...this.#movable]) if (this.#movable.delete(move)) move();
    });
  }
}

function hasValueOf({ batch }: ImportBatch<KvOperation>, bytesMin: number): boolean {
  if (!batch.ok) return false;
  const { store, writes } = batch.value;
  return (store?.entries ?? writes).some(({ operation }) => kvMachine.sizeOf(operation) >= bytesMin);
}

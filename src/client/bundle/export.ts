import { BaristaError, toBaristaError } from '../../base/errors.js';
import type { Origin } from '../../base/ids.js';
import { type Done, fail, type Outcome, succeed } from '../../base/outcome.js';
import type {
  BundlePart,
  BundleSignature,
  ExportReply,
  ExportRequest,
  SectionChunk,
} from '../../kv/core/messages/bundle.js';
import type { SnapshotCursor, SnapshotPage } from '../../kv/core/messages/messages.js';
import { VersionVector } from '../../kv/core/model/version-vector.js';
import type { BundleService } from '../../kv/core/ports/connections.js';
import type { KvOperation } from '../../kv/machine/kv.js';
import { bundleEnd, bundleHead, bundlePart, encoded } from '../../rpc/kv/bundle-codec.js';
import { type BlockKind, type BlockPosition, makeBlock, START } from './format.js';

/** A part is complete when it reaches either limit. */
const PART_WRITES_MAX = 4_096;
const PART_BYTES_MAX = 1024 * 1024;

/** Limits how often an export may restart because the replica compacted its log or took a new incarnation. */
const ATTEMPTS_MAX = 8;

/** Supplies the content of a bundle: a replica in this process, or a remote one. */
export interface BundleSource extends Pick<BundleService<KvOperation>, 'exportBatch'> {
  /** Supplies the sections of a backup, which follow the writes. Absent: there are none. */
  readonly sections?: AsyncIterator<SectionChunk, void> | undefined;
  /** When a backup began, in milliseconds since 1970. */
  readonly takenMs?: number;
}

/** Receives the bytes of a bundle. */
export interface BundleSink {
  /** Discards everything that was appended. */
  restart(done: Done<void>): void;
  append(bytes: Uint8Array, done: Done<void>): void;
}

/** Signs a bundle. */
export interface BundleSigner {
  /** Resets the signer when the export restarts. */
  restart(): void;
  /** Adds bytes that precede the signature. */
  add(bytes: Uint8Array): void;
  /** Signs the added bytes and the content of the end block. */
  sign(end: Uint8Array): BundleSignature;
}

/** Summarizes a finished bundle. */
export interface ExportResult {
  readonly from: Origin;
  readonly seen: VersionVector;
  /** The number of writes and snapshot keys. */
  readonly entries: number;
  readonly bytes: number;
}

/**
 * Exports the writes of a replica that `since` does not cover. Any replica that covers `since` can import the bundle.
 * If `since` is empty, or does not cover the replica's snapshot, any replica of the cluster can. An export is a
 * recorded pull, so the replica keeps serving and only one part is in memory at a time.
 */
export function exportBundle(
  source: BundleSource,
  sink: BundleSink,
  since: VersionVector,
  done: Done<ExportResult>,
  signer: BundleSigner | null = null,
): void {
  new Export(source, sink, since, signer, done).requestPart();
}

class Export {
  readonly #source: BundleSource;
  readonly #sink: BundleSink;
  #since: VersionVector;
  readonly #signer: BundleSigner | null;
  readonly #done: Done<ExportResult>;
  /** The first reply of the current attempt; null before it arrives. */
  #first: ExportReply<KvOperation> | null = null;
  #attempts = 0;
  #received: VersionVector;
  #target: VersionVector | null = null;
  #store: SnapshotCursor | null = null;
  #entries = 0;
  #position: BlockPosition = START.next;

  constructor(
    source: BundleSource,
    sink: BundleSink,
    since: VersionVector,
    signer: BundleSigner | null,
    done: Done<ExportResult>,
  ) {
    this.#source = source;
    this.#sink = sink;
    this.#since = since;
    this.#signer = signer;
    this.#done = done;
    this.#received = since.clone();
  }

  requestPart(): void {
    const target = this.#target;
    const request: ExportRequest = {
      since: this.#since,
      resume: target === null ? null : { received: this.#received.clone(), target },
      store: this.#store,
      writesMax: PART_WRITES_MAX,
      bytesMax: PART_BYTES_MAX,
    };
    this.#source.exportBatch(request, (reply) => {
      if (!reply.ok) return this.#done(reply);
      if (this.#continues(reply.value)) return this.#writePart(reply.value);
      this.#restart(reply.value);
    });
  }

  /** False if the reply does not continue this bundle, so that the export must restart. */
  #continues({ batch }: ExportReply<KvOperation>): boolean {
    if (this.#first === null || batch.from !== this.#first.batch.from) return false;
    if (batch.store !== null) {
      const isSame = this.#first.batch.store?.vector.equals(batch.store.vector) === true;
      return isSame && batch.store.after !== null && batch.store.after === this.#store?.after;
    }
    return this.#store === null && batch.resumed === (this.#target !== null);
  }

  #restart(reply: ExportReply<KvOperation>): void {
    const { terms, batch } = reply;
    // Any other reply continues the abandoned attempt, so the first part must be requested again.
    const isFirst = batch.store === null ? !batch.resumed : batch.store.after === null;
    this.#first = reply;
    // Any replica can import a bundle that contains a snapshot.
    if (batch.store !== null) this.#since = new VersionVector();
    this.#received = this.#since.clone();
    this.#target = null;
    this.#store = null;
    this.#entries = 0;
    this.#position = START.next;
    if (++this.#attempts > ATTEMPTS_MAX) {
      const message = `the export restarted too often because ${batch.from} keeps compacting its log or changing its incarnation`;
      return this.#done(fail(new BaristaError('ERR_OVERLOADED', message)));
    }
    const head = encoded(bundleHead, { terms, from: batch.from, since: this.#since, takenMs: this.#source.takenMs });
    const proceed = (): void => (isFirst ? this.#writePart(reply) : this.requestPart());
    const start = this.#then(() => this.#append('head', head, proceed));
    this.#signer?.restart();
    this.#signer?.add(START.bytes);
    this.#sink.restart(this.#then(() => this.#sink.append(START.bytes, start)));
  }

  #writePart({ batch }: ExportReply<KvOperation>): void {
    const { writes, store, seen, standing, report, more, formerStamps, edition } = batch;
    const { horizon, corrections, starts, forks, gaps, wall, skip } = batch;
    if (store === null) this.#recordWrites(writes, seen);
    else this.#recordPage(store, seen);
    const proceed = (): void => {
      if (more) return this.requestPart();
      if (report === null) return this.#done(fail(new BaristaError('ERR_PROTOCOL', 'the last part has no report')));
      const made = {
        seen,
        standing,
        report,
        entries: this.#entries,
        horizon,
        corrections,
        starts,
        forks,
        gaps,
        wall,
        skip,
      };
      const optional = {
        ...(formerStamps === undefined ? {} : { formerStamps }),
        ...(edition === undefined ? {} : { edition }),
      };
      const end = encoded(bundleEnd, { ...made, ...optional });
      const finish = (): void =>
        this.#done(succeed({ from: batch.from, seen, entries: this.#entries, bytes: this.#position.at }));
      this.#appendSections(() => this.#sign(end, () => this.#append('end', end, finish)));
    };
    if (writes.length === 0 && store === null) return proceed();
    this.#append('part', encoded(bundlePart, { writes, store }), proceed);
  }

  #appendSections(next: () => void): void {
    const { sections } = this.#source;
    if (sections === undefined) return next();
    sections.next().then(
      ({ done, value: chunk }) => {
        if (done === true) return next();
        this.#append('part', encoded(bundlePart, { writes: [], store: null, chunk }), () => this.#appendSections(next));
      },
      (thrown: unknown) => this.#done(fail(toBaristaError(thrown))),
    );
  }

  #sign(end: Buffer, next: () => void): void {
    if (this.#signer === null) return next();
    const signature = this.#signer.sign(end);
    this.#append('part', encoded(bundlePart, { writes: [], store: null, signature }), next);
  }

  #recordWrites(writes: BundlePart<KvOperation>['writes'], seen: VersionVector): void {
    for (const { origin, acceptTime } of writes) this.#received.raise(origin, acceptTime);
    this.#target = seen;
    this.#entries += writes.length;
  }

  #recordPage({ time, vector, entries, upTo }: SnapshotPage<KvOperation>, seen: VersionVector): void {
    this.#entries += entries.length;
    this.#store = upTo === null ? null : { time, after: upTo };
    if (upTo !== null) return;
    this.#received.merge(vector);
    this.#target = seen;
  }

  #append(kind: BlockKind, content: Buffer, next: () => void): void {
    const block = makeBlock(kind, content, this.#position);
    this.#position = block.next;
    this.#signer?.add(block.bytes);
    this.#sink.append(block.bytes, this.#then(next));
  }

  #then(next: () => void): Done<void> {
    return (outcome: Outcome<void>) => (outcome.ok ? next() : this.#done(outcome));
  }
}

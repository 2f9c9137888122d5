import { BaristaError, toBaristaError } from '../../base/errors.js';
import type { Origin } from '../../base/ids.js';
import { type Done, fail, promised, succeed } from '../../base/outcome.js';
import type {
  BundleOffer,
  ExportReply,
  ExportRequest,
  ImportBatch,
  ImportReply,
} from '../../kv/core/messages/bundle.js';
import type { PullBatch } from '../../kv/core/messages/messages.js';
import { parseVector } from '../../kv/core/model/version-vector.js';
import type { BundleConnection } from '../../kv/core/ports/connections.js';
import type { KvOperation } from '../../kv/machine/kv.js';
import type { TlsOptions } from '../../net/tls/options.js';
import { loadSigner } from '../../net/tls/signer.js';
import { checkOptions, type OptionNames } from '../session/call-options.js';
import { Deadline } from '../session/deadline.js';
import type { Ask, Pin, Route } from '../session/route.js';
import type { ExportResult } from './export.js';
import {
  type BundleReadOptions,
  type CheckedBundle,
  exportBundleTo,
  importBundleFrom,
  inspectBundleIn,
} from './file.js';
import { RemoteBundleReplica } from './remote-replica.js';
import { passphraseProblem } from './sealed.js';
import { formatSigner, requiredSignatureOf } from './signature.js';

/** The default timeout for one part, which may be 1 MiB over a slow link. */
const PART_TIMEOUT_MS = 600_000;

/** How long a replica may take to start sending or to acknowledge a part. It may be waiting for its disk. */
const PART_RESPONSE_MS = 30_000;

/** The timeout for notifying a replica that an import was aborted. */
const ABORT_TIMEOUT_MS = 1_000;

/** Options for exporting or importing a bundle. */
export interface BundleOptions {
  /**
   * The timeout for each part of about 1 MiB, in milliseconds. The whole transfer has no time limit. Default: 600,000.
   */
  readonly timeoutMs?: number;
  /** Aborts the call with ERR_ABORTED. Parts that were already imported are kept, and are not transferred again. */
  readonly signal?: AbortSignal;
  /**
   * Encrypts or decrypts the bundle. Without the passphrase it can be neither read nor modified undetected. By default
   * an exported bundle is not encrypted, and importing an encrypted one fails with ERR_BUNDLE.
   */
  readonly passphrase?: string;
}

export interface ExportOptions extends BundleOptions {
  /**
   * Signs the bundle with this certificate and private key, so that importers can verify who exported it. Each is a
   * file path or PEM text. Default: unsigned.
   */
  readonly sign?: Pick<TlsOptions, 'cert' | 'key'>;
  /**
   * Omits writes that the importing replica already has: a version vector as a string, such as `seen` of an earlier
   * bundle or of that replica's status. By default any replica of the cluster can import the bundle, including a new
   * one.
   */
  readonly since?: string;
}

export interface ImportOptions extends BundleOptions {
  /** Rejects the bundle with ERR_BUNDLE unless it has a matching signature. By default signatures are not verified. */
  readonly signed?: SignedBy;
}

/** The signature that a bundle must have. The signer's certificate must be valid and belong to the bundle's cluster. */
export interface SignedBy {
  /** The trusted CA certificates: a file path, such as `ca.crt`, or PEM text. */
  readonly ca: string;
  /** The accepted signers, each as `replica-ID` or `user-NAME`. Default: any replica or user of the cluster. */
  readonly by?: string | readonly string[];
}

const BUNDLE_OPTIONS: OptionNames<BundleOptions> = { timeoutMs: true, signal: true, passphrase: true };

/** Summarizes the content of a bundle. */
export interface BundleSummary {
  /** The replica that exported the bundle, as `id#incarnation`. */
  readonly from: Origin;
  /**
   * The writes that a replica has after importing the bundle: a version vector, as space-separated
   * `id#incarnation:time` entries.
   */
  readonly seen: string;
  /** The number of writes, plus the number of keys whose history was compacted. */
  readonly entries: number;
  /** The verified signer, as `replica-ID` or `user-NAME`. Absent if no signature was required. */
  readonly signedBy?: string;
}

/**
 * Replication through files, for replicas with no network between them. Embedded replicas and clients have the same
 * methods.
 */
export interface Bundles {
  /**
   * Exports the replica's data to a bundle file. The file appears at `path` only when it is complete, and replaces any
   * existing file. Rejects with ERR_OUTPUT if it cannot be written.
   */
  exportBundle(path: string, options?: ExportOptions): Promise<BundleSummary>;
  /**
   * Imports a bundle into the replica, and resolves when all of it is on disk. A repeated import resumes an interrupted
   * one, and changes nothing after a complete one. Rejects without importing anything with:
   * - ERR_BUNDLE if the bundle is corrupt or lacks the required signature
   * - ERR_BUNDLE_GAP if it builds on writes that the replica is missing
   * - ERR_CLUSTER_MISMATCH if it belongs to another cluster
   */
  importBundle(path: string, options?: ImportOptions): Promise<BundleSummary>;
}

/**
 * Validates a whole bundle file and summarizes its content. Rejects with ERR_BUNDLE if it is corrupt, is encrypted with
 * another passphrase, or lacks the required signature.
 */
export async function inspectBundle(
  path: string,
  options: Pick<ImportOptions, 'passphrase' | 'signed'> = {},
): Promise<BundleSummary> {
  checkOptions(options, { passphrase: true, signed: true }, 'inspectBundle');
  const reading = readOptionsOf(options);
  return summaryOf(await promised<CheckedBundle>((done) => inspectBundleIn(checkedPath(path), done, reading)));
}

/** Exports a bundle over a route. Throws ERR_OPTION for an invalid option. */
export async function exportThrough(route: Route, path: string, options: ExportOptions = {}): Promise<BundleSummary> {
  checkOptions(options, { since: true, sign: true, ...BUNDLE_OPTIONS }, 'exportBundle');
  const replica = new RoutedReplica(route, options);
  const since = parseVector(checkedString('since', options.since ?? ''));
  const { sign } = options;
  if (sign !== undefined) checkOptions(sign, { cert: true, key: true }, 'sign');
  const writing = {
    passphrase: checkedPassphrase(options),
    signer: sign === undefined ? null : loadSigner(sign, Date.now()),
  };
  const made = await promised<ExportResult>((done) =>
    exportBundleTo(checkedPath(path), replica.remote, since, done, writing),
  );
  return { from: made.from, seen: `${made.seen}`, entries: made.entries };
}

/** Imports a bundle over a route. Throws ERR_OPTION for an invalid option. */
export async function importThrough(route: Route, path: string, options: ImportOptions = {}): Promise<BundleSummary> {
  checkOptions(options, { signed: true, ...BUNDLE_OPTIONS }, 'importBundle');
  const replica = new RoutedReplica(route, options);
  const reading = readOptionsOf(options);
  return summaryOf(
    await promised<CheckedBundle>((done) => importBundleFrom(checkedPath(path), replica.remote, done, reading)),
  );
}

/** Sends all requests for one bundle to the replica that answers the first of them. */
class RoutedReplica implements BundleConnection<KvOperation> {
  readonly remote: RemoteBundleReplica;
  readonly #route: Route;
  readonly #signal: AbortSignal | undefined;
  readonly #pin: Pin = { to: null };

  constructor(route: Route, { timeoutMs = PART_TIMEOUT_MS, signal }: BundleOptions) {
    this.#route = route;
    this.#signal = signal;
    this.remote = new RemoteBundleReplica(this, new Deadline(timeoutMs, signal).timeoutMs);
  }

  exportBatch(request: ExportRequest, timeoutMs: number, done: Done<ExportReply<KvOperation>>): void {
    this.#ask('exportBundle', timeoutMs, (connection, ms, answer) => connection.exportBatch(request, ms, answer), done);
  }

  beginImport(offer: BundleOffer, timeoutMs: number, done: Done<ImportReply>): void {
    this.#askImport(timeoutMs, (connection, ms, answer) => connection.beginImport(offer, ms, answer), done);
  }

  importBatch(batch: ImportBatch<KvOperation>, timeoutMs: number, done: Done<ImportReply>): void {
    if (this.#signal?.aborted === true) this.#abortImport(batch.number);
    this.#askImport(timeoutMs, (connection, ms, answer) => connection.importBatch(batch, ms, answer), done);
  }

  #askImport(timeoutMs: number, ask: Ask<ImportReply>, done: Done<ImportReply>): void {
    let isAborted = false;
    const asked: Ask<ImportReply> = (connection, ms, answer) =>
      ask(connection, ms, (reply) => {
        if (isAborted && reply.ok && reply.value.request !== null) this.#abortImport(reply.value.number);
        answer(reply);
      });
    this.#ask('importBundle', timeoutMs, asked, (reply) => {
      isAborted = !reply.ok;
      done(reply);
    });
  }

  /**
   * Notifies the replica that the import was aborted. Otherwise it would wait for the next part, and block other
   * bundles from the same exporter until that wait times out.
   */
  #abortImport(number: number): void {
    const batch = fail<PullBatch<KvOperation>>(new BaristaError('ERR_ABORTED', 'the client aborted the import'));
    const how = { what: 'importBundle', deadline: new Deadline(ABORT_TIMEOUT_MS, undefined), pin: this.#pin };
    this.#route
      .ask<ImportReply>((connection, ms, done) => connection.importBatch({ number, batch }, ms, done), how)
      .catch(() => undefined);
  }

  #ask<T>(what: string, timeoutMs: number, ask: Ask<T>, done: Done<T>): void {
    const answered = async (): Promise<T> => {
      const deadline = new Deadline(timeoutMs, this.#signal);
      return this.#route.ask(ask, { what, deadline, waitsMs: Math.min(timeoutMs, PART_RESPONSE_MS), pin: this.#pin });
    };
    answered().then(
      (value) => done(succeed(value)),
      (thrown: unknown) => done(fail(toBaristaError(thrown))),
    );
  }
}

function summaryOf({ head, end, signer }: CheckedBundle): BundleSummary {
  const summary = { from: head.from, seen: `${end.seen}`, entries: end.entries };
  return signer === null ? summary : { ...summary, signedBy: formatSigner(signer) };
}

function readOptionsOf(options: Pick<ImportOptions, 'passphrase' | 'signed'>): BundleReadOptions {
  const { signed } = options;
  if (signed !== undefined) checkOptions(signed, { ca: true, by: true }, 'signed');
  return { passphrase: checkedPassphrase(options), signed: signed === undefined ? null : requiredSignatureOf(signed) };
}

function checkedPath(path: string): string {
  if (checkedString('the path', path) !== '' && !path.includes('\0')) return path;
  throw new BaristaError('ERR_OPTION', `the path ${JSON.stringify(path)} is not a valid file name`);
}

function checkedPassphrase({ passphrase }: Pick<BundleOptions, 'passphrase'>): string | null {
  if (passphrase === undefined) return null;
  const wrong = passphraseProblem(checkedString('passphrase', passphrase));
  if (wrong !== null) throw new BaristaError('ERR_OPTION', `the passphrase ${wrong}`);
  return passphrase;
}

function checkedString(name: string, text: string): string {
  if (typeof text === 'string') return text;
  throw new BaristaError('ERR_OPTION', `${name} must be a string, not ${typeof text}`);
}

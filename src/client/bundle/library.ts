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
import type { BundleConnection } from '../../kv/core/ports.js';
import { parseVector } from '../../kv/core/version-vector.js';
import type { KvOperation } from '../../kv/machine/kv.js';
import type { TlsOptions } from '../../net/tls/options.js';
import { loadSigner } from '../../net/tls/signer.js';
import { checkOptions, Deadline, type OptionNames } from '../session/arguments.js';
import type { Ask, Pin, Route } from '../session/route.js';
import type { Made } from './export.js';
import { type BundleReading, type CheckedBundle, exportBundleTo, importBundleFrom, inspectBundleIn } from './file.js';
import { ReachedReplica } from './reached-replica.js';
import { wrongPassphrase } from './sealed.js';
import { demandOf, wordOfSigner } from './signature.js';

/** The default time limit for one part, which may be 1 MiB over a slow link. */
const PART_TIMEOUT_MS = 600_000;

/** How long a replica may be silent before it sends a part or confirms one. It may wait for a disk. */
const PART_SILENCE_MS = 30_000;

/** The time limit for telling a replica that an import was given up. */
const GIVE_UP_MS = 1_000;

/** Limits of exporting or importing a bundle, however large it is. */
export interface BundleOptions {
  /** Milliseconds that each part of about 1 MiB may take. Default: 600,000. */
  readonly timeoutMs?: number;
  /**
   * Ends the call with ERR_ABORTED when it fires. Parts that were imported by then stay, and are not transferred again.
   */
  readonly signal?: AbortSignal;
  /**
   * Encrypts the bundle, or decrypts it: whoever lacks the passphrase can neither read it nor change a byte unnoticed.
   * Absent: a bundle is not encrypted, and an encrypted one is refused with ERR_BUNDLE.
   */
  readonly passphrase?: string;
}

export interface ExportOptions extends BundleOptions {
  /**
   * Signs the bundle with this certificate and its private key, so that others can demand to know who made it. Each is
   * the path of a file, or PEM itself. Absent: it is not signed.
   */
  readonly sign?: Pick<TlsOptions, 'cert' | 'key'>;
  /**
   * Leaves out writes that the importing replica holds: a version vector as text, such as `seen` of an earlier bundle,
   * or of that replica's status. Absent: any replica of the cluster can import the bundle, also a new one.
   */
  readonly since?: string;
}

export interface ImportOptions extends BundleOptions {
  /** Refuses the bundle with ERR_BUNDLE unless it is signed so. Absent: signatures are not looked at. */
  readonly signed?: SignedBy;
}

/** The signature that a bundle must have: by the holder of a certificate that is valid and of the bundle's cluster. */
export interface SignedBy {
  /** The certificates of the authorities that are trusted: the path of a file, such as `ca.crt`, or PEM itself. */
  readonly ca: string;
  /** The holder, or several of them: `replica-ID` or `user-NAME`. Absent: any replica or user of the cluster. */
  readonly by?: string | readonly string[];
}

const BUNDLE_OPTIONS: OptionNames<BundleOptions> = { timeoutMs: true, signal: true, passphrase: true };

/** Summarizes the content of a bundle. */
export interface BundleSummary {
  /** The replica that made it, as `id#incarnation`. */
  readonly from: Origin;
  /**
   * The writes that a replica holds after importing the bundle: a version vector as text, `id#incarnation:time` with
   * spaces between.
   */
  readonly seen: string;
  /** Counts writes, and keys whose history was folded. */
  readonly entries: number;
  /** The holder whose signature was checked, as `replica-ID` or `user-NAME`. Absent: none was demanded. */
  readonly signedBy?: string;
}

/**
 * Anti-entropy by file, for replicas that have no network between them. A replica in this process and a client offer
 * the same methods.
 */
export interface Bundles {
  /**
   * Writes what the replica holds to a file, a bundle. The file gets its name once it is complete, and then replaces a
   * file of that name. Rejects with ERR_OUTPUT if it cannot be written.
   */
  exportBundle(path: string, options?: ExportOptions): Promise<BundleSummary>;
  /**
   * Has the replica import a bundle, and resolves when all of it is on disk. Importing it again continues an
   * interrupted import, and changes nothing after a complete one. Rejects, with nothing imported, with ERR_BUNDLE if
   * the bundle is damaged or not signed as demanded, ERR_BUNDLE_GAP if it continues from writes that the replica lacks, and ERR_CLUSTER_MISMATCH
   * if it is another cluster's.
   */
  importBundle(path: string, options?: ImportOptions): Promise<BundleSummary>;
}

/**
 * Reads the bundle in a file from end to end and says what it holds. Rejects with ERR_BUNDLE if it is damaged,
 * encrypted with another passphrase, or not signed as demanded.
 */
export async function inspectBundle(
  path: string,
  options: Pick<ImportOptions, 'passphrase' | 'signed'> = {},
): Promise<BundleSummary> {
  checkOptions(options, { passphrase: true, signed: true }, 'inspectBundle');
  const reading = readingOf(options);
  return summaryOf(await promised<CheckedBundle>((done) => inspectBundleIn(checkedPath(path), done, reading)));
}

/** Exports a bundle over a route. Throws ERR_OPTION for an invalid option. */
export async function exportThrough(route: Route, path: string, options: ExportOptions = {}): Promise<BundleSummary> {
  checkOptions(options, { since: true, sign: true, ...BUNDLE_OPTIONS }, 'exportBundle');
  const replica = new RoutedReplica(route, options);
  const since = parseVector(checkedText('since', options.since ?? ''));
  const { sign } = options;
  if (sign !== undefined) checkOptions(sign, { cert: true, key: true }, 'sign');
  const writing = {
    passphrase: checkedPassphrase(options),
    signer: sign === undefined ? null : loadSigner(sign, Date.now()),
  };
  const made = await promised<Made>((done) => exportBundleTo(checkedPath(path), replica.reached, since, done, writing));
  return { from: made.from, seen: `${made.seen}`, entries: made.entries };
}

/** Imports a bundle over a route. Throws ERR_OPTION for an invalid option. */
export async function importThrough(route: Route, path: string, options: ImportOptions = {}): Promise<BundleSummary> {
  checkOptions(options, { signed: true, ...BUNDLE_OPTIONS }, 'importBundle');
  const replica = new RoutedReplica(route, options);
  const reading = readingOf(options);
  return summaryOf(
    await promised<CheckedBundle>((done) => importBundleFrom(checkedPath(path), replica.reached, done, reading)),
  );
}

/** Sends all requests for one bundle to the replica that answers the first of them. */
class RoutedReplica implements BundleConnection<KvOperation> {
  readonly reached: ReachedReplica;
  readonly #route: Route;
  readonly #signal: AbortSignal | undefined;
  readonly #pin: Pin = { to: null };

  constructor(route: Route, { timeoutMs = PART_TIMEOUT_MS, signal }: BundleOptions) {
    this.#route = route;
    this.#signal = signal;
    this.reached = new ReachedReplica(this, new Deadline(timeoutMs, signal).timeoutMs);
  }

  exportBatch(request: ExportRequest, timeoutMs: number, done: Done<ExportReply<KvOperation>>): void {
    this.#ask('exportBundle', timeoutMs, (connection, ms, answer) => connection.exportBatch(request, ms, answer), done);
  }

  beginImport(offer: BundleOffer, timeoutMs: number, done: Done<ImportReply>): void {
    this.#askImport(timeoutMs, (connection, ms, answer) => connection.beginImport(offer, ms, answer), done);
  }

  importBatch(batch: ImportBatch<KvOperation>, timeoutMs: number, done: Done<ImportReply>): void {
    if (this.#signal?.aborted === true) this.#giveUp(batch.number);
    this.#askImport(timeoutMs, (connection, ms, answer) => connection.importBatch(batch, ms, answer), done);
  }

  #askImport(timeoutMs: number, ask: Ask<ImportReply>, done: Done<ImportReply>): void {
    let isGivenUp = false;
    const asked: Ask<ImportReply> = (connection, ms, answer) =>
      ask(connection, ms, (reply) => {
        if (isGivenUp && reply.ok && reply.value.request !== null) this.#giveUp(reply.value.number);
        answer(reply);
      });
    this.#ask('importBundle', timeoutMs, asked, (reply) => {
      isGivenUp = !reply.ok;
      done(reply);
    });
  }

  /**
   * Tells the replica that the import was given up. Otherwise it would wait for the next part, and block other bundles
   * from the same maker until that wait times out.
   */
  #giveUp(number: number): void {
    const batch = fail<PullBatch<KvOperation>>(new BaristaError('ERR_ABORTED', 'who brought the bundle has given up'));
    const how = { what: 'importBundle', deadline: new Deadline(GIVE_UP_MS, undefined), pin: this.#pin };
    this.#route
      .ask<ImportReply>((connection, ms, done) => connection.importBatch({ number, batch }, ms, done), how)
      .catch(() => undefined);
  }

  #ask<T>(what: string, timeoutMs: number, ask: Ask<T>, done: Done<T>): void {
    const answered = async (): Promise<T> => {
      const deadline = new Deadline(timeoutMs, this.#signal);
      return this.#route.ask(ask, { what, deadline, waitsMs: Math.min(timeoutMs, PART_SILENCE_MS), pin: this.#pin });
    };
    answered().then(
      (value) => done(succeed(value)),
      (thrown: unknown) => done(fail(toBaristaError(thrown))),
    );
  }
}

function summaryOf({ head, end, signer }: CheckedBundle): BundleSummary {
  const summary = { from: head.from, seen: `${end.seen}`, entries: end.entries };
  return signer === null ? summary : { ...summary, signedBy: wordOfSigner(signer) };
}

function readingOf(options: Pick<ImportOptions, 'passphrase' | 'signed'>): BundleReading {
  const { signed } = options;
  if (signed !== undefined) checkOptions(signed, { ca: true, by: true }, 'signed');
  return { passphrase: checkedPassphrase(options), signed: signed === undefined ? null : demandOf(signed) };
}

function checkedPath(path: string): string {
  if (checkedText('the path', path) !== '' && !path.includes('\0')) return path;
  throw new BaristaError('ERR_OPTION', `the path is ${JSON.stringify(path)}, which names no file`);
}

function checkedPassphrase({ passphrase }: Pick<BundleOptions, 'passphrase'>): string | null {
  if (passphrase === undefined) return null;
  const wrong = wrongPassphrase(checkedText('passphrase', passphrase));
  if (wrong !== null) throw new BaristaError('ERR_OPTION', `the passphrase ${wrong}`);
  return passphrase;
}

function checkedText(name: string, text: string): string {
  if (typeof text === 'string') return text;
  throw new BaristaError('ERR_OPTION', `${name} is ${typeof text}, not a text`);
}

import fs from 'node:fs';
import { type BaristaError, toBaristaError } from '../../base/errors.js';
import { fileError, newFileError } from '../../base/file-error.js';
import { type Done, fail, type Outcome, promised, succeed } from '../../base/outcome.js';
import type { VersionVector } from '../../kv/core/version-vector.js';
import type { Signer, SignerName } from '../../net/tls/signer.js';
import { type Bundle, openBundle } from './bundle.js';
import { type BundleSink, type BundleSource, type ExportResult, exportBundle } from './export.js';
import type { BundleBytes } from './format.js';
import { type BundleTarget, importBundle } from './import.js';
import { requireSealed, SealedSink, unsealed } from './sealed.js';
import { CertificateSigner, checkSignature, PinnedBytes, type RequiredSignature } from './signature.js';

/* Reads and writes bundle files. No other bundle module uses the file system. */

export interface BundleWriteOptions {
  /** The passphrase to encrypt the bundle with; null for no encryption. */
  readonly passphrase?: string | null;
  /** Null for an unsigned bundle. */
  readonly signer?: Signer | null;
  /**
   * If set, the finished bundle is read back, validated and passed to this function before the file is renamed into
   * place.
   */
  readonly check?: (bundle: CheckedBundle) => Promise<void>;
}

export interface BundleReadOptions {
  /** Null if the bundle is not encrypted. */
  readonly passphrase?: string | null;
  /** The required signature; null if none is required. */
  readonly signed?: RequiredSignature | null;
}

/** A validated bundle. */
export interface CheckedBundle extends Bundle {
  /** The subject of the signing certificate; null if no signature was required. */
  readonly signer: SignerName | null;
}

/** The temporary files of this process's exports in progress. */
const unfinishedFiles = new Set<string>();
let exportCount = 0;

/** Removes the temporary files of exports in progress. Call it before the process exits. */
export function removeUnfinished(): void {
  for (const file of unfinishedFiles) fs.rmSync(file, { force: true });
}

/**
 * Runs `exportBundle` into a temporary file, syncs it, and renames it to `path`, replacing any existing file. Fails
 * with ERR_OUTPUT if the file cannot be written.
 */
export function exportBundleTo(
  path: string,
  source: BundleSource,
  since: VersionVector,
  done: Done<ExportResult>,
  { passphrase = null, signer = null, check }: BundleWriteOptions = {},
): void {
  const failed = (thrown: Error): BaristaError => newFileError('ERR_OUTPUT', thrown, path);
  if (fs.statSync(path, { throwIfNoEntry: false })?.isDirectory() === true) {
    return done(fail(fileError('ERR_OUTPUT', null, 'write', path, 'EISDIR')));
  }
  // The name is unique, since the program may export to the same path concurrently.
  const unfinished = `${path}.${process.pid}.${++exportCount}.unfinished`;
  unfinishedFiles.add(unfinished);
  const finish = (made: Outcome<ExportResult>): void => {
    unfinishedFiles.delete(unfinished);
    done(made);
  };
  fs.open(unfinished, 'w', 0o600, (error, file) => {
    if (error !== null) return finish(fail(failed(error)));
    const end = (made: Outcome<ExportResult>): void => {
      fs.close(file, () => {
        if (!made.ok) return fs.unlink(unfinished, () => finish(made));
        fs.rename(unfinished, path, (error) => {
          if (error === null) return finish(made);
          fs.unlink(unfinished, () => finish(fail(failed(error))));
        });
      });
    };
    const sink = new FileSink(file, failed);
    const sync = (made: Outcome<ExportResult>): void => {
      if (!made.ok) return end(made);
      fs.fsync(file, (error) => {
        if (error !== null) return end(fail(failed(error)));
        if (check === undefined) return end(made);
        readBundleIn(unfinished, { passphrase }, check).then(
          () => end(made),
          (thrown: unknown) => end(fail(toBaristaError(thrown))),
        );
      });
    };
    const signing = signer === null ? null : new CertificateSigner(signer);
    if (passphrase === null) return exportBundle(source, sink, since, sync, signing);
    const sealed = new SealedSink(sink, passphrase);
    const seal = (made: Outcome<ExportResult>): void => {
      if (!made.ok) return end(made);
      sealed.end((ended) => sync(ended.ok ? succeed({ ...made.value, bytes: sealed.bytes }) : ended));
    };
    exportBundle(source, sealed, since, seal, signing);
  });
}

/** Validates the bundle file at `path`, then imports it with `importBundle`. */
export function importBundleFrom(
  path: string,
  target: BundleTarget,
  done: Done<CheckedBundle>,
  reading: BundleReadOptions = {},
): void {
  withTrustedBundle(path, reading, done, (bundle, end) =>
    importBundle(target, bundle, (outcome) => end(outcome.ok ? succeed(bundle) : outcome)),
  );
}

/** Validates the bundle file at `path` as for an import, and keeps it open while `read` runs. */
export function readBundleIn<T>(
  path: string,
  reading: BundleReadOptions,
  read: (bundle: CheckedBundle) => Promise<T>,
): Promise<T> {
  return promised((done) =>
    withTrustedBundle<T>(path, reading, done, (bundle, end) =>
      read(bundle).then(
        (value) => end(succeed(value)),
        (thrown: unknown) => end(fail(toBaristaError(thrown))),
      ),
    ),
  );
}

/** Rejects an unencrypted bundle if a passphrase was given. */
function withTrustedBundle<T>(
  path: string,
  reading: BundleReadOptions,
  done: Done<T>,
  work: (bundle: CheckedBundle, end: Done<T>) => void,
): void {
  withBundle(path, reading, done, (bundle, end, file) => {
    if ((reading.passphrase ?? null) === null) return work(bundle, end);
    requireSealed(file, (outcome) =>
      outcome.ok ? work(bundle, end) : end(fail(outcome.error.told(`${path}: ${outcome.error.message}`))),
    );
  });
}

/**
 * Validates the bundle file at `path` and returns its head and end. The file is closed afterwards, so the parts cannot
 * be read. Fails with ERR_BUNDLE.
 */
export function inspectBundleIn(path: string, done: Done<CheckedBundle>, reading: BundleReadOptions = {}): void {
  withBundle(path, reading, done, (bundle, end) => end(succeed(bundle)));
}

function withBundle<T>(
  path: string,
  reading: BundleReadOptions,
  done: Done<T>,
  work: (bundle: CheckedBundle, end: Done<T>, file: BundleBytes) => void,
): void {
  const failed = (thrown: Error): BaristaError => fileError('ERR_BUNDLE', thrown, 'read', path);
  fs.open(path, 'r', (error, descriptor) => {
    if (error !== null) return done(fail(failed(error)));
    const end: Done<T> = (outcome) => fs.close(descriptor, () => done(outcome));
    fs.fstat(descriptor, (error, stat) => {
      if (error !== null) return end(fail(failed(error)));
      if (stat.isDirectory()) return end(fail(fileError('ERR_BUNDLE', null, 'read', path, 'EISDIR')));
      if (!stat.isFile()) return end(fail(failed(new Error('it is not a regular file'))));
      const file = new FileBytes(descriptor, stat.size, failed);
      openChecked(file, reading, (bundle) =>
        bundle.ok ? work(bundle.value, end, file) : end(fail(bundle.error.told(`${path}: ${bundle.error.message}`))),
      );
    });
  });
}

function openChecked(
  file: BundleBytes,
  { passphrase = null, signed = null }: BundleReadOptions,
  done: Done<CheckedBundle>,
): void {
  unsealed(file, passphrase, (bytes) => {
    if (!bytes.ok) return done(bytes);
    openBundle(signed === null ? bytes.value : new PinnedBytes(bytes.value), (opened) => {
      if (!opened.ok) return done(opened);
      const bundle = opened.value;
      if (signed === null) return done(succeed({ ...bundle, signer: null }));
      checkSignature(bundle, signed, Date.now(), (signer) =>
        done(signer.ok ? succeed({ ...bundle, signer: signer.value }) : signer),
      );
    });
  });
}

class FileBytes implements BundleBytes {
  readonly #file: number;
  readonly size: number;
  readonly #failed: (thrown: Error) => BaristaError;

  constructor(file: number, size: number, failed: (thrown: Error) => BaristaError) {
    this.#file = file;
    this.size = size;
    this.#failed = failed;
  }

  read(at: number, length: number, done: Done<Buffer>): void {
    const bytes = Buffer.allocUnsafe(length);
    const readFrom = (from: number): void => {
      if (from === length) return done(succeed(bytes));
      fs.read(this.#file, bytes, from, length - from, at + from, (error, count) => {
        if (error !== null) return done(fail(this.#failed(error)));
        if (count === 0) return done(fail(this.#failed(new Error('it was truncated while it was being read'))));
        readFrom(from + count);
      });
    };
    readFrom(0);
  }
}

class FileSink implements BundleSink {
  readonly #file: number;
  readonly #failed: (thrown: Error) => BaristaError;
  #at = 0;

  constructor(file: number, failed: (thrown: Error) => BaristaError) {
    this.#file = file;
    this.#failed = failed;
  }

  restart(done: Done<void>): void {
    this.#at = 0;
    fs.ftruncate(this.#file, 0, (error) => done(error === null ? succeed(undefined) : fail(this.#failed(error))));
  }

  append(bytes: Uint8Array, done: Done<void>): void {
    if (bytes.length === 0) return done(succeed(undefined));
    fs.write(this.#file, bytes, 0, bytes.length, this.#at, (error, count) => {
      if (error !== null) return done(fail(this.#failed(error)));
      this.#at += count;
      this.append(bytes.subarray(count), done);
    });
  }
}

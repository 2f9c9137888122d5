import fs from 'node:fs';
import { type FileHandle, open, rename, rm } from 'node:fs/promises';
import { type BaristaError, toBaristaError } from '../../base/errors.js';
import { fileError, newFileError } from '../../base/file-error.js';
import { type Done, fail, type Outcome, promised, succeed } from '../../base/outcome.js';
import { flushFile } from '../../disk/node/flush.js';
import { flushName } from '../../disk/node/flush-output.js';
import type { VersionVector } from '../../kv/core/model/version-vector.js';
import type { Signer, SignerName } from '../../net/tls/signer.js';
import { describePath, finalPathOf, isStream } from '../files/paths.js';
import { OutputStream, openSpool, readStream, spoolError } from '../files/streams.js';
import { type Bundle, openBundle, readEnd } from './bundle.js';
import { type BundleSink, type BundleSource, type ExportResult, exportBundle } from './export.js';
import { type BundleBytes, readStart } from './format.js';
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
   * place, or written to a stream. It may resolve to another name for the file, in the same directory.
   */
  readonly check?: (bundle: CheckedBundle) => Promise<string | undefined>;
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

/** The bytes of a stream after which its format is checked. */
const START_BYTES = 1_024;

/** The temporary files of this process's exports in progress. */
const unfinishedFiles = new Set<string>();
let exportCount = 0;

/** Removes the temporary files of exports in progress. Call it before the process exits. */
export function removeUnfinished(): void {
  for (const file of unfinishedFiles) fs.rmSync(file, { force: true });
}

/**
 * Runs `exportBundle` into a temporary file, syncs it, and renames it to `path`, replacing any existing file but no
 * link. An export may restart, so a pipe or a device receives the bundle only when it is complete. Fails with ERR_OUTPUT
 * if it cannot be written.
 */
export function exportBundleTo(
  path: string,
  source: BundleSource,
  since: VersionVector,
  done: Done<ExportResult>,
  options: BundleWriteOptions = {},
): void {
  const write: WriteBundle = (file, failed) => writeBundle(file, failed, source, since, options);
  settle(isStream(path) ? exportToStream(path, write) : exportToFile(finalPathOf(path), write), done);
}

type Failed = (thrown: unknown) => BaristaError;
type WriteBundle = (file: FileHandle, failed: Failed) => ReturnType<typeof writeBundle>;

async function exportToFile(path: string, write: WriteBundle): Promise<ExportResult> {
  const failed: Failed = (thrown) => newFileError('ERR_OUTPUT', thrown, path);
  // The name is unique, since the program may export to the same path concurrently.
  const unfinished = `${path}.${process.pid}.${++exportCount}.unfinished`;
  unfinishedFiles.add(unfinished);
  try {
    if (fs.statSync(path, { throwIfNoEntry: false })?.isDirectory() === true) {
      throw fileError('ERR_OUTPUT', null, 'write', path, 'EISDIR');
    }
    const file = await open(unfinished, 'w+', 0o600);
    const { result, name = path } = await write(file, failed)
      .then((written) => flushFile(file).then(() => written))
      .finally(() => file.close());
    await rename(unfinished, name);
    flushName(name);
    return result;
  } catch (thrown) {
    await rm(unfinished, { force: true }).catch(() => undefined);
    throw failed(thrown);
  } finally {
    unfinishedFiles.delete(unfinished);
  }
}

async function exportToStream(path: string, write: WriteBundle): Promise<ExportResult> {
  // It is opened first, so that its reader sees the end if the export fails.
  await using stream = await OutputStream.open(path);
  const spool = await openSpool();
  try {
    const { result } = await write(spool, spoolError);
    await stream.copy(spool);
    return result;
  } finally {
    await spool.close();
  }
}

async function writeBundle(
  { fd }: FileHandle,
  failed: Failed,
  source: BundleSource,
  since: VersionVector,
  { passphrase = null, signer = null, check }: BundleWriteOptions,
): Promise<{ readonly result: ExportResult; readonly name?: string | undefined }> {
  const sink = new FileSink(fd, failed);
  const sealed = passphrase === null ? null : new SealedSink(sink, passphrase);
  const signing = signer === null ? null : new CertificateSigner(signer);
  const made = await promised<ExportResult>((done) => exportBundle(source, sealed ?? sink, since, done, signing));
  if (sealed !== null) await promised<void>((done) => sealed.end(done));
  const result = { ...made, bytes: sealed?.bytes ?? made.bytes };
  if (check === undefined) return { result };
  const bytes = new FileBytes(fd, fs.fstatSync(fd).size, failed);
  return { result, name: await check(await promised((done) => openChecked(bytes, { passphrase }, done))) };
}

function settle<T>(work: Promise<T>, done: Done<T>): void {
  work.then(
    (value) => done(succeed(value)),
    (thrown: unknown) => done(fail(toBaristaError(thrown))),
  );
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
  return promised((done) => withTrustedBundle<T>(path, reading, done, (bundle, end) => settle(read(bundle), end)));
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
      outcome.ok ? work(bundle, end) : end(fail(outcome.error.told(`${describePath(path)}: ${outcome.error.message}`))),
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

/** Returns the version vector of the bundle in a regular file, and reads none of its data. */
export async function vectorIn(path: string, { passphrase = null }: BundleReadOptions): Promise<VersionVector> {
  const handle = await open(path, 'r');
  try {
    const file = new FileBytes(handle.fd, (await handle.stat()).size, (thrown) =>
      fileError('ERR_BUNDLE', thrown, 'read', path),
    );
    return (await readEnd(await promised<BundleBytes>((done) => unsealed(file, passphrase, done)))).seen;
  } finally {
    await handle.close();
  }
}

function withBundle<T>(
  path: string,
  reading: BundleReadOptions,
  done: Done<T>,
  work: (bundle: CheckedBundle, end: Done<T>, file: BundleBytes) => void,
): void {
  const name = describePath(path);
  const failed: Failed = (thrown) => fileError('ERR_BUNDLE', thrown, 'read', name);
  settle(openForReading(path, reading, failed), (opened) => {
    if (!opened.ok) return done(opened);
    const handle = opened.value;
    const end: Done<T> = (outcome) => settle(handle.close(), () => done(outcome));
    fs.fstat(handle.fd, (error, stat) => {
      if (error !== null) return end(fail(failed(error)));
      if (stat.isDirectory()) return end(fail(fileError('ERR_BUNDLE', null, 'read', path, 'EISDIR')));
      const file = new FileBytes(handle.fd, stat.size, failed);
      openChecked(file, reading, (bundle) =>
        bundle.ok ? work(bundle.value, end, file) : end(fail(bundle.error.told(`${name}: ${bundle.error.message}`))),
      );
    });
  });
}

/** A bundle is validated before it is used, so a stream is copied to a temporary file. */
async function openForReading(path: string, { passphrase }: BundleReadOptions, failed: Failed): Promise<FileHandle> {
  if (!isStream(path)) return open(path, 'r').catch((thrown: unknown) => Promise.reject(failed(thrown)));
  const spool = await openSpool();
  try {
    let size = 0;
    for await (const chunk of readStream(path, 'ERR_BUNDLE')) {
      await spool.appendFile(chunk);
      const isFirst = size < START_BYTES && size + chunk.length >= START_BYTES;
      size += chunk.length;
      // Other data may be endless. Validation reports what is wrong with it.
      if (isFirst && !(await mayBeBundle(new FileBytes(spool.fd, size, failed), passphrase ?? null))) break;
    }
    return spool;
  } catch (thrown) {
    await spool.close();
    throw spoolError(thrown);
  }
}

function mayBeBundle(start: BundleBytes, passphrase: string | null): Promise<boolean> {
  const check = passphrase === null ? readStart : requireSealed;
  return new Promise((resolve) => check(start, ({ ok }: Outcome<unknown>) => resolve(ok)));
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

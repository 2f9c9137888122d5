import { readFileSync, statSync } from 'node:fs';
import { createSecureContext } from 'node:tls';
import { BaristaError, messageOf } from '../../../base/errors.js';
import type { Log } from '../../../base/log.js';

/** The most bytes of a certificate chain or a key. */
const FILE_BYTES_MAX = 1024 * 1024;

/** The paths of a certificate chain and its key, in PEM. */
export interface CertificatePaths {
  readonly cert: string;
  readonly key: string;
}

/** The certificate that PostgreSQL's clients are shown. It names hosts, so that they can use `sslmode=verify-full`. */
export class HostCertificate {
  readonly #paths: CertificatePaths;
  readonly #log: Log;
  #version: string;
  #pem: CertificatePaths;

  /** Throws ERR_OPTION if the files cannot be used. */
  constructor(paths: CertificatePaths, log: Log) {
    this.#paths = paths;
    this.#log = log;
    this.#version = versionOf(paths);
    this.#pem = load(paths);
  }

  /** Returns the contents of the files. While changed files cannot be used, it returns the earlier ones. */
  current(): CertificatePaths {
    const version = versionOf(this.#paths);
    if (version === this.#version) return this.#pem;
    this.#version = version;
    try {
      this.#pem = load(this.#paths);
    } catch (thrown) {
      this.#log.warn({}, `the previous certificate stays in use: ${messageOf(thrown)}`);
    }
    return this.#pem;
  }
}

function versionOf({ cert, key }: CertificatePaths): string {
  try {
    return [cert, key].map((path) => `${statSync(path).ino} ${statSync(path).ctimeMs}`).join();
  } catch {
    return '';
  }
}

function load(paths: CertificatePaths): CertificatePaths {
  const read = (path: string): string => {
    const stats = statSync(path);
    if (!stats.isFile() || stats.size === 0 || stats.size > FILE_BYTES_MAX)
      throw new Error(`${path} is not a file of 1 byte to 1 MiB`);
    return readFileSync(path, 'latin1');
  };
  try {
    const pem = { cert: read(paths.cert), key: read(paths.key) };
    createSecureContext(pem);
    return pem;
  } catch (thrown) {
    const advice = 'Name a certificate chain and its unencrypted key, both in PEM.';
    throw new BaristaError('ERR_OPTION', `--postgres-tls-cert ${paths.cert} cannot be used: ${messageOf(thrown)}`, {
      advice,
      cause: thrown,
    });
  }
}

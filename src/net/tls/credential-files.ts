import { messageOf } from '../../base/errors.js';
import { type Log, SILENT_LOG } from '../../base/log.js';
import type { Chain } from './chain.js';
import { type Credentials, filesOf, loadCredentials, withRenewal } from './credentials.js';
import { timeText } from './expiry.js';
import { statsOf } from './folder.js';
import type { TlsOptions } from './options.js';
import { PeerCertificates } from './peer-certificates.js';
import { ReplicaKeys } from './replica-keys.js';

/** Certificates that are reloaded when their files change, or replaced by a renewal. */
export class CredentialFiles {
  /** The certificates of the replicas at the other ends of the connections that use these. */
  readonly peers = new PeerCertificates();
  readonly keys = new ReplicaKeys();
  readonly #options: TlsOptions;
  readonly #log: Log;
  /** The content of the files. */
  #loaded: Credentials;
  #credentials: Credentials;
  #renewals: readonly Chain[] = [];
  /** The times between which the same renewals have begun. */
  #unchanged = { from: Number.NEGATIVE_INFINITY, before: Number.POSITIVE_INFINITY };
  /** The state of the files when they were last read, whether that succeeded or not. */
  #version: string;
  #onChange: () => void = () => undefined;

  /** Throws ERR_OPTION if the files are invalid. */
  constructor(options: TlsOptions, log: Log = SILENT_LOG) {
    this.#options = options;
    this.#log = log;
    this.#version = versionOf(options);
    this.#loaded = loadCredentials(options);
    this.#credentials = this.#loaded;
  }

  /** Adds a function that is called after new certificates were loaded. */
  onChange(listener: () => void): void {
    const earlier = this.#onChange;
    this.#onChange = () => {
      earlier();
      listener();
    };
  }

  /** Reads the files again, even if they seem unchanged. A pipe is not read again, because that could block. */
  reload(): void {
    if (filesOf(this.#options).every((path) => statsOf(path)?.isFile() !== false)) this.#version = '';
    this.current();
  }

  /** Sets the certificates that may replace the one in the files, each once its validity period has begun. */
  offer(renewals: readonly Chain[]): void {
    const isSame = (chain: Chain, at: number): boolean =>
      chain[0].fingerprint256 === this.#renewals[at]?.[0].fingerprint256;
    if (renewals.length === this.#renewals.length && renewals.every(isSame)) return;
    this.#renewals = renewals;
    this.#adopt();
  }

  /** Returns the certificates for a new connection. If the changed files are invalid, the previous ones stay in use. */
  current(): Credentials {
    const [version, now] = [versionOf(this.#options), Date.now()];
    if (now < this.#unchanged.from || now >= this.#unchanged.before) this.#adopt();
    if (version === this.#version) return this.#credentials;
    this.#version = version;
    try {
      this.#loaded = loadCredentials(this.#options);
      this.#credentials = this.#renewed();
      this.#log.info({}, 'reloaded the certificates; new connections use them');
      this.#onChange();
    } catch (thrown) {
      this.#log.warn({}, `cannot reload the changed certificates; the previous ones stay in use: ${messageOf(thrown)}`);
    }
    return this.#credentials;
  }

  #adopt(): void {
    const renewed = this.#renewed();
    if (renewed.pem.cert === this.#credentials.pem.cert) return;
    this.#credentials = renewed;
    const message = `adopted a certificate that is valid until ${timeText(renewed.ends)}; new connections use it`;
    this.#log.info({ audit: 'certificate', ends: renewed.ends }, message);
    this.#onChange();
  }

  #renewed(): Credentials {
    const now = Date.now();
    const beginningOf = ([{ validFrom }]: Chain): number => Date.parse(validFrom);
    const beginnings = this.#renewals.map(beginningOf);
    this.#unchanged = {
      from: Math.max(...beginnings.filter((time) => time <= now)),
      before: Math.min(...beginnings.filter((time) => time > now)),
    };
    const begun = this.#renewals.filter((chain) => beginningOf(chain) <= now);
    return withRenewal(this.#loaded, begun, now);
  }
}

/** Fingerprints the files by their metadata. A pipe can be read only once, so it never counts as changed. */
function versionOf(options: TlsOptions): string {
  return filesOf(options)
    .map((path) => {
      const found = statsOf(path);
      return found?.isFile() === true ? `${path} ${found.ino} ${found.size} ${found.mtimeMs}` : path;
    })
    .join('\n');
}

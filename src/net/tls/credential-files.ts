import { messageOf } from '../../base/errors.js';
import { type Log, SILENT_LOG } from '../../base/log.js';
import { type Credentials, filesOf, loadCredentials } from './credentials.js';
import { statsOf } from './folder.js';
import type { TlsOptions } from './options.js';
import { PeerCertificates } from './peer-certificates.js';

/** Certificates that are reloaded when their files change. */
export class CredentialFiles {
  /** The certificates of the replicas at the other ends of the connections that use these. */
  readonly peers = new PeerCertificates();
  readonly #options: TlsOptions;
  readonly #log: Log;
  #credentials: Credentials;
  /** The state of the files when they were last read, whether that succeeded or not. */
  #version: string;
  #onChange: () => void = () => undefined;

  /** Throws ERR_OPTION if the files are invalid. */
  constructor(options: TlsOptions, log: Log = SILENT_LOG) {
    this.#options = options;
    this.#log = log;
    this.#version = versionOf(options);
    this.#credentials = loadCredentials(options);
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

  /** Returns the certificates for a new connection. If the changed files are invalid, the previous ones stay in use. */
  current(): Credentials {
    const version = versionOf(this.#options);
    if (version === this.#version) return this.#credentials;
    this.#version = version;
    try {
      this.#credentials = loadCredentials(this.#options);
      this.#log.info({}, 'reloaded the certificates; new connections use them');
      this.#onChange();
    } catch (thrown) {
      this.#log.warn({}, `cannot reload the changed certificates; the previous ones stay in use: ${messageOf(thrown)}`);
    }
    return this.#credentials;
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

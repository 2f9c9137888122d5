import { BaristaError } from '../base/errors.js';
import { givenNameOf, type ReplicaId } from '../base/ids.js';
import type { Log } from '../base/log.js';
import { CredentialFiles } from '../net/tls/credential-files.js';
import { optionsOfReplica } from '../net/tls/folder.js';
import type { TlsOptions } from '../net/tls/options.js';
import { holderOf, subjectOf } from '../net/tls/subject.js';

/** How often the files are looked at, and the time that is left. */
const LOOK_MS = 60_000;
const DAY_MS = 24 * 3_600_000;
/** The days before the end at which the server warns. */
const WARNED_AT_DAYS = [30, 7, 1, 0];

/**
 * Reads the certificates of a replica. Throws ERR_OPTION if they are not those of this replica, or of another cluster:
 * their authority could give nobody rights in this one. `cluster` is null for a replica of a script, which has no users.
 */
export function ownCertificates(tls: TlsOptions, id: string, cluster: string | null, log: Log): CredentialFiles {
  const files = new CredentialFiles(optionsOfReplica(tls, id), log);
  const { own } = files.current();
  if (own === null) {
    const advice = 'Name it with --tls-cert (the option tls.cert): `barista certs init` makes one for each replica.';
    throw new BaristaError('ERR_OPTION', `replica ${id} needs a certificate, and has only that of the authority`, {
      advice,
    });
  }
  const { principal, cluster: theirs } = subjectOf(own);
  const named = principal?.kind === 'replica' ? givenNameOf(principal.id as ReplicaId) : null;
  if (named !== givenNameOf(id as ReplicaId)) {
    const advice = `Name the certificate of replica ${id}: \`barista certs add DIR replica ${id}\` makes it.`;
    throw new BaristaError('ERR_OPTION', `replica ${id} was given the certificate of ${holderOf(own)}`, { advice });
  }
  if (cluster !== null && theirs !== cluster) {
    const start = theirs === null ? 'Make' : `Start it with --cluster ${theirs}, or make`;
    const advice = `${start} certificates with \`barista certs init DIR --cluster ${cluster}\`.`;
    const shown = theirs === null ? 'names no cluster (O)' : `is of cluster ${theirs}`;
    const message = `replica ${id} is to be of cluster ${cluster}, and its certificate ${shown}`;
    throw new BaristaError('ERR_OPTION', message, { advice });
  }
  return files;
}

/** Warns in time before a certificate ends, and reads changed files even if nobody connects. */
export class CertificateWatch {
  readonly #files: CredentialFiles;
  readonly #log: Log;
  readonly #timer: NodeJS.Timeout;
  /** The end that was last warned of, and how many days before. */
  #warned = { ends: 0, days: Number.POSITIVE_INFINITY };

  constructor(files: CredentialFiles, log: Log) {
    this.#files = files;
    this.#log = log;
    this.#timer = setInterval(() => this.#look(), LOOK_MS).unref();
    this.#look();
  }

  close(): void {
    clearInterval(this.#timer);
  }

  #look(): void {
    const { ends } = this.#files.current();
    const daysLeft = (ends - Date.now()) / DAY_MS;
    const days = WARNED_AT_DAYS.findLast((one) => daysLeft <= one);
    if (this.#warned.ends !== ends) this.#warned = { ends, days: Number.POSITIVE_INFINITY };
    if (days === undefined || days >= this.#warned.days) return;
    this.#warned = { ends, days };
    const when = new Date(ends).toISOString().slice(0, 16).replace('T', ' ');
    const message =
      days === 0
        ? `a certificate of this replica ended on ${when} UTC: others refuse it`
        : `a certificate of this replica ends on ${when} UTC, and others refuse it from then on`;
    this.#log.warn({}, `${message}. Put a new one in its place: it is read without a restart`);
  }
}

import { BaristaError } from '../base/errors.js';
import { baseIdOf, type ReplicaId } from '../base/ids.js';
import type { Log } from '../base/log.js';
import type { Notice } from '../base/notice.js';
import { CredentialFiles } from '../net/tls/credential-files.js';
import { DailyWarnings } from '../net/tls/expiry.js';
import { optionsOfReplica } from '../net/tls/folder.js';
import type { TlsOptions } from '../net/tls/options.js';
import { holderOf, subjectOf } from '../net/tls/subject.js';

/** How often the files and their expiry are checked. */
const CHECK_MS = 60_000;
const DAY_MS = 24 * 3_600_000;
/** The numbers of days before expiry at which the server warns. */
const WARNED_AT_DAYS = [30, 7, 1, 0];

/**
 * Loads a replica's certificates. Throws ERR_OPTION if they belong to another replica, or to another cluster, whose CA
 * could not grant permissions in this one. `cluster` is null for a replica of a script, which has no users.
 */
export function ownCertificates(tls: TlsOptions, id: string, cluster: string | null, log: Log): CredentialFiles {
  const files = new CredentialFiles(optionsOfReplica(tls, id), log);
  const { own } = files.current();
  if (own === null) {
    const advice = 'Specify it with --tls-cert (library: tls.cert); `barista certs init` creates one for each replica.';
    throw new BaristaError(
      'ERR_OPTION',
      `replica ${id} needs its own certificate, but only the CA certificate was given`,
      {
        advice,
      },
    );
  }
  const { principal, cluster: theirs } = subjectOf(own);
  const named = principal?.kind === 'replica' ? baseIdOf(principal.id as ReplicaId) : null;
  if (named !== baseIdOf(id as ReplicaId)) {
    const advice = `Specify the certificate of replica ${id}; \`barista certs add DIR replica ${id}\` creates it.`;
    throw new BaristaError('ERR_OPTION', `replica ${id} was given the certificate of ${holderOf(own)}`, { advice });
  }
  if (cluster !== null && theirs !== cluster) {
    const start = theirs === null ? 'Create' : `Start it with --cluster ${theirs}, or create`;
    const advice = `${start} certificates with \`barista certs init DIR --cluster ${cluster}\`.`;
    const shown = theirs === null ? 'has no cluster name (O)' : `is for cluster ${theirs}`;
    const message = `replica ${id} is configured for cluster ${cluster}, but its certificate ${shown}`;
    throw new BaristaError('ERR_OPTION', message, { advice });
  }
  return files;
}

/** Warns before a certificate expires, and reloads changed files even without new connections. */
export class CertificateWatch {
  readonly #files: CredentialFiles;
  readonly #log: Log;
  readonly #timer: NodeJS.Timeout;
  /** The expiry of the last warning, and its threshold in days. */
  #warned = { ends: 0, days: Number.POSITIVE_INFINITY };

  constructor(files: CredentialFiles, log: Log) {
    this.#files = files;
    this.#log = log;
    this.#timer = setInterval(() => this.#check(), CHECK_MS).unref();
    this.#check();
  }

  close(): void {
    clearInterval(this.#timer);
  }

  #check(): void {
    const { ends } = this.#files.current();
    const daysLeft = (ends - Date.now()) / DAY_MS;
    const days = WARNED_AT_DAYS.findLast((one) => daysLeft <= one);
    if (this.#warned.ends !== ends) this.#warned = { ends, days: Number.POSITIVE_INFINITY };
    if (days === undefined || days >= this.#warned.days) return;
    this.#warned = { ends, days };
    const when = new Date(ends).toISOString().slice(0, 16).replace('T', ' ');
    const message =
      days === 0
        ? `a certificate of this replica expired on ${when} UTC: peers and clients reject it`
        : `a certificate of this replica expires on ${when} UTC, after which peers and clients reject it`;
    const remedy = days === 0 ? 'Replace its file, such as by one from barista invite' : 'Run barista certs renew';
    this.#log.warn({}, `${message}. ${remedy}; that needs no restart`);
  }
}

/** Logs the notices about the certificates of users, CAs and other ports, and about keys, once a day. */
export function logCertificateNotices(notices: () => readonly Notice[], log: Log): { close(): void } {
  const warnings = new DailyWarnings((text) => log.warn({}, text));
  // Permissions have their own audit lines.
  const check = (): void =>
    warnings.give(
      notices().map(({ code, text }) => (code === 'permissions' ? null : text)),
      Date.now(),
    );
  const timer = setInterval(check, CHECK_MS).unref();
  check();
  return { close: () => clearInterval(timer) };
}

import type { X509Certificate } from 'node:crypto';
import type { Socket } from 'node:net';
import { type Log, SILENT_LOG } from '../base/log.js';
import { chainOfPeer, firstExpiry, issuersOf } from './tls/chain.js';
import type { CredentialFiles } from './tls/credential-files.js';
import type { Credentials } from './tls/credentials.js';
import { EXPIRY_WARNING_MS } from './tls/expiry.js';
import { replicaIn } from './tls/peer-certificates.js';
import { holderOf } from './tls/subject.js';
import { renewalOf } from './tls/trust.js';

/** The interval at which the certificates of open connections are checked, in milliseconds. */
const CHECK_MS = 1_000;

interface Peer {
  readonly shown: X509Certificate;
  /** See `ReplicaKeys.use`. */
  readonly renewUse: () => boolean;
  /** The credentials that this side presented. */
  readonly presented: Credentials;
  /** The credentials with which the certificate was last verified. */
  credentials: Credentials;
  /** The first expiry in its chain; undefined until the first check, so that short connections cost nothing. */
  expires?: number;
}

/**
 * Closes a connection when its peer's certificate expires or is revoked, or its CA is no longer trusted. TLS checks that only in the
 * handshake. The peer reconnects, and then learns the reason or presents its new certificate.
 */
export class CertifiedConnections {
  readonly #files: CredentialFiles;
  readonly #log: Log;
  readonly #peers = new Map<Socket, Peer>();
  #timer: NodeJS.Timeout | undefined;

  constructor(files: CredentialFiles, log: Log = SILENT_LOG) {
    this.#files = files;
    this.#log = log;
  }

  /** Tracks a connection whose handshake verified `shown` with `credentials`. */
  add(socket: Socket, shown: X509Certificate, credentials: Credentials): void {
    const { keys } = this.#files;
    keys.watchers.add(this.#closeRevoked);
    this.#peers.set(socket, { shown, renewUse: keys.use(shown, credentials.own), credentials, presented: credentials });
    this.#files.peers.accepted(shown);
    this.#timer ??= setInterval(() => this.#check(), CHECK_MS).unref();
    socket.once('close', () => {
      this.#peers.delete(socket);
      if (this.#peers.size > 0) return;
      keys.watchers.delete(this.#closeRevoked);
      clearInterval(this.#timer);
      this.#timer = undefined;
    });
  }

  readonly #closeRevoked = (): void => {
    const { own } = this.#files.current();
    for (const [socket, { shown }] of this.#peers) {
      const refusal = this.#files.keys.refusalOf(shown, own);
      if (refusal === null) continue;
      this.#log.warn(
        { code: 'ERR_TLS', peer: socket.remoteAddress ?? null },
        `closed a connection: ${refusal.message}`,
      );
      socket.destroy();
    }
  };

  #check(): void {
    const [credentials, now] = [this.#files.current(), Date.now()];
    for (const [socket, peer] of this.#peers) {
      if (!peer.renewUse() || isOutdated(peer, credentials, now)) socket.destroy();
      const fault = faultOf(peer, credentials, now);
      if (fault === null) continue;
      const message = `closed a connection: the certificate of ${holderOf(peer.shown)} ${fault}`;
      this.#log.warn({ code: 'ERR_TLS', peer: socket.remoteAddress ?? null }, message);
      socket.destroy();
    }
  }
}

function faultOf(peer: Peer, credentials: Credentials, now: number): string | null {
  if (renewalOf(peer.shown, credentials, now) !== null) return null;
  const isChanged = peer.credentials !== credentials;
  if (isChanged || peer.expires === undefined) {
    // A resumed session lacks the peer's intermediate CAs. They are usually the same as ours.
    const issuers = issuersOf([...chainOfPeer(peer.shown), ...credentials.signers], credentials.authorities, now);
    if (issuers === null && isChanged) return 'was issued by a CA that is no longer trusted';
    peer.credentials = credentials;
    peer.expires = firstExpiry([peer.shown, ...(issuers ?? [])]);
  }
  return now > peer.expires ? 'or of its CA has expired' : null;
}

/**
 * True if the peer saw an expiring certificate that has since been renewed. It keeps warning of the expiry until a new
 * handshake presents the renewal.
 */
function isOutdated({ shown, presented: { own: before } }: Peer, { own }: Credentials, now: number): boolean {
  if (before === own || before === null || own === null) return false;
  const ends = Date.parse(before.validTo);
  if (ends - now > EXPIRY_WARNING_MS || Date.parse(own.validTo) - now <= EXPIRY_WARNING_MS) return false;
  const [self, other] = [replicaIn(own), replicaIn(shown)];
  return self !== null && other !== null && self !== other;
}

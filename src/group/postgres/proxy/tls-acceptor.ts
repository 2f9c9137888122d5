import type { Socket } from 'node:net';
import { BaristaError } from '../../../base/errors.js';
import type { Log } from '../../../base/log.js';
import type { Principal } from '../../../base/principal.js';
import { STALL_MS_MAX } from '../../../net/limits.js';
import { type Admitted, type Arrival, SecureListener, type SecureListenerParts } from '../../../net/secure-listener.js';
import { throttledLog } from '../../../net/throttled-log.js';
import type { CredentialFiles } from '../../../net/tls/credential-files.js';
import type { HostCertificate } from '../server/host-certificate.js';

/** The certificates of the cluster, and the permissions of their holders. */
export interface Access {
  readonly files: CredentialFiles;
  /** Returns why a user or a replica may not use PostgreSQL now; null if it may. */
  readonly refusalOf: (principal: Principal) => BaristaError | null;
  readonly isRevoked: (replica: string) => boolean;
  /** Reports that a login was refused, or that a session was closed for lack of permission. */
  readonly onDenied: (principal: Principal, error: BaristaError) => void;
  /** Registers a function that is called after the permissions may have changed. */
  readonly onChange: (listener: () => void) => void;
}

/** Performs the TLS handshakes of the proxy, and authorizes clients. It needs `access`, `certificate` or both. */
export class TlsAcceptor {
  readonly #access: Access | undefined;
  /** The listeners that present the replica's certificate, and the one with host names. */
  readonly #cluster: SecureListener | null;
  readonly #host: SecureListener | null;
  readonly #arrivals = new Map<Arrival, (admitted: Admitted | null) => void>();

  constructor(access: Access | undefined, certificate: HostCertificate | undefined, log: Log) {
    this.#access = access;
    const parts: SecureListenerParts = {
      files: access?.files ?? null,
      protocols: ['postgresql'],
      handshakeMsMax: STALL_MS_MAX,
      log: throttledLog(log),
      onSettled: (arrival, admitted) => {
        this.#arrivals.get(arrival)?.(admitted);
        this.#arrivals.delete(arrival);
      },
    };
    this.#cluster = access === undefined ? null : new SecureListener(parts);
    this.#host = certificate === undefined ? null : new SecureListener({ ...parts, identity: certificate });
  }

  /** True if members authenticate with certificates. */
  get hasCertificates(): boolean {
    return this.#access !== undefined;
  }

  /**
   * Resolves to the TLS connection and its peer; null if it closed first. `isClient`: the peer is a PostgreSQL client.
   */
  async secure(
    raw: Socket,
    isClient: boolean,
  ): Promise<{ readonly socket: Socket; readonly principal: Principal } | null> {
    const listener = ((isClient ? this.#host : null) ?? this.#cluster ?? this.#host) as SecureListener;
    const admitted = await new Promise<Admitted | null>((resolve) => {
      this.#arrivals.set(listener.accept(raw), resolve);
      raw.resume();
    });
    if (admitted === null) return null;
    if (admitted.refusal !== null) throw admitted.refusal;
    return admitted;
  }

  /** Returns why a client may not log in as this role; null if it may. `principal` is null without TLS. */
  refusalOf(principal: Principal | null, role: string): BaristaError | null {
    if (principal === null) {
      return refuse(
        'this server accepts only TLS connections',
        `Add sslmode=${this.#host === null ? 'verify-ca' : 'verify-full'}.`,
      );
    }
    if (this.#access === undefined || (principal.kind === 'nobody' && this.#host !== null)) return null;
    if (principal.kind !== 'user' && principal.kind !== 'replica') return MISSING_CERTIFICATE;
    if (principal.kind === 'replica') return this.#access.refusalOf(principal);
    const { name } = principal;
    if (name !== role)
      return refuse(`the certificate of ${name} is not for role "${role}"`, `Connect as that user: user=${name}.`);
    const refusal = this.#access.refusalOf(principal);
    return (
      refusal && refuse(refusal.message, `Grant any permission, for example: \`barista user add ${name} --read\`.`)
    );
  }
}

export const MISSING_CERTIFICATE: BaristaError = refuse(
  'the certificate of a user or a replica is missing',
  'Add sslcert=FILE sslkey=FILE.',
);

export function refuse(text: string, advice: string): BaristaError {
  return new BaristaError('ERR_DENIED', text, { advice });
}

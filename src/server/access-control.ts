import { BaristaError } from '../base/errors.js';
import type { ReplicaId } from '../base/ids.js';
import { fail, succeed } from '../base/outcome.js';
import type { Principal } from '../base/principal.js';
import { printable } from '../base/printable.js';
import type { GroupService } from '../group/host/calls.js';
import { type Answering, withAnswers } from '../kv/core/calls.js';
import type { Trust } from '../kv/core/restricted/trust.js';
import type { KvOperation } from '../kv/machine/kv.js';
import type { CredentialFiles } from '../net/tls/credential-files.js';
import { type GuardedGroup, guardedGroup } from './access/group-guard.js';
import { guarded } from './access/guard.js';
import { PermissionStore, type PermissionStoreParts } from './access/permission-store.js';
import { isEmpty, NO_GRANTS } from './access/record.js';

type Service = Answering<KvOperation, Uint8Array>;

/** Enforces permissions on a replica with certificates. */
export class AccessControl {
  readonly #permissions: PermissionStore;

  constructor(certificates: CredentialFiles, parts: Omit<PermissionStoreParts, 'authorities'>) {
    this.#permissions = new PermissionStore({ ...parts, authorities: () => certificates.current().signers });
    certificates.onChange(() => this.#permissions.refreshSoon());
  }

  /** The notices about permissions, for the status. */
  notices(): readonly string[] {
    const notice = this.#permissions.notice();
    return notice === null ? [] : [notice];
  }

  /** Returns the trust policy for a newly opened core. The storage may have rolled back to its durable state. */
  trust(): Trust<KvOperation> {
    this.#permissions.refreshSoon();
    return this.#permissions;
  }

  /** Returns the service for callers over the network. */
  guard(service: Service): Service {
    const permissions = this.#permissions;
    const answering = withAnswers<KvOperation, Uint8Array>(service, {
      authenticate: ({ token }, done) => {
        const user = permissions.holderOf(token);
        if (user !== null) return done(succeed({ user }));
        done(fail(new BaristaError('ERR_DENIED', 'the token is invalid, expired or revoked')));
      },
      status: (done, principal) =>
        service.status((outcome) => {
          if (!outcome.ok || principal?.kind !== 'user') return done(outcome);
          done(
            succeed({ user: principal.name, grants: permissions.grantsOf(principal) ?? NO_GRANTS, ...outcome.value }),
          );
        }, principal),
    });
    return guarded(answering, permissions);
  }

  /** Returns the group service for callers over the network. */
  guardGroup(group: GuardedGroup): GroupService {
    return guardedGroup(group, this.#permissions);
  }

  isRevoked(replica: string): boolean {
    return this.#permissions.isRevoked(replica as ReplicaId);
  }

  /**
   * Returns why a caller may not use PostgreSQL, or null. A replica may assume any role, so it must not be restricted.
   */
  refusalAtPostgres(principal: Principal): BaristaError | null {
    if (principal.kind === 'replica') {
      const id = principal.id as ReplicaId;
      if (!this.#permissions.isRestricted(id)) return null;
      return new BaristaError('ERR_DENIED', `the permissions of replica ${printable(id)} are restricted or revoked`);
    }
    const grants = principal.kind === 'user' ? this.#permissions.grantsOf(principal) : null;
    if (grants !== null && !isEmpty(grants)) return null;
    return new BaristaError(
      'ERR_DENIED',
      `${principal.kind === 'user' ? `user ${printable(principal.name)}` : 'the caller'} has no permissions`,
    );
  }
}

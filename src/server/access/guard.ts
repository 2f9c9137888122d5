import { BaristaError } from '../../base/errors.js';
import { baseIdOf, type Origin, type ReplicaId, replicaIdOf } from '../../base/ids.js';
import { type Done, fail } from '../../base/outcome.js';
import { isAuthority, type Principal } from '../../base/principal.js';
import { printable } from '../../base/printable.js';
import type { LinkRequest, StabilizeRequest } from '../../kv/core/messages/admin.js';
import type { ContentRequest } from '../../kv/core/messages/attachment.js';
import type { BundleOffer, ImportBatch, ImportReply } from '../../kv/core/messages/bundle.js';
import { type Answering, CALL_NAMES, type CallName, partsOf, type Submission } from '../../kv/core/messages/calls.js';
import type { ScanRequest } from '../../kv/core/messages/read.js';
import type { KvOperation } from '../../kv/machine/kv.js';
import { needsOf } from './needs.js';
import { coversRange } from './prefixes.js';
import { isReserved, RESERVED } from './record.js';
import { type Permissions, rechecking, refusalOfUser, revoked, unknownCaller, unlessRevoked } from './refusals.js';
import { WriteOwners } from './retry-owners.js';

type Service = Answering<KvOperation, Uint8Array>;

/** The maximum number of imports whose callers are remembered. */
const IMPORTS_MAX = 4_096;

/** The calls that return data, and may wait for it. Meanwhile the caller may lose its permissions. */
const WAITING: ReadonlySet<CallName> = new Set([
  'watch',
  'conflicts',
  'pull',
  'read',
  'readMany',
  'scan',
  'history',
  'readAsOf',
  'undo',
  'readAttachment',
  'store',
  'log',
  'exportBatch',
]);

/** The calls with which replicas exchange the content of attachments. They change no key. */
const CONTENT_CALLS: ReadonlySet<CallName> = new Set(['readAttachment', 'writeAttachment', 'missingAttachments']);

/** Wraps the store's service with a permission check on every call. */
export function guarded(service: Service, permissions: Permissions): Service {
  const guard = new Guard(permissions);
  const owners = new WriteOwners();
  const methods = service as unknown as Readonly<Record<CallName, (...args: readonly unknown[]) => void>>;
  const answers = CALL_NAMES.map((name) => {
    // The arguments are the request (if the call has one), `done`, and the principal.
    const answer = (...args: readonly unknown[]): void => {
      const [request] = args;
      const principal = args.at(-1) as Principal;
      const done = args.at(-2) as Done<unknown>;
      const check = (): BaristaError | null => guard.refusalOf(name, request, principal);
      const refusal = check();
      if (refusal !== null) done(fail(refusal));
      else if (name === 'beginImport') methods[name](request, guard.noting(principal, done), principal);
      else if (WAITING.has(name)) methods[name](...args.with(-2, rechecking(check, done)));
      else if (name === 'write' && principal.kind === 'user')
        methods[name](request, owners.checking(principal, done), principal);
      else if (name === 'authenticate') methods[name](...args);
      else methods[name](...args.with(-2, unlessRevoked(principal, permissions, done)));
    };
    return [name, answer];
  });
  return Object.fromEntries(answers) as Service;
}

class Guard {
  readonly #permissions: Permissions;
  /** The callers that started recent imports, by import number. */
  readonly #imports = new Map<number, string>();

  constructor(permissions: Permissions) {
    this.#permissions = permissions;
  }

  /** Returns why the principal may not make the call; null if it may. */
  refusalOf(name: CallName, request: unknown, principal: Principal): BaristaError | null {
    if (principal.kind === 'anybody' || name === 'authenticate') return null;
    if (principal.kind === 'nobody') return unknownCaller();
    if (isAuthority(principal) && (isAboutRecords(name, request) || isAcceptance(name, request))) return null;
    if (isAcceptance(name, request)) return new BaristaError('ERR_DENIED', 'only the CA may accept stranded writes');
    const refusal =
      principal.kind === 'user'
        ? refusalOfUser(needsOf(name, request), principal, this.#permissions)
        : this.#refusalOfReplica(name, request, principal.id);
    if (refusal !== null || name !== 'importBatch') return refusal;
    // Otherwise the batch would be attributed to the replica for which the import was started.
    if (this.#imports.get((request as ImportBatch<KvOperation>).number) === nameOf(principal)) return null;
    return new BaristaError('ERR_DENIED', 'this import was started by another caller, or has finished');
  }

  /** Other replicas may only replicate writes and maintain their links. */
  #refusalOfReplica(name: CallName, request: unknown, id: string): BaristaError | null {
    const own = baseIdOf(id as ReplicaId);
    if (own === this.#permissions.self) return null;
    if (this.#permissions.isRevoked(own as ReplicaId)) return revoked(own);
    const isOwn = (origin: Origin): boolean => baseIdOf(replicaIdOf(origin)) === own;
    const from = CONTENT_CALLS.has(name) ? (request as ContentRequest).from : undefined;
    const may =
      name === 'status' ||
      name === 'importBatch' ||
      (CONTENT_CALLS.has(name) && (from === undefined || isOwn(from))) ||
      ((name === 'pull' || name === 'news') && isOwn((request as { readonly from: Origin }).from)) ||
      (name === 'link' && baseIdOf((request as LinkRequest).peer) === own) ||
      (name === 'beginImport' && (request as BundleOffer).live === true && isOwn((request as BundleOffer).from));
    if (may) return null;
    const message = `replica ${printable(own)} may only replicate its writes, and may not call "${name}"`;
    return new BaristaError('ERR_DENIED', message);
  }

  /** Records who started an import, once it has its number. */
  noting(principal: Principal, done: Done<ImportReply>): Done<ImportReply> {
    return (outcome) => {
      if (outcome.ok && outcome.value.request !== null) {
        this.#imports.set(outcome.value.number, nameOf(principal));
        const [oldest] = this.#imports.keys();
        if (this.#imports.size > IMPORTS_MAX && oldest !== undefined) this.#imports.delete(oldest);
      }
      done(outcome);
    };
  }
}

function nameOf(principal: Principal): string {
  if (principal.kind === 'user') return `user ${principal.name}`;
  return principal.kind === 'replica' ? `replica ${baseIdOf(principal.id as ReplicaId)}` : principal.kind;
}

function isAcceptance(name: CallName, request: unknown): boolean {
  return name === 'stabilize' && (request as StabilizeRequest).accept === true;
}

/** True if the call lists or writes permission records, or follows such a write, and nothing else. */
function isAboutRecords(name: CallName, request: unknown): boolean {
  if (name === 'writeState') return true;
  if (name === 'scan') return coversRange([RESERVED], (request as ScanRequest).range);
  return name === 'write' && partsOf(request as Submission<KvOperation>).every(({ key }) => isReserved(key));
}

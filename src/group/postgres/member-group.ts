import { randomUUID } from 'node:crypto';
import type { Address } from '../../base/address.js';
import { BaristaError } from '../../base/errors.js';
import { type Done, fail, succeed } from '../../base/outcome.js';
import type { GroupMember, GroupService, GroupStatus } from '../host/calls.js';
import type { GroupConnection } from '../host/ports.js';
import type { Group, GroupView, PeerReply } from './failover/ports.js';
import { type PrimaryRecord, RECORD_KEY, type StoredRecord } from './failover/record.js';

/** The most milliseconds for a change of the record, and for another member to report its state. */
const WRITE_MS = 2_000;
const ASK_MS = 1_000;

export interface MemberGroupParts {
  readonly group: GroupService;
  readonly reach: (replica: string, address: Address) => GroupConnection;
  /** True for a replica whose permissions were revoked. Absent: there are no permissions. */
  readonly isRevoked?: ((replica: string) => boolean) | undefined;
}

/** Adapts this replica's group to the port of the failover state machine. */
export class MemberGroup implements Group {
  /** The status at the last call of `view`. */
  status: GroupStatus | null = null;
  readonly #parts: MemberGroupParts;
  readonly #client = `postgres-${randomUUID()}`;
  #clientTime = 0;
  #cached: { readonly value: Uint8Array; readonly record: StoredRecord } | null = null;
  /** By replica. */
  readonly #connections = new Map<string, { readonly at: string; readonly connection: GroupConnection }>();

  constructor(parts: MemberGroupParts) {
    this.#parts = parts;
  }

  view(): GroupView | null {
    const { group, isRevoked } = this.#parts;
    // The local member completes this call, and that in `read`, synchronously.
    group.groupState(undefined, (outcome) => {
      this.status = outcome.ok ? outcome.value : null;
    });
    const { id = null, number: self = null, leader, members = [], fault } = this.status ?? {};
    if (id === null || self === null || this.member(self)?.part === 'witness') return null;
    return {
      id,
      self,
      isLeader: leader === self,
      voters: members.filter(({ part }) => part === 'voter').map(({ number }) => number),
      members: members
        .filter(({ part, replica }) => part !== 'witness' && isRevoked?.(replica) !== true)
        .map(({ number }) => number),
      hasFault: fault !== undefined,
    };
  }

  member(number: number | null): GroupMember | undefined {
    return this.status?.members.find((member) => member.number === number);
  }

  read(): StoredRecord | null {
    this.#parts.group.readNode(
      { space: 'keys', path: RECORD_KEY, at: 'here', isAlone: true, isInternal: true, budgetMs: 0 },
      (outcome) => {
        const node = outcome.ok ? outcome.value.node : null;
        if (node === null) this.#cached = null;
        else if (node.value !== this.#cached?.value) {
          const record = JSON.parse(Buffer.from(node.value).toString()) as PrimaryRecord;
          this.#cached = { value: node.value, record: { ...record, version: node.version } };
        }
      },
    );
    return this.#cached?.record ?? null;
  }

  confirm(done: Done<void>): void {
    this.#parts.group.confirm(undefined, (outcome) =>
      done(outcome.ok ? succeed(undefined) : fail(noQuorum(outcome.error))),
    );
  }

  write(before: StoredRecord | null, next: PrimaryRecord, done: Done<boolean>): void {
    const clientTime = ++this.#clientTime;
    const value = Buffer.from(JSON.stringify({ ...next, version: undefined }));
    const changes = [{ kind: 'put', path: RECORD_KEY, value, version: before?.version ?? 0 }] as const;
    const action = { kind: 'change', space: 'keys', changes } as const;
    const command = { client: this.#client, clientTime, answered: clientTime, action, budgetMs: WRITE_MS };
    this.#parts.group.agree(command, (outcome) =>
      done(outcome.ok ? succeed(outcome.value.result.kind === 'changed') : fail(noQuorum(outcome.error))),
    );
  }

  ask(number: number, done: (reply: PeerReply) => void): void {
    const member = this.member(number);
    if (member === undefined) return done('refused');
    const { id } = this.status ?? {};
    const answered: Done<GroupStatus> = (outcome) => {
      if (!outcome.ok) return done(outcome.error.code === 'ERR_CONN' ? 'refused' : 'silent');
      const status = outcome.value;
      // The address may belong to another replica by now, or to this one without its data.
      if (status.id !== id || status.number !== number) return done('refused');
      done({ state: status.postgres ?? null, hasLeader: status.leader !== null });
    };
    this.#connectionTo(member).call('groupState', undefined, ASK_MS, answered as Done<never>);
  }

  close(): void {
    for (const { connection } of this.#connections.values()) connection.close();
  }

  #connectionTo({ replica, address }: GroupMember): GroupConnection {
    const at = JSON.stringify(address);
    const known = this.#connections.get(replica);
    if (known?.at === at) return known.connection;
    known?.connection.close();
    const connection = this.#parts.reach(replica, address);
    this.#connections.set(replica, { at, connection });
    return connection;
  }
}

function noQuorum(cause: BaristaError): BaristaError {
  return new BaristaError('ERR_NO_MAJORITY', 'the group has no quorum', { cause });
}

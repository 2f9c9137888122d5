import { randomUUID } from 'node:crypto';
import { onTestFinished } from 'vitest';
import type { ClientId } from '../../../src/base/ids.js';
import { promised } from '../../../src/base/outcome.js';
import { connect } from '../../../src/client/library.js';
import type { WriteReply } from '../../../src/kv/core/messages/messages.js';
import type { KvOperation } from '../../../src/kv/machine/kv.js';
import { secureDialer } from '../../../src/net/secure-dialer.js';
import { type Holder, type Issued, issue } from '../../../src/net/tls/issue.js';
import { ReplicaConnection } from '../../../src/rpc/client.js';
import { hashOfToken } from '../../../src/server/access/permission-store.js';
import { type AccessRecord, type Grants, keyOf, NO_GRANTS } from '../../../src/server/access/record.js';
import { signRecord } from '../../../src/server/access/signature.js';
import { type EmbeddedReplica, type OpenOptions, openReplica } from '../../../src/server/library.js';

const HOUR_MS = 3_600_000;
const TIMEOUT_MS = 10_000;

export const put = (text: string): KvOperation => ({ kind: 'put', value: Buffer.from(text) });

export interface RecordOptions extends Partial<Pick<AccessRecord, 'expires' | 'note' | 'cluster'>> {
  readonly grants?: Partial<Grants>;
  readonly token?: string;
}

/** A cluster whose replicas have certificates, and the CA that issues certificates and permissions. */
export class Shop {
  readonly authority: Issued = issue('shop', { kind: 'authority', name: 'shop authority' }, Date.now() + HOUR_MS, null);
  #version = 0;

  readonly #issued = new Map();

  tls(kind: Holder['kind'], name: string) {
    const { certificate, key } = issue('shop', { kind, name }, Date.now() + HOUR_MS, this.authority);
    const tls = {
      cert: certificate.toString(),
      key: key.export({ type: 'pkcs8', format: 'pem' }).toString(),
      ca: this.ca,
    };
    this.#issued.set([kind, name, this.ca].join(), tls);
    return tls;
  }

  get ca(): string {
    return this.authority.certificate.toString();
  }

  /** Opens a replica in this process, which listens and syncs often. */
  async open(id: string, peers: readonly EmbeddedReplica[] = [], more: Partial<OpenOptions> = {}) {
    const replica = await openReplica({
      id,
      cluster: 'shop',
      listen: 0,
      antiEntropyMs: 30,
      peers: peers.map(addressOf),
      tls: this.tls('replica', id),
      ...more,
    });
    onTestFinished(() => replica.close());
    return replica;
  }

  /** Connects to a replica as the holder of a certificate, with a token, or as nobody. */
  connect(replica: EmbeddedReplica, as: readonly [Holder['kind'], string] | { readonly token?: string }) {
    // A replica that meets a further key of an ID closes the connections of the earlier ones.
    const tls =
      'length' in as ? (this.#issued.get([...as, this.ca].join()) ?? this.tls(...as)) : { ca: this.ca, ...as };
    const connection = new ReplicaConnection({ address: replica.address as never, secure: secureDialer(tls) });
    onTestFinished(() => connection.close());
    return connection;
  }

  /** Connects the library to replicas as the holder of a certificate. */
  async client(replicas: readonly EmbeddedReplica[], ...as: readonly [Holder['kind'], string]) {
    const client = await connect({ endpoints: replicas.map(addressOf), tls: this.tls(...as) });
    onTestFinished(() => client.close());
    return client;
  }

  /** Opens replicas, and initializes a group of them as user `admin`, who may also read and write everything. */
  async group(ids: readonly string[], more: Partial<OpenOptions> = {}) {
    const members: EmbeddedReplica[] = [];
    for (const id of ids) members.push(await this.open(id, members.slice(0, 1), { group: 'g', ...more }));
    const record = this.record('user', 'admin', { grants: { read: [''], write: [''], admin: [''] } });
    for (const member of members) await this.bring(member, record);
    const admin = await this.client(members, 'user', 'admin');
    await admin.initGroup();
    return { members, admin };
  }

  record(kind: AccessRecord['kind'], name: string, options: RecordOptions = {}): AccessRecord {
    const { grants, token, expires = null, note = null, cluster = 'shop' } = options;
    this.#version += 1;
    return {
      ...{ cluster, kind, name, version: this.#version, grants: { ...NO_GRANTS, ...grants } },
      ...{ token: token === undefined ? null : hashOfToken(token), expires, note },
    };
  }

  /** Grants permissions, as `barista user` does. */
  async grant(replica: EmbeddedReplica, ...words: Parameters<Shop['record']>): Promise<AccessRecord> {
    const record = this.record(...words);
    await this.bring(replica, record);
    return record;
  }

  async bring(replica: EmbeddedReplica, record: AccessRecord, authority = this.authority): Promise<void> {
    const value = signRecord(record, authority.key);
    const connection = this.connect(replica, ['user', 'authority']);
    await write(connection, keyOf(record, value), { kind: 'put', value });
  }
}

export function addressOf({ address }: EmbeddedReplica): string {
  return `127.0.0.1:${address?.port}`;
}

export function write(connection: ReplicaConnection, key: string, operation = put('x')): Promise<WriteReply> {
  const client = randomUUID() as ClientId;
  const request = { client, clientTime: 1, key, operation, after: 0, needs: null };
  return promised((done) => connection.write(request, TIMEOUT_MS, done));
}

export async function read(connection: ReplicaConnection, key: string): Promise<string> {
  const reply = await promised<{ readonly kind: string; readonly value?: Uint8Array }>((done) =>
    connection.read({ key, needs: null }, TIMEOUT_MS, done),
  );
  return reply.value === undefined ? reply.kind : Buffer.from(reply.value).toString();
}

/** Resolves to `done`, or to the code of the error. */
export function codeOf(call: Promise<unknown>): Promise<string> {
  return call.then(
    () => 'done',
    (error) => error.code,
  );
}

/** Polls `look` until it returns what is expected, and returns its last result. */
export async function eventually<T>(look: () => Promise<T>, isDue: (found: T) => boolean): Promise<T> {
  for (let tries = 0; ; tries++) {
    const found = await look();
    if (isDue(found) || tries === 400) return found;
    await new Promise((resolve) => setTimeout(resolve, 25));
  }
}

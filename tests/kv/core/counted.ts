import { crc32 } from 'node:zlib';
import { type ClientId, originOf, type ReplicaId } from '../../../src/base/ids.js';
import type { StorageLimits } from '../../../src/disk/limits.js';
import type { ScanRequest } from '../../../src/kv/core/messages/read.js';
import type { CoreLimits } from '../../../src/kv/core/model/limits.js';
import type { AcceptStamp } from '../../../src/kv/core/model/write.js';
import { Replica } from '../../../src/kv/core/replica/replica.js';
import { type KvOperation, kvMachine, kvOperationCodec } from '../../../src/kv/machine/kv.js';
import { DurableStorage } from '../../../src/kv/storage/durable.js';
import { FaultyDirectory } from '../../../src/lab/sim/disk/faulty-directory.js';
import { CountingTable } from '../storage/counting-table.js';
import { type KvReplica, TERMS } from './replicas.js';

export interface CountedOptions {
  readonly core?: Partial<CoreLimits>;
  readonly storage?: Partial<StorageLimits>;
  readonly retryWindowMs?: number;
}

/** A durable replica that counts its work: how often it examines, decodes or encodes a write. */
export class Counted {
  readonly table = new CountingTable();
  readonly storage: DurableStorage<KvOperation>;
  readonly replica: KvReplica;
  #work = 0;
  #sessions = 0;

  constructor(id: string, { core = {}, storage = {}, retryWindowMs = 0 }: CountedOptions = {}) {
    const counting =
      <Arguments extends unknown[], Result>(call: (...all: Arguments) => Result) =>
      (...all: Arguments): Result => {
        this.#work += 1;
        return call(...all);
      };
    const { decode, kindOf } = kvOperationCodec;
    const codec = { ...kvOperationCodec, decode: counting(decode), kindOf: counting(kindOf) };
    const directory = new FaultyDirectory(1);
    this.storage = new DurableStorage({ directory, table: this.table, codec, checksum: crc32, limits: storage });
    this.replica = new Replica({
      origin: originOf(id as ReplicaId, 1),
      terms: { ...TERMS, retryWindowMs },
      machine: { ...kvMachine, isBlind: counting(kvMachine.isBlind) },
      storage: this.storage,
      limits: core,
    });
  }

  workOf(action: () => void): number {
    const before = this.#work;
    action();
    return this.#work - before;
  }

  /** Accepts the write of a new session, which has seen the accept time `after`. */
  write(key: string, operation: KvOperation, after = 0): AcceptStamp {
    const client = `${this.replica.id} ${++this.#sessions}` as ClientId;
    const reply = this.replica.accept({ client, clientTime: 1, key, operation, after, needs: null }, 0);
    if (reply.kind !== 'accepted') throw new Error(JSON.stringify(reply));
    if (this.#sessions % 16 === 0) this.flush();
    return reply.stamp;
  }

  flush(): void {
    this.storage.flush(() => undefined);
  }

  /** A page of the keys under `job/`. */
  scan(request: Partial<ScanRequest> = {}) {
    const first = { range: { from: 'job/', before: 'job0' }, reverse: false, after: null, entriesMax: 1 };
    const page = this.replica.reader.scan({ ...first, hold: false, snapshot: null, needs: null, ...request }, 0);
    if (page.kind !== 'page') throw new Error(JSON.stringify(page));
    return page;
  }
}

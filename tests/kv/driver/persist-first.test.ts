import { beforeEach, describe, expect, test } from 'vitest';
import { BaristaError } from '../../../src/base/errors.js';
import type { ClientId } from '../../../src/base/ids.js';
import { type Done, fail, type Outcome, succeed } from '../../../src/base/outcome.js';
import type { Write } from '../../../src/kv/core/model/write.js';
import type { ReplicaState } from '../../../src/kv/core/ports/state.js';
import { type KvOperation, kvOperationCodec } from '../../../src/kv/machine/kv.js';
import { MemoryStorage } from '../../../src/kv/storage/memory.js';
import { increment } from '../core/sites.js';
import { type Node, TERMS, World } from './world.js';

/** Storage whose flushes complete only on demand. */
class SlowStorage extends MemoryStorage<KvOperation> {
  isSlow = false;
  readonly #waiting: Done<void>[] = [];
  #dirty = false;

  override get dirty(): boolean {
    return this.#dirty;
  }

  override insert(write: Write<KvOperation>, position: number): void {
    this.#dirty = true;
    super.insert(write, position);
  }

  override saveSeen(...seen: Parameters<MemoryStorage<KvOperation>['saveSeen']>): void {
    this.#dirty = true;
    super.saveSeen(...seen);
  }

  override saveState(state: ReplicaState): void {
    this.#dirty = true;
    super.saveState(state);
  }

  override flush(done: Done<void>): void {
    this.#dirty = false;
    if (this.isSlow) this.#waiting.push(done);
    else done(succeed(undefined));
  }

  end(outcome: Outcome<void> = succeed(undefined)): void {
    this.isSlow = false;
    for (const done of this.#waiting.splice(0)) done(outcome);
  }
}

describe('while a flush is in flight', () => {
  let world: World;
  let storage: SlowStorage;
  let a: Node;
  let b: Node;
  let c: Node;
  beforeEach(() => {
    world = new World();
    storage = new SlowStorage(kvOperationCodec);
    a = world.start('a');
    b = world.start('b', {}, TERMS, null, storage);
    c = world.start('c');
    world.link(a, b);
    world.link(b, c);
    // So that nothing of the beginning is left to be flushed.
    world.put(b, 'first');
    storage.isSlow = true;
  });

  /** Makes a call, and returns its replies so far. */
  function begin<T>(call: (done: Done<T>) => void): readonly Outcome<T>[] {
    const answers: Outcome<T>[] = [];
    call((outcome) => answers.push(outcome));
    world.sleep(200);
    return answers;
  }

  const put = (key: string) => {
    const operation: KvOperation = { kind: 'put', value: new Uint8Array(1) };
    const request = { client: 'x' as ClientId, clientTime: 1, key, operation, after: 0, needs: null };
    return begin((done) => b.line.write(request, 60_000, done));
  };
  const get = (key: string) => begin((done) => b.line.read({ key, needs: null }, 60_000, done));
  const pull = (to: Node, from: Node) =>
    begin((done) => to.line.stabilize({ peers: [from.id], budgetMs: 60_000, compact: false }, 60_000, done));
  const isStored = (key: string) => storage.history(key).length > 0;
  const end = (outcome?: Outcome<void>): void => {
    storage.end(outcome);
    world.sleep(200);
  };

  test('neither the write nor a read of it is answered', () => {
    const written = put('k');
    const read = get('k');
    expect([written, read]).toEqual([[], []]);
    end();
    expect([written, read]).toMatchObject([[{ ok: true }], [{ ok: true }]]);
  });

  test("no peer is sent the replica's own writes", () => {
    const written = put('k');
    const pulled = pull(a, b);
    expect([pulled, world.has(a, 'k')]).toEqual([[], false]);
    end();
    expect([written, pulled]).toMatchObject([[{ ok: true }], [{ ok: true }]]);
    expect(world.has(a, 'k')).toBe(true);
  });

  test('no peer is sent writes received from others', () => {
    world.put(c, 'k');
    pull(b, c);
    pull(a, b);
    expect([isStored('k'), world.has(a, 'k')]).toEqual([true, false]);
    end();
    expect(world.has(a, 'k')).toBe(true);
  });

  test('a read waits if it shows a claim that a crash would lose', () => {
    world.put(c, 'k');
    pull(b, c);
    const [claimed, other] = [get('k'), get('first')];
    expect([claimed, other]).toMatchObject([[], [{ ok: true }]]);
    end();
    expect(claimed).toMatchObject([{ value: { kind: 'found' } }]);
  });

  test('a read of a counter waits for an earlier increment, although the last one is durable', () => {
    const add = ({ id, line }: Node, amount: number) => {
      const request = { client: id, clientTime: 1, key: 'n', operation: increment(amount), after: 0, needs: null };
      return world.answer((done) => line.write(request, 60_000, done)).value.stamp;
    };
    end();
    add(c, 1);
    const last = add(b, 10);
    storage.isSlow = true;
    pull(b, c);
    const read = get('n');
    expect(read).toEqual([]);
    end();
    expect(read).toMatchObject([{ value: { stamp: last, value: new TextEncoder().encode('11') } }]);
  });

  test('no pull carries claims that depend on it', () => {
    world.put(a, 'of a');
    world.put(c, 'of c');
    pull(b, c);
    pull(b, a);
    expect([isStored('of c'), isStored('of a')]).toEqual([true, false]);
    end();
    expect(world.has(b, 'of a')).toBe(true);
  });

  test('its failure fails the dependent write and its readers', () => {
    const written = put('k');
    const read = get('k');
    end(fail(new BaristaError('ERR_STORAGE', 'the disk is gone')));
    expect([written, read]).toMatchObject([[{ error: { code: 'ERR_STORAGE' } }], [{ error: { code: 'ERR_STORAGE' } }]]);
  });
});

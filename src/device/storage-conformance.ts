import type { DeviceStorage, StorageCommit } from './core/storage.js';

type Case = (storage: DeviceStorage, reopen: () => Promise<DeviceStorage>) => Promise<void>;

function expect(actual: unknown, expected: unknown): void {
  const got = JSON.stringify(actual);
  const wanted = JSON.stringify(expected);
  if (got !== wanted) throw new Error(`expected ${wanted.slice(0, 200)}, but got ${got?.slice(0, 200)}`);
}

function commitOf(sequence: number, fields: Partial<StorageCommit> = {}): StorageCommit {
  return { sequence, entry: `entry ${sequence}`, pages: [], dropPages: [], journalBefore: 0, outboxUpTo: 0, ...fields };
}

async function numbersIn(storage: DeviceStorage): Promise<readonly (readonly number[])[]> {
  const { outbox, journal } = await storage.load(0, 0);
  return [outbox, journal].map((records) => records.map(([number]) => number));
}

function cases(): Readonly<Record<string, Case>> {
  return {
    'a new storage is empty': async (storage) => {
      expect(await numbersIn(storage), [[], []]);
      expect((await storage.pages(['a']))[0] === undefined, true);
    },
    'appends are numbered in the order of the calls': async (storage) => {
      const records = Array.from({ length: 120 }, (_, i) => [i + 1, `record ${i}`] as const);
      expect(
        await Promise.all(records.map(([, text]) => storage.append(text))),
        records.map(([number]) => number),
      );
      expect((await storage.load(9, 0)).outbox, records.slice(9));
    },
    'numbers are not reused after records are deleted': async (storage, reopen) => {
      await storage.append('a');
      await storage.append('b');
      await storage.commit(commitOf(1, { outboxUpTo: 2 }));
      const again = await reopen();
      expect(await numbersIn(again), [[], [1]]);
      expect((await again.append('c')) > 2, true);
    },
    'a commit adds and deletes together': async (storage) => {
      for (const record of ['a', 'b']) await storage.append(record);
      for (const sequence of [9, 10]) await storage.commit(commitOf(sequence, { pages: [[`p${sequence}`, 'old']] }));
      const drops = { dropPages: ['p9', 'absent'], journalBefore: 10, outboxUpTo: 1 };
      expect(await storage.commit(commitOf(11, { pages: [['p11', 'new']], ...drops })), true);
      expect(await numbersIn(storage), [[2], [10, 11]]);
      expect(await storage.pages(['p11', 'p9', 'p10']), ['new', undefined, 'old']);
      expect((await storage.load(0, 10)).journal, [[11, 'entry 11']]);
    },
    'a commit under a number that is taken changes nothing': async (storage) => {
      await storage.append('a');
      const first = storage.commit(commitOf(1, { pages: [['p', 'first']] }));
      const drops = { dropPages: ['p'], journalBefore: 2, outboxUpTo: 1 };
      const second = storage.commit(commitOf(1, { entry: 'second', pages: [['q', 'second']], ...drops }));
      const third = storage.commit(commitOf(1, { entry: 'third', ...drops }));
      expect(await Promise.all([first, second, third]), [true, false, false]);
      expect(await storage.load(0, 0), { outbox: [[1, 'a']], journal: [[1, 'entry 1']] });
      expect(await storage.pages(['p', 'q']), ['first', undefined]);
    },
    'long and unusual text survives a reopening': async (storage, reopen) => {
      const text = `\ufeff"'\\ é 漢 😀 ${'x'.repeat(2_400_000)}`;
      const appended = storage.append(text);
      await storage.commit(commitOf(1, { entry: text, pages: [['p', text]] }));
      const again = await reopen();
      expect(await again.load(0, 0), { outbox: [[await appended, text]], journal: [[1, text]] });
      expect(await again.pages(['p']), [text]);
    },
    'close completes the appends in flight': async (storage, reopen) => {
      const appended = storage.append('last');
      const again = await reopen();
      expect((await again.load(0, 0)).outbox, [[await appended, 'last']]);
    },
    'blobs, if it has them, are replaced, listed and deleted by prefix, and destroyed': async (storage, reopen) => {
      if (storage.blobs === undefined) return;
      const under = async (from: DeviceStorage, prefix: string) => (await from.blobs?.list(prefix))?.map(String).sort();
      for (const [i, name] of ['a/1', 'a/1', 'a/2', 'a0', 'b/1'].entries()) {
        await storage.blobs.put(name, Uint8Array.of(9, i, 0, 255).subarray(1), i % 2 === 0);
      }
      await storage.blobs.delete('b/');
      const again = await reopen();
      expect([await under(again, 'a/'), await under(again, 'b/')], [['1,0,255', '2,0,255'], []]);
      await again.destroy();
      expect(await under(await reopen(), 'a'), []);
    },
    'destroy deletes everything': async (storage, reopen) => {
      await storage.append('a');
      await storage.commit(commitOf(1, { pages: [['p', 'text']] }));
      await storage.destroy();
      const again = await reopen();
      expect([await numbersIn(again), await again.pages(['p'])], [[[], []], [undefined]]);
    },
  };
}

/**
 * Tests an implementation of `DeviceStorage`, with any test runner or none. Resolves to the names of the cases, or
 * rejects with the first that fails. It cannot test what survives a power failure. `open` returns the storage with a
 * name, which has no data if the name is new or was destroyed.
 */
export async function checkDeviceStorage(open: (name: string) => Promise<DeviceStorage>): Promise<readonly string[]> {
  const all = Object.entries(cases());
  for (const [i, [title, run]] of all.entries()) {
    const name = `conformance-${i}`;
    await (await open(name)).destroy();
    let storage = await open(name);
    try {
      await run(storage, async () => {
        await storage.close();
        storage = await open(name);
        return storage;
      });
    } catch (cause) {
      throw new Error(`${title}: ${cause instanceof Error ? cause.message : cause}`, { cause });
    } finally {
      await storage.destroy();
    }
  }
  return all.map(([title]) => title);
}

import type { BlobStorage, DeviceStorage, Records, StorageCommit, StoredRecords } from '../device/core/storage.js';

/** A device's storage in memory. It can be used again after it was closed. */
export class MemoryDeviceStorage implements DeviceStorage {
  readonly #outbox = new Map<number, string>();
  readonly #journal = new Map<number, string>();
  readonly #pages = new Map<string, string>();
  readonly #blobs = new Map<string, Uint8Array>();
  readonly #appended: () => void;
  #lastNumber = 0;

  readonly blobs: BlobStorage = {
    put: async (name, bytes) => void this.#blobs.set(name, new Uint8Array(bytes)),
    list: async (prefix) =>
      [...this.#blobs].flatMap(([name, bytes]) => (name.startsWith(prefix) ? [new Uint8Array(bytes)] : [])),
    delete: async (prefix) => deleteWhere(this.#blobs, (name) => name.startsWith(prefix)),
  };

  /** `appended` is called for each write of the device. */
  constructor(appended: () => void) {
    this.#appended = appended;
  }

  async append(record: string): Promise<number> {
    this.#lastNumber += 1;
    this.#outbox.set(this.#lastNumber, record);
    this.#appended();
    return this.#lastNumber;
  }

  async load(outboxAfter: number, journalAfter: number): Promise<StoredRecords> {
    return { outbox: recordsAfter(this.#outbox, outboxAfter), journal: recordsAfter(this.#journal, journalAfter) };
  }

  async pages(ids: readonly string[]): Promise<readonly (string | undefined)[]> {
    return ids.map((id) => this.#pages.get(id));
  }

  async commit(commit: StorageCommit): Promise<boolean> {
    const { sequence, entry, pages, dropPages, journalBefore, outboxUpTo, dropRecords = [] } = commit;
    if (this.#journal.has(sequence)) return false;
    this.#journal.set(sequence, entry);
    for (const [id, text] of pages) this.#pages.set(id, text);
    for (const id of dropPages) this.#pages.delete(id);
    deleteWhere(this.#journal, (number) => number < journalBefore);
    deleteWhere(this.#outbox, (number) => number <= outboxUpTo);
    for (const number of dropRecords) this.#outbox.delete(number);
    return true;
  }

  async destroy(): Promise<void> {
    for (const records of [this.#outbox, this.#journal, this.#pages, this.#blobs]) records.clear();
    this.#lastNumber = 0;
  }

  async close(): Promise<void> {}
}

function recordsAfter(records: ReadonlyMap<number, string>, after: number): Records {
  return [...records].filter(([number]) => number > after).sort(([a], [b]) => a - b);
}

function deleteWhere<Key>(records: Map<Key, unknown>, matches: (key: Key) => boolean): void {
  for (const key of records.keys()) if (matches(key)) records.delete(key);
}

/** The data of a device's storage, in memory. Several instances may share it, as tabs do. */
export function emptyData() {
  return { highest: 0, outbox: new Map(), journal: new Map(), pages: new Map() };
}

/** A `DeviceStorage`. While `fails` is set, every write rejects with it. */
export function memoryStorage(data = emptyData()) {
  const after = (records, number) => [...records].filter(([at]) => at > number).sort((a, b) => a[0] - b[0]);
  const storage = {
    data,
    fails: null,
    pagesRead: 0,
    async append(record) {
      if (storage.fails) throw storage.fails;
      data.outbox.set(++data.highest, record);
      return data.highest;
    },
    async load(outboxAfter, journalAfter) {
      return { outbox: after(data.outbox, outboxAfter), journal: after(data.journal, journalAfter) };
    },
    async pages(ids) {
      storage.pagesRead += ids.length;
      return ids.map((id) => data.pages.get(id));
    },
    async commit({ sequence, entry, pages, dropPages, journalBefore, outboxUpTo, dropRecords = [] }) {
      if (storage.fails) throw storage.fails;
      if (data.journal.has(sequence)) return false;
      data.journal.set(sequence, entry);
      for (const [id, text] of pages) data.pages.set(id, text);
      for (const id of dropPages) data.pages.delete(id);
      for (const number of data.journal.keys()) if (number < journalBefore) data.journal.delete(number);
      for (const number of data.outbox.keys()) if (number <= outboxUpTo) data.outbox.delete(number);
      for (const number of dropRecords) data.outbox.delete(number);
      return true;
    },
    async destroy() {
      Object.assign(data, emptyData());
    },
    async close() {},
  };
  return storage;
}

/** Keeps the device on this storage from beginning a writer, like one whose memory was copied with it. */
export function continueWriter(storage) {
  const { append } = storage;
  storage.append = (record) => append(JSON.stringify({ ...JSON.parse(record), writer: undefined }));
}

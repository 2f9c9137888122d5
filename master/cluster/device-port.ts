import { hashText } from '../../src/base/hash.js';
import { succeed } from '../../src/base/outcome.js';
import type { Random } from '../../src/base/random.js';
import { seededRandom } from '../../src/base/random.js';
import type { Records, StoragePort } from '../../src/device/core/storage.js';

/** Draws a device's ID and tags from its name, so that every run of a script has the same. */
export function randomOf(device: string): Random {
  return seededRandom(hashText(device) % 2 ** 32);
}

/** The storage of a script's device. It is in memory, and completes each call at once. */
export function memoryPort(): StoragePort {
  const [outbox, journal, pages] = [new Map<number, string>(), new Map<number, string>(), new Map<string, string>()];
  const after = (records: ReadonlyMap<number, string>, number: number): Records =>
    [...records].filter(([at]) => at > number);
  let highest = 0;
  return {
    append: (record, done) => {
      outbox.set(++highest, record);
      done(succeed(highest));
    },
    load: (outboxAfter, journalAfter, done) =>
      done(succeed({ outbox: after(outbox, outboxAfter), journal: after(journal, journalAfter) })),
    pages: (ids, done) => done(succeed(ids.map((id) => pages.get(id)))),
    commit: (commit, done) => {
      if (journal.has(commit.sequence)) return done(succeed(false));
      journal.set(commit.sequence, commit.entry);
      for (const [id, text] of commit.pages) pages.set(id, text);
      for (const id of commit.dropPages) pages.delete(id);
      for (const number of journal.keys()) if (number < commit.journalBefore) journal.delete(number);
      for (const number of outbox.keys()) if (number <= commit.outboxUpTo) outbox.delete(number);
      done(succeed(true));
    },
  };
}

import { setTimeout as sleep } from 'node:timers/promises';
import { bytesOf, lossyTextOf } from '../../base/byte-codec.js';
import type { AttachmentName } from '../../kv/core/messages/attachment.js';
import { type ContentStore, claimOf } from './content-store.js';
import type { Files } from './files.js';
import { SLICE_PAUSE_MS, UPLOAD_GRACES } from './limits.js';
import { findReferences, type Keys } from './references.js';

/** Records since when each unreferenced claim has been so. If it is lost, the grace periods start again. */
const UNREFERENCED_FILE = 'unreferenced.json';

interface CollectorParts {
  readonly store: ContentStore;
  readonly files: Files;
  readonly keys: Keys;
  readonly graceMs: number;
  /** The attachments of the conflicts that are retained outside the log. */
  readonly conflicts: () => readonly AttachmentName[];
  /** False while the replica may be missing references that it once had. */
  readonly isCurrent: () => boolean;
  /** Receives each reference that a pass finds. */
  readonly onFound: (name: AttachmentName) => void;
  readonly signal: AbortSignal;
}

/** Removes content that no value, log entry, revision or conflict has referred to for the grace period. */
export class Collector {
  readonly #parts: CollectorParts;
  /** The time at which each claim was first found unreferenced; null until the file is read. */
  #since: Map<string, number> | null = null;
  #saved = '[]';
  /** The claims that were used since the last pass. */
  #used = new Set<string>();
  /** The number of claims removed since the start. */
  collected = 0;

  constructor(parts: CollectorParts) {
    this.#parts = parts;
  }

  /** Restarts the grace period of content that was just written, read or referred to. */
  touch(name: AttachmentName): void {
    if (this.#parts.store.has(name)) this.#used.add(claimOf(name));
  }

  /** Searches all keys in the background, and returns the claims that they refer to. */
  async search(): Promise<ReadonlySet<string>> {
    const { keys, conflicts, onFound, signal } = this.#parts;
    const referenced = new Set<string>();
    const note = (name: AttachmentName): void => {
      referenced.add(claimOf(name));
      onFound(name);
    };
    for (let after: string | null = null; ; await sleep(SLICE_PAUSE_MS, undefined, { signal })) {
      const { found, upTo } = findReferences(keys, after);
      for (const { name } of found) note(name);
      if (upTo === null) break;
      after = upTo;
    }
    // These come last, because compaction moves conflicts out of the log meanwhile.
    for (const name of conflicts()) note(name);
    return referenced;
  }

  /** Removes the content and the uploads that are due. `referenced` is the result of a search that has just ended. */
  async collect(referenced: ReadonlySet<string>): Promise<void> {
    const { store, files, graceMs, isCurrent } = this.#parts;
    if (!store.isUsed || !isCurrent()) return;
    const before = this.#since ?? (await this.#load());
    const used = this.#used;
    this.#used = new Set();
    const now = Date.now();
    const since = new Map<string, number>();
    for (const claim of store.claims()) {
      if (!referenced.has(claim)) since.set(claim, used.has(claim) ? now : Math.min(before.get(claim) ?? now, now));
    }
    this.#since = since;
    for (const [claim, time] of since) {
      if (now - time < graceMs || !(await store.release(claim, () => !this.#used.has(claim)))) continue;
      since.delete(claim);
      this.collected += 1;
    }
    await store.removeUploads(now - UPLOAD_GRACES * graceMs);
    const text = JSON.stringify([...since]);
    if (text !== this.#saved) await files.write(UNREFERENCED_FILE, 0, bytesOf(text), false);
    this.#saved = text;
  }

  async #load(): Promise<Map<string, number>> {
    const { files } = this.#parts;
    const stats = await files.stat(UNREFERENCED_FILE);
    if (stats === null) return new Map();
    this.#saved = lossyTextOf(await files.read(UNREFERENCED_FILE, 0, stats.size));
    try {
      return new Map((JSON.parse(this.#saved) as [string, number][]).filter(([, time]) => Number.isFinite(time)));
    } catch {
      return new Map();
    }
  }
}

import { BaristaError } from '../base/errors.js';
import { promised } from '../base/outcome.js';
import { Queries } from '../client/query/queries.js';
import { NO_VALUE, type Source } from '../client/query/source.js';
import type { DeviceCore } from './core/device-core.js';
import { gathered } from './core/pages.js';
import type { BlobStorage } from './core/storage.js';
import type { View } from './core/view.js';
import { type DeviceState, PagedIndex } from './indexes/paged-index.js';
import { SegmentFiles } from './indexes/segment-files.js';

const opened = new WeakMap<DeviceCore, Queries>();

/** The indexes and live queries of a device. The first call must follow the load of the storage. */
export function queriesOf(core: DeviceCore, blobs?: BlobStorage): Queries {
  const queries = opened.get(core) ?? open(core, new SegmentFiles(core, blobs));
  opened.set(core, queries);
  return queries;
}

function open(core: DeviceCore, files: SegmentFiles): Queries {
  /** By the single key that they watch; under null, those of ranges. */
  const watchers = new Map<string | null, Set<Parameters<Source['watch']>[1]>>();
  // The preview of a merge depends on which keys are loaded, which can change without a change to any key.
  const holdings = (): string => JSON.stringify([core.meta.follow, core.meta.loaded, core.meta.denied]);
  let held = '';
  const source: Source = {
    watch: ({ key = null }, changed) => {
      if (watchers.size === 0) held = holdings();
      const alike = (watchers.get(key) ?? new Set()).add(changed);
      watchers.set(key, alike);
      return () => void (alike.delete(changed) && alike.size === 0 && watchers.delete(key));
    },
    read: (read) => promised((done) => core.read((view) => read(stateOf(view)), done)),
    readNow: (read) => {
      let isNow = true;
      core.read(
        (view) => isNow && read(stateOf(view)),
        () => undefined,
      );
      isNow = false;
    },
    isTransient: ({ reason }) => reason === 'downloading' && core.linkState.link !== 'offline',
  };
  const queries: Queries = new Queries(
    source,
    (extent, ordering) => new PagedIndex(extent, ordering, core, files, () => queries.wake()),
  );
  core.subscribe((event) => {
    if (core.closed !== null) return queries.close(core.closed);
    if (watchers.size === 0 || event.kind === 'stored') return;
    const before = held;
    held = holdings();
    const written = event.kind === 'data' ? event.keys : [];
    const keys = held === before ? written : null;
    // A change of the link, or of what is loaded, may concern any result.
    const concerned = keys === null || event.kind !== 'data' ? [...watchers.keys()] : [null, ...keys];
    for (const key of concerned) {
      for (const changed of watchers.get(key) ?? [])
        changed(key === null || keys === null || event.kind !== 'data' ? keys : [key]);
    }
  });
  return queries;
}

function stateOf(view: View): DeviceState {
  return {
    view,
    now: view.now,
    getMany: (keys) => view.getMany(keys, true),
    scan: (prefix, range, reverse, limit, keysOnly) =>
      view.scan(prefix, range, reverse, limit, true, keysOnly ? () => NO_VALUE : undefined),
    gather: gathered,
    lacks: ({ prefix, key }) => {
      try {
        if (view.isLoaded(prefix)) return null;
        // Both throw the reason. A pending put or delete decides a key even if it is not loaded.
        if (key === undefined) view.scan(prefix, { from: prefix, before: prefix }, false, 0);
        else view.getMany([key]);
        return null;
      } catch (thrown) {
        if (thrown instanceof BaristaError) return thrown;
        throw thrown;
      }
    },
  };
}

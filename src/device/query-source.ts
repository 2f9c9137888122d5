import { promised } from '../base/outcome.js';
import { Queries } from '../client/query/queries.js';
import type { DeviceCore } from './core/device-core.js';

const opened = new WeakMap<DeviceCore, Queries>();

/** The indexes and live queries of a device. */
export function queriesOf(core: DeviceCore): Queries {
  const queries = opened.get(core) ?? open(core);
  opened.set(core, queries);
  return queries;
}

function open(core: DeviceCore): Queries {
  const watchers = new Set<(keys: Iterable<string> | null) => void>();
  // A prefix can become readable or unreadable without a change to any key.
  const holdings = (): string => JSON.stringify([core.meta.follow, core.meta.loaded, core.meta.denied]);
  let held = '';
  const queries = new Queries({
    watch: (_, changed) => {
      if (watchers.size === 0) held = holdings();
      watchers.add(changed);
      return () => void watchers.delete(changed);
    },
    read: (read) => promised((done) => core.read(read, done)),
    isTransient: ({ reason }) => reason === 'downloading' && core.linkState.link !== 'offline',
  });
  core.subscribe((event) => {
    if (core.closed !== null) return queries.close(core.closed);
    if (watchers.size === 0 || event.kind === 'stored') return;
    const before = held;
    held = holdings();
    const keys = held !== before ? null : event.kind === 'data' ? event.keys : [];
    for (const changed of watchers) changed(keys);
  });
  return queries;
}

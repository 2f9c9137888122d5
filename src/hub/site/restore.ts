import { type Origin, replicaIdOf } from '../../base/ids.js';
import { assert } from '../../base/outcome.js';
import { stampsOf } from '../../kv/core/keys/summary.js';
import { VersionVector } from '../../kv/core/model/version-vector.js';
import { withDisplaced } from '../displaced.js';
import { type Engine, kindOf, type Row, type Site } from '../engine.js';
import { PAGE_BYTES_MAX } from '../limits.js';
import { adoptMarkers } from './editions/markers.js';
import { appliedOf } from './feeds.js';
import { HISTORY_KEY, historyOf } from './history.js';
import { HubView } from './hub-view.js';
import type { LocalStore } from './local-store.js';
import { Recovery } from './recovery.js';
import { SiteRevocations } from './revocations.js';
import { stateOf } from './state-codec.js';

/** Fills an empty replica with the rows of a site. Returns the number of keys that have a value. */
export async function restoreRows(engine: Engine, site: Site, store: LocalStore): Promise<number> {
  const history = historyOf((await engine.statesOf(site.name, [HISTORY_KEY]))[0]);
  const view = new HubView(
    store,
    site.position,
    history,
    site.prefixes,
    new SiteRevocations(store, undefined, site.revocations),
  );
  const eachPage = async (take: (rows: readonly Row[]) => Promise<void> | void): Promise<void> => {
    for (let rows = await engine.states(site.name, ''); rows.length > 0;) {
      await take(rows);
      rows = await engine.states(site.name, (rows.at(-1) as Row).key);
    }
  };
  // The cursor does not cover the rows from before a reset, or from before a restore by release 0.2.0.
  if (view.cursor.seen === null || view.history.stateless.size > 0) {
    const reached = new VersionVector();
    await eachPage((rows) => {
      const states = rows.flatMap((row) => stateOf(row, store.core, view.history, false) ?? []);
      for (const { origin, acceptTime } of states.flatMap(stampsOf)) reached.raise(origin, acceptTime);
    });
    view.cursor = { ...view.cursor, reached: reached.join(view.cursor.reached) };
  }
  view.align();
  const recovery = new Recovery(store, view);
  let keys = 0;
  await eachPage(async (rows) => {
    for (let left = rows; left.length > 0;) {
      const taken = await withDisplaced(engine, site, left, PAGE_BYTES_MAX);
      assert(recovery.take(taken.rows), 'an empty replica has no fork with the hub');
      left = left.slice(taken.count);
    }
    const utc = store.utc ?? 0;
    keys += rows.filter((row) => kindOf(row) === 'value' && (row.expires === null || row.expires > utc)).length;
    await store.settle();
  });
  recovery.finish();
  adoptMarkers(store, site.report?.applied.filter(([feed]) => appliedOf(store, feed) === 0) ?? []);
  const lost = view.cursor.reached.sorted().map(([origin]) => origin);
  retireAll(store, lost);
  await store.settle();
  return keys;
}

/** Retires the lost replicas. Otherwise the site's devices would wait for their writes, and receive nothing meanwhile. */
function retireAll({ driver }: LocalStore, lost: readonly Origin[]): void {
  driver.exchange((core) => {
    for (const origin of lost) {
      core.meet(origin);
      // A new incarnation already ends the earlier ones of its own ID that it knows of.
      if (replicaIdOf(origin) !== core.id) core.retire(replicaIdOf(origin));
    }
  });
}

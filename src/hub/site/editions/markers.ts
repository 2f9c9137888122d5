import type { Report } from '../../engine.js';
import { appliedOf, markerPart, requireRecheck } from '../feeds.js';
import type { LocalStore } from '../local-store.js';

/**
 * Raises the markers after a recovery from release 0.2.0, which does not send them, but reports them. A replica that
 * recovered the rows without them would apply each feed from its start, over the site's later changes.
 */
export function adoptMarkers(store: LocalStore, reported: Report['applied']): void {
  const ahead = reported.filter(([feed, seq]) => seq > appliedOf(store, feed));
  if (ahead.length === 0) return;
  store.write(ahead.map(([feed, seq]) => markerPart(feed, appliedOf(store, feed), seq)));
  requireRecheck(store);
}

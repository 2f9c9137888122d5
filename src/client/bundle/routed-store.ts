import type { KeptHistory, UndoneKey } from '../../kv/core/messages/kept-history.js';
import type { Group } from '../group/group.js';
import { openGroup } from '../group/group-session.js';
import type {
  Conflicts,
  ConflictsOptions,
  SessionOptions,
  StateOptions,
  Watch,
  WatchOptions,
} from '../session/calls.js';
import { type Histories, keepHistoryThrough, type UndoOptions, undoThrough } from '../session/kept-history.js';
import { openConflicts, openSession, openWatch } from '../session/open-session.js';
import type { Route } from '../session/route.js';
import type { Session, Sessions } from '../session/session.js';
import type { ValueCodec } from '../session/value-codec.js';
import {
  type BundleSummary,
  type Bundles,
  type ExportOptions,
  exportThrough,
  type ImportOptions,
  importThrough,
} from './library.js';

/** The public API of the store, implemented over a route to one or more replicas. */
export abstract class RoutedStore<R extends Route> implements Sessions, Bundles, Histories {
  protected readonly route: R;

  readonly group: Group;

  constructor(route: R) {
    this.route = route;
    this.group = openGroup(route);
  }

  session<V>(options: SessionOptions<V> = {}): Session<V> {
    return openSession(this.route, options);
  }

  watch<V>(prefix: string, options: WatchOptions & { readonly codec?: ValueCodec<V> } = {}): Watch<V> {
    return openWatch(this.route, prefix, options);
  }

  conflicts<V>(options: ConflictsOptions & { readonly codec?: ValueCodec<V> } = {}): Conflicts<V> {
    return openConflicts(this.route, options);
  }

  keepHistory(prefix: string, keepMs?: number, options?: StateOptions): Promise<readonly KeptHistory[]> {
    return keepHistoryThrough(this.route, prefix, keepMs, options);
  }

  undo(options: UndoOptions): Promise<readonly UndoneKey[]> {
    return undoThrough(this.route, options);
  }

  exportBundle(path: string, options?: ExportOptions): Promise<BundleSummary> {
    return exportThrough(this.route, path, options);
  }

  importBundle(path: string, options?: ImportOptions): Promise<BundleSummary> {
    return importThrough(this.route, path, options);
  }
}

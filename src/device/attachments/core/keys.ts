import type { Task } from '../../../base/task.js';

/** What a device knows about the writes of one reference. */
export interface Reference {
  /** A write of it is in the outbox, and the server may not have it yet. */
  readonly isPending: boolean;
  /** Any write on the key is pending. A server may still refuse it. */
  readonly isChanging: boolean;
  /** The kind of a listed problem with such a write; `lost` only if there is no other. */
  readonly problem: 'refused' | 'unsure' | 'lost' | null;
  /** The outbox has a write of it that no server has refused. */
  readonly isWritten: boolean;
  /** A later write of this device, which a server has accepted, has replaced it. */
  readonly isReplaced: boolean;
}

export interface KeysLink {
  /** The servers to which content may be sent now. Empty while the device is offline or paused. */
  readonly servers: readonly string[];
  /** True while the device has the server's latest state. */
  readonly isCaughtUp: boolean;
  /** True while the storage cannot take the server's state. Writes then stay pending although they were accepted. */
  readonly isStuck: boolean;
}

export type KeysEvent =
  /** The values, pending writes or problems of these keys have changed; null for any key. */
  | { readonly kind: 'changed'; readonly keys: Iterable<string> | null }
  /** A tab has written a reference. */
  | { readonly kind: 'written'; readonly key: string; readonly hash: string }
  | { readonly kind: 'link' }
  | { readonly kind: 'closed' };

/** The keys of a device, as its attachments need them. */
export interface Keys {
  readonly link: KeysLink;
  /** The followed prefixes that the user may read. */
  readonly readable: readonly string[];
  reference(key: string, hash: string): Reference;
  /** The hash that the key shows: null if it has none, and undefined if the device does not hold the key. */
  shown(key: string): Task<string | null | undefined>;
  /** Loads what other tabs have stored. */
  refresh(): Task<void>;
  subscribe(listener: (event: KeysEvent) => void): void;
}

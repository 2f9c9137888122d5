/* The lines of a history that concern devices. Their keys are apart from those of `write` and `read` lines. */

/**
 * One operation of a write. No two writes put, append or merge the same value, or add the same amount to one key. A merge
 * is a JSON merge patch of one field, and the value of a set change is its member.
 */
export type DevicePart = readonly [
  key: string,
  kind: 'put' | 'delete' | 'increment' | 'append' | 'merge' | 'setAdd' | 'setRemove',
  value: string,
];

/** A write or batch begins: in a tab of a device, or at a replica if `tab` is absent. */
export interface DeviceWriteEvent {
  readonly type: 'deviceWrite';
  readonly at: number;
  /** Unique in the history. */
  readonly write: string;
  /** The device, or the replica. */
  readonly by: string;
  readonly tab?: string;
  readonly parts: readonly DevicePart[];
}

/** The call of a write has returned. A write without this line may or may not have been stored. */
export interface DeviceResultEvent {
  readonly type: 'deviceResult';
  readonly at: number;
  readonly write: string;
  readonly outcome: 'resolved' | 'rejected';
}

/** A replica receives writes from a device, or sends it keys. */
export interface DeviceMessageEvent {
  readonly type: 'deviceMessage';
  readonly at: number;
  readonly device: string;
  readonly replica: string;
  /** The prefixes that the connection may write, or read. An expired token allows none. */
  readonly allowed: readonly string[];
  readonly writes?: readonly string[];
  readonly keys?: readonly string[];
}

/** The write is null if the device no longer has it. */
export type ReportedProblem = readonly [write: string | null, kind: 'refused' | 'lost' | 'unsure'];

/** One whole view of a tab, as the difference from its previous one. A reopened tab has a new name. */
export interface DeviceViewEvent {
  readonly type: 'deviceView';
  readonly at: number;
  readonly device: string;
  readonly tab: string;
  /** The prefixes that the tab can read. */
  readonly loaded: readonly string[];
  /** A value of null: the key is absent, or no longer loaded. */
  readonly changes: readonly (readonly [key: string, value: string | null, isPending: boolean])[];
  /** All problems; absent: as in the previous view. */
  readonly problems?: readonly ReportedProblem[];
  /** Set in the view after the faults have ended: the followed prefixes that the user may read. */
  readonly final?: readonly string[];
}

/** Something happens to the storage or the clock of a device. */
export interface DeviceLifeEvent {
  readonly type: 'deviceLife';
  readonly at: number;
  readonly device: string;
  /** `power` may undo the latest commits. `copy` replaces the storage by that of the device `from`. */
  readonly event: 'power' | 'erase' | 'backup' | 'restore' | 'copy' | 'clock';
  readonly from?: string;
}

/** The keys of devices at one replica, after the faults have ended. */
export interface DeviceStoreEvent {
  readonly type: 'deviceStore';
  readonly at: number;
  readonly replica: string;
  readonly entries: readonly (readonly [key: string, value: string])[];
  /** The losing puts and patches that the replica lists; null if it may have dropped some, by their age or number. */
  readonly conflicts: readonly (readonly [key: string, value: string])[] | null;
  /** The largest error of any replica's clock during the run, in milliseconds; null if the clocks are logical. */
  readonly clockErrorMs: number | null;
}

/** The content of an attachment, whose reference is the value that `write` puts. */
export interface DeviceContentEvent {
  readonly type: 'deviceContent';
  readonly at: number;
  /** The device, or the replica. */
  readonly by: string;
  /**
   * During the run, a device has `stored` the content, and a replica has `received` all of it. It has `aged`
   * when the device drops the record of evicted content 7 days later by its clock. After the faults have
   * ended, a replica has `kept` it, and a device has `held` it, has `listed` a problem, or is `forbidden` to read its key.
   */
  readonly state: 'stored' | 'received' | 'aged' | 'kept' | 'held' | 'listed' | 'forbidden';
  readonly key: string;
  readonly write: string;
}

export type DeviceEvent =
  | DeviceContentEvent
  | DeviceWriteEvent
  | DeviceResultEvent
  | DeviceMessageEvent
  | DeviceViewEvent
  | DeviceLifeEvent
  | DeviceStoreEvent;

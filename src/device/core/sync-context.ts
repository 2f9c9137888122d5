import type { Done } from '../../base/outcome.js';
import type { Random } from '../../base/random.js';
import type { TaskQueue } from '../../base/task.js';
import type { Clock, Timers } from '../../base/time.js';
import type { SendWindow } from '../protocol/send-window.js';
import type { Download } from './download.js';
import type { Drafts } from './drafts.js';
import type { Link } from './link.js';
import type { ServerClock } from './server-clock.js';
import type { Store } from './store.js';

/** What the sessions of one device share. */
export interface SyncContext {
  readonly user: string;
  readonly token: (done: Done<string | undefined>) => void;
  readonly serverCount: number;
  readonly clock: Clock;
  readonly timers: Timers;
  readonly random: Random;
  readonly store: Store;
  readonly link: Link;
  readonly download: Download;
  readonly drafts: Drafts;
  /** Orders the steps of all sessions, so that none overlaps with those of its predecessor. */
  readonly steps: TaskQueue;
  readonly serverClock: ServerClock;
  /** The highest number that a server may have accepted from this instance. */
  sentUpTo: number;
  /** The flow control of pushes, which remembers the link's speed. */
  readonly pushWindow: SendWindow;
  changed(): void;
  /** The device is up to date now. */
  synced(): void;
}

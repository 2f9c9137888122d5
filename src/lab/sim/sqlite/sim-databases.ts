import type { Log } from '../../../base/log.js';
import type { Clock, Timers } from '../../../base/time.js';
import type { GroupDatabases } from '../../../group/host/ports.js';

/** The SQL databases of a simulated machine. */
export interface SimDatabases {
  /** True while the disk has no room for them. */
  isFull: boolean;
  /** Opens them for a newly started process. */
  open(clock: Clock, timers: Timers, log: Log): GroupDatabases;
  /** Kills their processes. With `power` the machine also loses all unflushed data. */
  end(how: 'kill' | 'power'): void;
  /** Returns databases with the same content, for another disk. */
  copy(): SimDatabases;
  remove(): void;
}

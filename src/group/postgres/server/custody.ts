import { randomUUID } from 'node:crypto';
import { existsSync, readFileSync } from 'node:fs';
import { join } from 'node:path';
import { syncDirectory } from '../../../disk/node/directory.js';
import { replaceFile } from '../../../disk/node/replace-file.js';
import type { Inspection } from '../failover/ports.js';
import { clusterState } from './control-file.js';
import { SOCKETS_PREFIX, type Workspace } from './workspace.js';

const STAMP_FILE = 'barista.stamp';

/**
 * Finds out whether anyone but Barista has run or replaced the data directory.
 *
 * A random stamp is kept both inside the directory and outside `DIR/postgres`, and is renewed before each start and when
 * the replica exits. A copy from an earlier time, or from another member, lacks the current stamp.
 */
export class Custody {
  readonly #workspace: Workspace;
  readonly #inside: string;

  constructor(workspace: Workspace) {
    this.#workspace = workspace;
    this.#inside = join(workspace.data, STAMP_FILE);
  }

  /**
   * `timeline` is the newest that has a history. Until the data `hasRun`, the label of a backup may be that of this
   * member's own copy or rewind. No server may be running.
   */
  inspect(timeline: number, hasRun: boolean): Inspection {
    const { data } = this.#workspace;
    const state = clusterState(data);
    // PostgreSQL stores its command line at each start. That of every version of Barista names its folder for sockets.
    const command = textOf(join(data, 'postmaster.opts'));
    return {
      hasLeftRecovery: state === 'in production' || state === 'shutting down' || state === 'shut down',
      wasStartedByHand: command !== '' && !command.includes(SOCKETS_PREFIX),
      isReplaced: !this.isStamped || (hasRun && existsSync(join(data, 'backup_label'))),
      timeline,
    };
  }

  /** True if the directory has the current stamp, or if there is none yet. */
  get isStamped(): boolean {
    return textOf(this.#inside).includes(textOf(this.#workspace.stampFile));
  }

  /** Gives the current stamp to a directory that is about to replace the data. */
  stamp(staged: string): void {
    this.#workspace.write(join(staged, STAMP_FILE), textOf(this.#workspace.stampFile));
    syncDirectory(staged);
  }

  /** The directory also keeps the previous stamp, which stays the current one after a crash between the two writes. */
  renewStamp(): void {
    const { stampFile, data } = this.#workspace;
    const stamp = `${randomUUID()}\n`;
    this.#workspace.write(this.#inside, textOf(stampFile) + stamp);
    syncDirectory(data);
    replaceFile(stampFile, stamp);
  }
}

function textOf(path: string): string {
  return existsSync(path) ? readFileSync(path, 'latin1') : '';
}

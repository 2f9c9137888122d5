import type { ClusterOptions } from '../../../master/cluster/cluster.js';
import type { WorldName } from '../../../master/cluster/open-cluster.js';
import type { PictureRequest } from '../../../master/picture/picture.js';

/**
 * The source of the commands. `terminal`: a prompt if standard input is a terminal, else standard input is the script.
 */
export type ScriptOrigin =
  | { readonly kind: 'file'; readonly path: string }
  | { readonly kind: 'standard-input' }
  | { readonly kind: 'terminal' };

/** The request of `barista master`. */
export interface MasterRequest {
  readonly script: ScriptOrigin;
  /** The settings before the script's own options apply. */
  readonly world: WorldName;
  readonly cluster: ClusterOptions;
  /** The script options on the command line, which override those of the script. */
  readonly given: readonly string[];
  /** True to report the script's mistakes instead of running it. */
  readonly check?: true;
  /** True to judge the history of the script's clients. */
  readonly anomalies?: true;
  /** The file for the history; absent: none. */
  readonly historyFile?: string;
  /** Absent: the run is not drawn. */
  readonly picture?: PictureRequest;
}

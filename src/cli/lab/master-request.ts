import type { ClusterOptions } from '../../../master/cluster.js';
import type { WorldName } from '../../../master/open-cluster.js';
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
  readonly world: WorldName;
  readonly cluster: ClusterOptions;
  /** The file for the history of a simulation; absent: none. */
  readonly historyFile?: string;
  /** Absent: the run is not drawn. */
  readonly picture?: PictureRequest;
}

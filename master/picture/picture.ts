import type { ClusterOptions } from '../cluster/cluster.js';
import { Drawing, type PictureFormat } from './drawing.js';
import { checkPictureFile, writePictureFile } from './picture-file.js';
import type { LineRange } from './recording.js';

export interface PictureRequest {
  readonly path: string;
  readonly format: PictureFormat;
  /** The lines to draw; null: all, or the first ones of a long script. */
  readonly range: LineRange | null;
}

/** A drawing that is saved to the file that the user named. */
export class Picture extends Drawing {
  readonly #path: string;

  /**
   * `script` is the path of the script, if it has one, and `options` are the words of its `options` lines. Throws
   * ERR_OPTION if the picture cannot be written.
   */
  constructor(
    { path, format, range }: PictureRequest,
    script: string | null,
    cluster: ClusterOptions,
    options: readonly string[] = [],
  ) {
    checkPictureFile(path, script);
    super(format, { title: script === null ? 'barista master' : `barista master ${script}`, options, range, cluster });
    this.#path = path;
  }

  /** Writes the picture of what has run so far. */
  save(): void {
    writePictureFile(this.#path, this.render());
  }
}

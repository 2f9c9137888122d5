import type { ClusterOptions } from '../cluster.js';
import type { NewRunner } from '../runner.js';
import type { World } from '../world.js';
import { drawDiagram } from './diagram.js';
import { htmlOf } from './html.js';
import { checkPictureFile, writePictureFile } from './picture-file.js';
import { RecordedRunner } from './recorded-runner.js';
import { Recorder } from './recorder.js';
import type { LineRange } from './recording.js';
import { svgOf } from './svg.js';
import { tapWorld } from './tap.js';

export interface PictureRequest {
  readonly path: string;
  readonly format: 'svg' | 'html';
  /** The lines to draw; null: all, or the first ones of a long script. */
  readonly range: LineRange | null;
}

/** The picture of one run. The run must use `tap` for its world, and `newRunner` for its runner. */
export class Picture {
  readonly #request: PictureRequest;
  readonly #recorder: Recorder;

  /** `script` is the path of the script, if it has one. Throws ERR_OPTION if the picture cannot be written. */
  constructor(request: PictureRequest, script: string | null, cluster: ClusterOptions) {
    const { path, format, range } = request;
    checkPictureFile(path, script);
    this.#request = request;
    const title = script === null ? 'barista master' : `barista master ${script}`;
    this.#recorder = new Recorder({ title, range, cluster, readsContents: format === 'html' });
  }

  readonly tap = (world: World): World => tapWorld(world, this.#recorder.observer);

  readonly newRunner: NewRunner = (...parts) => new RecordedRunner(this.#recorder, ...parts);

  /** Reads the final state of the replicas. Call it when the script has ended, and before the cluster closes. */
  finish(): Promise<void> {
    return this.#recorder.finish();
  }

  /** Writes the picture of what has run so far. */
  save(): void {
    const { path, format } = this.#request;
    const diagram = drawDiagram(this.#recorder.recording());
    writePictureFile(path, format === 'svg' ? svgOf(diagram) : htmlOf(diagram));
  }
}

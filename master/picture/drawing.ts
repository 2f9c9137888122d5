import type { NewRunner } from '../runner.js';
import type { World } from '../world.js';
import { drawDiagram } from './diagram.js';
import { htmlOf } from './html.js';
import { RecordedRunner } from './recorded-runner.js';
import { Recorder, type RecorderOptions } from './recorder.js';
import { svgOf } from './svg.js';
import { tapWorld } from './tap.js';

export type PictureFormat = 'svg' | 'html';

/** Records one run, and draws it. The run must use `tap` for its world, and `newRunner` for its runner. */
export class Drawing {
  readonly #format: PictureFormat;
  readonly #recorder: Recorder;

  constructor(format: PictureFormat, options: Omit<RecorderOptions, 'readsContents'>) {
    this.#format = format;
    this.#recorder = new Recorder({ ...options, readsContents: format === 'html' });
  }

  readonly tap = (world: World): World => tapWorld(world, this.#recorder.observer);

  readonly newRunner: NewRunner = (...parts) => new RecordedRunner(this.#recorder, ...parts);

  /** Reads the final state of the replicas. Call it when the script has ended, and before the cluster closes. */
  finish(): Promise<void> {
    return this.#recorder.finish();
  }

  /** Returns the picture of what has run so far. */
  render(): string {
    const diagram = drawDiagram(this.#recorder.recording());
    return this.#format === 'svg' ? svgOf(diagram) : htmlOf(diagram);
  }
}

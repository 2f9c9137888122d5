import type { Anomaly } from '../../src/lab/check/script-report.js';
import type { NewRunner } from '../runner.js';
import type { World } from '../worlds/world.js';
import { drawDiagram } from './diagram.js';
import { htmlOf, type View, viewOf } from './html.js';
import { PREVIEW_STEPS, STEPS_MAX } from './limits.js';
import { RecordedRunner } from './recorded-runner.js';
import { Recorder, type RecorderOptions } from './recorder.js';
import type { LineRange } from './recording.js';
import { svgOf } from './svg.js';
import { tapWorld } from './tap.js';

export type PictureFormat = 'svg' | 'html';

/** Returns the lines to draw of a script with this many, so that the picture has `line`; null if the default has it. */
export function rangeAround(line: number, count: number): LineRange | null {
  return count > STEPS_MAX && line > PREVIEW_STEPS ? { from: line - PREVIEW_STEPS, to: line + PREVIEW_STEPS } : null;
}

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

  mark(anomalies: readonly Anomaly[]): void {
    for (const anomaly of anomalies) this.#recorder.mark(anomaly);
  }

  /** Returns the picture of what has run so far. A page opens at the given script line. */
  render(line = 0, format = this.#format): string {
    const diagram = drawDiagram(this.#recorder.recording());
    return format === 'svg' ? svgOf(diagram) : htmlOf(diagram, line);
  }

  /** Returns the picture for a page that already has the viewer, in a pane of this width. */
  view(room: number): View {
    return viewOf(drawDiagram(this.#recorder.recording(), room));
  }
}

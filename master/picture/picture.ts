import { TimelineObserver } from '../../src/lab/sim/timeline/observer.js';
import type { ClusterOptions } from '../cluster/cluster.js';
import { Drawing, type PictureFormat } from './drawing.js';
import { checkPictureFile, writePictureFile } from './picture-file.js';
import type { LineRange } from './recording.js';
import { drawTimeline, type SimulationRun } from './timeline.js';

type CheckerFor = NonNullable<ClusterOptions['checkerFor']>;

export interface PictureRequest {
  readonly path: string;
  readonly format: PictureFormat;
  /** The lines to draw; null: all, or the first ones of a long script. */
  readonly range: LineRange | null;
}

/** A drawing that is saved to the file that the user named. */
export class Picture extends Drawing {
  readonly #path: string;
  readonly #format: PictureFormat;
  readonly #title: string;
  /** The script's first simulation with a violation, or else its last; null if it has run none. */
  #simulation: SimulationRun | null = null;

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
    const title = script === null ? 'barista master' : `barista master ${script}`;
    super(format, { title, options, range, cluster });
    this.#path = path;
    this.#format = format;
    this.#title = title;
  }

  /** Wraps the checker of the script's simulations, so that their timelines are recorded. */
  tracing(checkerFor: CheckerFor): CheckerFor {
    return async (first) => {
      const check = await checkerFor(first);
      return (plan, ports) => {
        const observer = new TimelineObserver(plan);
        const verdict = check(plan, { ...ports, timeline: observer });
        const hasJudged = Object.values(verdict.operations).some((count) => count > 0);
        if ((this.#simulation?.violations.length ?? 0) === 0)
          this.#simulation = {
            title: this.#title,
            timeline: observer.timeline,
            violations: verdict.violations,
            hasJudged,
          };
        return verdict;
      };
    };
  }

  /** Writes the picture of what has run so far: the timeline of a simulation, or else the diagram of the commands. */
  save(): void {
    const simulation = this.#simulation;
    writePictureFile(this.#path, simulation === null ? this.render() : drawTimeline(simulation, this.#format));
  }
}

import type { View } from '../../master/picture/html.js';

/* The messages between the playground's page and its worker. */

export interface Job {
  readonly text: string;
  /** The number of schedules to explore; 0 to run the script only as written. */
  readonly schedules: number;
  /** The width that the picture should fit, in pixels. */
  readonly room: number;
}

export interface Problem {
  /** `guarantee`: a session guarantee has refused a request. */
  readonly kind: 'failure' | 'anomaly' | 'varies' | 'guarantee' | 'remark';
  readonly line: number | null;
  readonly text: string;
}

export interface Outcome {
  readonly kind: 'outcome';
  /** `anomaly`: of a guarantee that is off. `varies`: an output depends on the schedule. */
  readonly status: 'passed' | 'failed' | 'anomaly' | 'varies' | 'unchecked';
  readonly summary: string;
  readonly problems: readonly Problem[];
  /** The steps and options that the schedule adds. */
  readonly added: readonly string[];
  readonly notes: readonly string[];
  readonly output: readonly string[];
  /** Null if the script could not run. */
  readonly view: View | null;
  /** The same picture as an SVG file. */
  readonly still: string | null;
  readonly guarantees: readonly string[];
  /** The script with the schedule that is shown; null if it ran as written. */
  readonly replay: string | null;
}

/** The fields of an outcome for a script that did not run. */
export const NO_RESULT = {
  problems: [],
  added: [],
  notes: [],
  output: [],
  view: null,
  still: null,
  replay: null,
} as const;

/** A run of an exploration has begun. */
export interface Progress {
  readonly kind: 'progress';
  readonly runs: number;
}

/** A section of the tutorial. `html` has its text and exercises, and `introduction` the text of its chapter. */
export interface Lesson {
  readonly title: string;
  readonly html: string;
  readonly introduction: string;
  readonly script: string;
}

/** The time that one run may take, and the size of a script. */
export const RUN_MS_MAX = 60_000;
export const SCRIPT_BYTES_MAX = 1024 * 1024;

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
  readonly line: number | null;
  readonly text: string;
}

export interface Outcome {
  readonly kind: 'outcome';
  readonly status: 'passed' | 'failed' | 'unchecked';
  readonly summary: string;
  readonly problems: readonly Problem[];
  readonly notes: readonly string[];
  readonly output: readonly string[];
  /** Null if the script could not run. */
  readonly view: View | null;
  readonly guarantees: readonly string[];
  /** The script with the schedule that breaks it; null if none was found. */
  readonly replay: string | null;
}

/** A run of an exploration has begun. */
export interface Progress {
  readonly kind: 'progress';
  readonly runs: number;
}

/** The time that one run may take, and the size of a script. */
export const RUN_MS_MAX = 60_000;
export const SCRIPT_BYTES_MAX = 1024 * 1024;

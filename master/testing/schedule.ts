import { pickOf, type Random, seededRandom } from '../../src/base/random.js';
import type { ScriptLine } from '../../src/formats/script-source.js';
import type { ClusterOptions } from '../cluster.js';
import { changesStage, Stage } from '../picture/stage.js';
import { asWord } from '../script.js';
import { ADDED_STEPS_MAX } from './limits.js';
import { ADDED_LINE } from './play.js';
import { wordsIn } from './test-script.js';

/*
 * A schedule decides when replicas sync in the background, and how long their messages take. It consists of script
 * commands and options alone, so the script that results is its replay.
 */

const PERIODS_MS = [10, 30, 100, 300];
/** These stay well below the timeouts of pulls and elections, since a schedule has no faults. */
const DELAYS_MS = [5, 20, 50, 100];
/** The periods of anti-entropy within the sleeps of a script. More would only take longer. */
const SLEPT_PERIODS_MAX = 1_000;

/** An option with its value, or a command to run before a line of the script. */
export type Choice =
  | { readonly kind: 'option'; readonly words: readonly string[] }
  | { readonly kind: 'step'; readonly before: number; readonly text: string };

export type Schedule = readonly Choice[];

/** The moment before a command, with the links over which replicas can sync then. */
interface Gap {
  readonly before: number;
  readonly links: Stage['links'];
}

/** Draws the schedules of one script. */
export class Schedules {
  readonly #gaps: Gap[] = [];
  readonly #options: ClusterOptions;
  #sleptMs = 0;

  /** `failed` has the lines whose commands fail, and so change no link. */
  constructor(lines: readonly ScriptLine[], failed: ReadonlySet<number>, options: ClusterOptions) {
    this.#options = options;
    const stage = new Stage();
    let { links } = stage;
    for (const line of lines) {
      const [name, ...args] = wordsIn(line) ?? [];
      if (name === 'done') break;
      if (name === undefined || name === 'expect') continue;
      if (links.length > 0) this.#gaps.push({ before: line.number, links });
      if (failed.has(line.number)) continue;
      if (name === 'sleep') this.#sleptMs += Number(args[0]);
      if (!changesStage(name)) continue;
      stage.apply(name, args);
      ({ links } = stage);
    }
  }

  /**
   * Odd seeds add whole pulls between commands, which also replay on real replicas. Even seeds run anti-entropy over slow
   * links, so that pulls overlap commands. A script that sets its own anti-entropy keeps it, and gets only the latter.
   */
  draw(seed: number): Schedule {
    const random = seededRandom(seed);
    const isManual = this.#options.antiEntropyMs === null;
    if (isManual && seed % 2 === 1) {
      const most = pickOf([1, 2, 4, 8], random);
      return this.#steps(random, most, ({ links }) => `sync ${pickOf(links, random).map(asWord).join(' ')}`);
    }
    const option = (...words: string[]): Choice => ({ kind: 'option', words });
    const periodMs = Math.min(
      Math.max(pickOf(PERIODS_MS, random), Math.ceil(this.#sleptMs / SLEPT_PERIODS_MAX)),
      3_600_000,
    );
    const delayMs = this.#options.delayMs ?? pickOf(DELAYS_MS, random);
    const sleepMsMax = 4 * delayMs + (isManual ? pickOf(PERIODS_MS, random) : 0);
    return [
      ...(isManual ? [option('--anti-entropy', `${periodMs}ms`)] : []),
      ...(isManual && random.below(2) === 0 ? [option('--update-notices', 'off')] : []),
      option('--delay', `${delayMs}ms`),
      option('--seed', `${seed}`),
      ...this.#steps(random, 1, () => `sleep ${1 + random.below(sleepMsMax)}`),
    ];
  }

  /** Adds up to `most` steps to some of the gaps. The density varies, since a race may need few syncs or many. */
  #steps(random: Random, most: number, textFor: (gap: Gap) => string): Schedule {
    const oneIn = Math.max(pickOf([1, 2, 4, 8], random), Math.ceil((most * this.#gaps.length) / ADDED_STEPS_MAX));
    return this.#gaps
      .filter(() => random.below(oneIn) === 0)
      .flatMap((gap) =>
        Array.from(
          { length: 1 + random.below(most) },
          (): Choice => ({ kind: 'step', before: gap.before, text: textFor(gap) }),
        ),
      );
  }
}

export function optionsOf(schedule: Schedule): readonly string[] {
  return schedule.flatMap((choice) => (choice.kind === 'option' ? choice.words : []));
}

/** Returns the lines with the steps of the schedule among them. The original lines keep their numbers. */
export function withSteps(lines: readonly ScriptLine[], schedule: Schedule): readonly ScriptLine[] {
  const added = new Map<number, ScriptLine[]>();
  for (const choice of schedule) {
    if (choice.kind !== 'step') continue;
    added.set(choice.before, [
      ...(added.get(choice.before) ?? []),
      { kind: 'text', number: ADDED_LINE, text: choice.text },
    ]);
  }
  return lines.flatMap((line) => [...(added.get(line.number) ?? []), line]);
}

import { pickOf, type Random, seededRandom } from '../../src/base/random.js';
import type { ScriptLine } from '../../src/formats/script-source.js';
import type { ClusterOptions } from '../cluster/cluster.js';
import { Topology } from '../cluster/topology.js';
import { findCommand } from '../commands/commands.js';
import { isExpectation } from '../commands/expect-commands.js';
import { WRITE_COMMANDS } from '../commands/write-commands.js';
import { ADDED_COMMENT, ADDED_LINE } from '../parsing/added-line.js';
import { asWord } from '../parsing/script.js';
import { changesStage, Stage } from '../picture/stage.js';
import { Coverage } from './coverage.js';
import { ADDED_STEPS_MAX } from './limits.js';
import { wordsIn } from './test-script.js';

/*
 * A schedule decides when replicas and devices sync in the background, and how long their messages take. It consists of script
 * commands and options alone, so the script that results is its replay.
 */

const PERIODS_MS = [10, 30, 100, 300];
/** These stay well below the timeouts of pulls and elections, since a schedule has no faults. */
const DELAYS_MS = [5, 20, 50, 100];
/** The periods of anti-entropy within the sleeps of a script. More would only take longer. */
const SLEPT_PERIODS_MAX = 1_000;
/** The longest period of a script's own anti-entropy that a schedule waits for at each link of a path. */
const AWAITED_PERIOD_MS_MAX = 1_000;
/** The schedules that consist of one pull. */
const SINGLES_MAX = 24;

/** An option with its value, or a command to run before a line of the script. */
export type Choice =
  | { readonly kind: 'option'; readonly words: readonly string[] }
  | { readonly kind: 'step'; readonly before: number; readonly text: string };

export type Schedule = readonly Choice[];

/** The moment before a command, with the links over which replicas can sync then. */
interface Gap {
  readonly before: number;
  readonly links: Stage['links'];
  readonly devices: Stage['devices'];
}

/** Draws the schedules of one script. */
export class Schedules {
  /** What the schedules drawn so far have varied. */
  readonly coverage: Coverage;
  readonly #gaps: Gap[] = [];
  readonly #deviceGaps: Gap[] = [];
  /** The pulls from a writer's replica, directly after its write. */
  readonly #singles: Choice[] = [];
  readonly #replicas: number;
  readonly #options: ClusterOptions;
  #sleptMs = 0;

  /** `failed` has the lines whose commands fail, and so change no link. */
  constructor(lines: readonly ScriptLine[], failed: ReadonlySet<number>, options: ClusterOptions) {
    this.#options = options;
    const stage = new Stage();
    this.coverage = new Coverage(options);
    let { links, devices } = stage;
    let written: readonly string[] = [];
    for (const line of lines) {
      const [name, ...args] = wordsIn(line) ?? [];
      if (name === 'done') break;
      if (name === undefined || isExpectation(name)) continue;
      const gap = { before: line.number, links, devices };
      if (links.length > 0) this.#gaps.push(gap);
      if (devices.length > 0) this.#deviceGaps.push(gap);
      for (const [from, to] of this.#singles.length < SINGLES_MAX ? links : []) {
        if (written.includes(from)) this.#singles.push({ kind: 'step', before: line.number, text: syncOf(from, to) });
      }
      written = WRITE_COMMANDS.some((it) => it === findCommand(name)) ? stage.serversOf(args[0] ?? '') : [];
      if (failed.has(line.number)) continue;
      this.coverage.ran(name, args, stage);
      if (name === 'sleep') this.#sleptMs += Number(args[0]);
      if (!changesStage(name)) continue;
      stage.apply(name, args);
      ({ links, devices } = stage);
    }
    this.#singles.splice(SINGLES_MAX);
    this.#replicas = stage.lanes.filter(({ role }) => role === 'replica').length;
  }

  draw(seed: number): Schedule {
    const random = seededRandom(seed);
    const ofReplicas = this.#gaps.length === 0 ? [] : this.#ofReplicas(seed, random);
    // A delayed device would hide a race in which its write must arrive early.
    const schedule = seed % 3 === 0 ? ofReplicas : [...ofReplicas, ...this.#ofDevices(random)];
    for (const choice of schedule)
      this.coverage.added(choice.kind === 'option' ? choice.words : choice.text.split(' '));
    return schedule;
  }

  /**
   * Odd seeds add whole pulls between commands, which also replay on real replicas. Even seeds run anti-entropy over slow
   * links, so that pulls overlap commands. A script that sets its own anti-entropy keeps it, and gets only the latter.
   * Random pulls almost never follow a long path, so every fourth seed lets writes cross the whole network.
   */
  #ofReplicas(seed: number, random: Random): Schedule {
    const { antiEntropyMs } = this.#options;
    const isManual = antiEntropyMs === null;
    const isFar = seed % 4 === 3;
    if (isManual && isFar) {
      // The first of them syncs before every command.
      return stepsIn(
        this.#gaps,
        random,
        2 * this.#replicas,
        ({ links }) => sweepOf(links),
        seed === 3 ? [1] : undefined,
      );
    }
    // A race often needs one write to arrive without another, which further pulls would bring.
    const single = seed % 4 === 1 ? this.#singles[(seed - 5) / 4] : undefined;
    if (isManual && single !== undefined) return [single];
    if (isManual && seed % 2 === 1) {
      const most = pickOf([1, 2, 4, 8], random);
      return stepsIn(this.#gaps, random, most, ({ links }) =>
        upTo(most, random, () => syncOf(...pickOf(links, random))),
      );
    }
    const option = (...words: string[]): Choice => ({ kind: 'option', words });
    const periodMs = Math.min(
      Math.max(pickOf(PERIODS_MS, random), Math.ceil(this.#sleptMs / SLEPT_PERIODS_MAX)),
      3_600_000,
    );
    const delayMs = this.#options.delayMs ?? pickOf(DELAYS_MS, random);
    const hopMs = 4 * delayMs + (isManual ? pickOf(PERIODS_MS, random) : 0);
    const sleepMsMax = isFar
      ? 2 * this.#replicas * (hopMs + Math.min(antiEntropyMs ?? 0, AWAITED_PERIOD_MS_MAX))
      : hopMs;
    return [
      ...(isManual ? [option('--anti-entropy', `${periodMs}ms`)] : []),
      ...(isManual && random.below(2) === 0 ? [option('--update-notices', 'off')] : []),
      option('--delay', `${delayMs}ms`),
      option('--seed', `${seed}`),
      ...stepsIn(this.#gaps, random, 1, () => upTo(1, random, () => `sleep ${1 + random.below(sleepMsMax)}`)),
    ];
  }

  #ofDevices(random: Random): Schedule {
    return stepsIn(this.#deviceGaps, random, 2, ({ devices }) =>
      upTo(2, random, () => {
        const { id, isLinked } = pickOf(devices, random);
        return `${isLinked && random.below(3) === 0 ? 'syncDevice' : 'delayDevice'} ${asWord(id)}`;
      }),
    );
  }
}

/** Adds up to `most` steps to some of the gaps. The density varies, since a race may need few syncs or many. */
function stepsIn(
  gaps: readonly Gap[],
  random: Random,
  most: number,
  textsFor: (gap: Gap) => readonly string[],
  spacings = [1, 2, 4, 8],
): Schedule {
  const oneIn = Math.max(pickOf(spacings, random), Math.ceil((most * gaps.length) / ADDED_STEPS_MAX));
  return gaps
    .filter(() => random.below(oneIn) === 0)
    .flatMap((gap) => textsFor(gap).map((text): Choice => ({ kind: 'step', before: gap.before, text })));
}

function upTo(most: number, random: Random, draw: () => string): readonly string[] {
  return Array.from({ length: 1 + random.below(most) }, draw);
}

function syncOf(from: string, to: string): string {
  return `sync ${asWord(from)} ${asWord(to)}`;
}

/** Returns pulls that bring every write to every replica that it can reach. */
function sweepOf(links: Stage['links']): readonly string[] {
  const topology = new Topology();
  for (const [a, b] of links) topology.link(a, b);
  const rounds = topology.parts(topology.ids).flatMap((part) => part.sweep());
  return rounds.flatMap((round) => [...round].flatMap(([to, peers]) => peers.map((from) => syncOf(from, to))));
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
      { kind: 'text', number: ADDED_LINE, text: `${choice.text}  ${ADDED_COMMENT}` },
    ]);
  }
  return lines.flatMap((line) => [...(added.get(line.number) ?? []), line]);
}

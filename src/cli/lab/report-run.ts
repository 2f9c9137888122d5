import { writeFileSync } from 'node:fs';
import { newFileError } from '../../base/file-error.js';
import { isStandardOutput } from '../../client/files/paths.js';
import { writeAll } from '../../client/files/write-all.js';
import { flushWritten } from '../../disk/node/flush-output.js';
import { conclusionOf } from '../../lab/report/conclusion.js';
import { ANTI_ENTROPY_MS, runExperiments, VISITORS, WAN } from '../../lab/report/experiments.js';
import { sectionsOf } from '../../lab/report/figures.js';
import { pageOf } from '../../lab/report/page.js';
import { TOPOLOGIES, TOPOLOGY_NAMES } from '../../lab/report/topology.js';
import { percent } from '../../lab/report/units.js';
import { outputPath } from '../file-argument.js';
import { formatDuration } from './sim-format.js';
import type { SimScreen } from './sim-screen.js';

/** The request of `barista sim --report`. */
export interface ReportRequest {
  readonly kind: 'report';
  readonly file: string;
  readonly seed: number;
  /** The number of replicas in the largest fleet. */
  readonly largest: number;
}

/**
 * The milliseconds of work after which the remaining time is estimated from the measured speed. Until then the estimate
 * assumes an idle machine.
 */
const MEASURED_MS = 1_000;

/** Runs the experiments of the report and writes it. Returns the exit status. */
export function runReport({ file, seed, largest }: ReportRequest, screen: SimScreen): number {
  const startedAt = performance.now();
  const data = runExperiments({
    seed,
    largest,
    onStep: (doneMs, totalMs, what) =>
      screen.progress(() => {
        const pace = doneMs < MEASURED_MS ? 1 : (performance.now() - startedAt) / doneMs;
        const left = formatDuration(Math.max(1_000, 1_000 * Math.round((pace * (totalMs - doneMs)) / 1_000)));
        return `${Math.floor((100 * doneMs) / totalMs)} %, about ${left} left: ${what}`;
      }),
  });
  const conclusion = conclusionOf(data);
  try {
    const page = pageOf(conclusion, sectionsOf(data), methodOf(seed, largest));
    if (isStandardOutput(outputPath(file))) writeAll(1, page);
    else {
      writeFileSync(file, page);
      flushWritten(file);
    }
  } catch (thrown) {
    throw newFileError('ERR_OUTPUT', thrown, file);
  }
  screen.print(conclusion.lead);
  screen.print(`report ${file} in ${formatDuration(performance.now() - startedAt)}`);
  return 0;
}

function methodOf(seed: number, largest: number): readonly string[] {
  const { clients, thinkMs, keys, writes, roams } = VISITORS;
  return [
    `barista sim --report FILE --seed ${seed} --largest ${largest} gives the same figures. The replicas are real, time and network are simulated. Replicas sync immediately after a write, and every ${formatDuration(ANTI_ENTROPY_MS)}. Unless stated otherwise, a message takes ${WAN.minMs} to ${WAN.maxMs} ms.`,
    `13 replicas serve ${clients} clients, each with read-your-writes and monotonic-reads and an operation every ${formatDuration(thinkMs)} on average, on ${keys} shared keys. ${percent(writes)} of the operations write, and before ${percent(roams)} of them the client switches to another replica.`,
    `The topologies are: ${TOPOLOGY_NAMES.map((name) => `${TOPOLOGIES[name].called}: ${TOPOLOGIES[name].about}`).join('. ')}.`,
  ];
}

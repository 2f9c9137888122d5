import { mkdirSync, writeFileSync } from 'node:fs';
import { formatDuration } from '../src/cli/lab/sim-format.js';
import { percent } from '../src/lab/units.js';
import { conclusionOf } from './report/conclusion.js';
import { ANTI_ENTROPY_MS, runExperiments, VISITORS, WAN } from './report/experiments.js';
import { sectionsOf } from './report/figures.js';
import { pageOf } from './report/page.js';
import { TOPOLOGIES, TOPOLOGY_NAMES } from './report/topology.js';

/*
 * Simulates what clients see under partitions, slow links and large topologies, and writes an HTML report.
 * BARISTA_BENCH_REPLICAS is the number of replicas in the largest cluster.
 */

const FILE = '.scratch/report.html';
const SEED = 1;
const LARGEST = Number(process.env['BARISTA_BENCH_REPLICAS'] ?? 100);

const data = runExperiments({ seed: SEED, largest: LARGEST, onStep: (_done, _total, what) => console.error(what) });
const conclusion = conclusionOf(data);
mkdirSync('.scratch', { recursive: true });
writeFileSync(FILE, pageOf(conclusion, sectionsOf(data), methodOf()));
console.log(`${conclusion.lead}\nreport ${FILE}`);

function methodOf(): readonly string[] {
  const { clients, thinkMs, keys, writes, roams } = VISITORS;
  return [
    `BARISTA_BENCH_REPLICAS=${LARGEST} npm run bench -- report gives the same figures. The replicas are real, time and network are simulated. Replicas sync immediately after a write, and every ${formatDuration(ANTI_ENTROPY_MS)}. Unless stated otherwise, a message takes ${WAN.minMs} to ${WAN.maxMs} ms.`,
    `13 replicas serve ${clients} clients, each with read-your-writes and monotonic-reads and an operation every ${formatDuration(thinkMs)} on average, on ${keys} shared keys. ${percent(writes)} of the operations write, and before ${percent(roams)} of them the client switches to another replica.`,
    `The topologies are: ${TOPOLOGY_NAMES.map((name) => `${TOPOLOGIES[name].called}: ${TOPOLOGIES[name].about}`).join('. ')}.`,
  ];
}

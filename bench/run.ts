import { saveQuick } from './measure.js';
import { missingPeers } from './peers.js';
import { IS_QUICK, QUICK_BENCHES, QUICK_RATES } from './quick.js';

const BENCHES = [
  'ycsb',
  'histories',
  'master',
  'rpc',
  'durable',
  'network',
  'latency',
  'watch',
  'hot',
  'tokens',
  'catchup',
  'growth',
  'grow',
  'opening',
  'check',
  'devices',
  'indexes',
  'group',
  'sql',
  'pgbench',
  'tpcc',
  'hub',
  'hub-mix',
];

/** Run only when named, because they take many minutes and gigabytes, or measure nothing. */
const BY_NAME = [
  'breadth',
  'kept-history',
  'limited',
  'links',
  'link-grid',
  'link-queue',
  'link-stories',
  'one-key',
  'sustained',
  'traffic',
  'document',
  'report',
];

/** The major version of Node.js on which the figures of the manual are measured. */
const PUBLISHED_NODE = 26;

const USAGE = `Usage: npm run bench -- [--quick] [NAME...] [document]

  NAME      runs only that benchmark: ${BENCHES.join(', ')}
            These run only when named: ${BY_NAME.filter((name) => name !== 'document').join(', ')}
  --quick   takes the headline rates in about two minutes: ${QUICK_RATES.join(', ')}
  document  writes the stored results into the pages. With --quick, it first measures: ${QUICK_BENCHES.join(', ')}`;

const known = IS_QUICK ? [...QUICK_BENCHES, 'document'] : [...BENCHES, ...BY_NAME];
const named = process.argv.slice(2).filter((word) => word !== '--quick');
if (named.includes('--help')) {
  console.log(USAGE);
  process.exit(0);
}
const unknown = named.filter((name) => !known.includes(name));
if (unknown.length > 0) {
  const kind = IS_QUICK ? 'quick benchmark' : 'benchmark';
  console.error(`no ${kind} called ${unknown.join(', ')}\n\n${USAGE}`);
  process.exit(2);
}
const measured = named.filter((name) => name !== 'document');
const isWhole = measured.length === 0 && (IS_QUICK || named.length === 0);
const isDocumented = named.includes('document');
const whole = IS_QUICK ? (isDocumented ? QUICK_BENCHES : QUICK_RATES) : BENCHES;
const wanted = isWhole ? whole : measured;
const missing = missingPeers(wanted);
for (const line of missing) console.error(line);
if (missing.length > 0) console.error('The benchmarks run without these baselines.\n');
const isPublishedNode = process.version.startsWith(`v${PUBLISHED_NODE}.`);
if (IS_QUICK && isDocumented && !isPublishedNode)
  console.error(`These figures will not be stored: the published ones are from Node.js ${PUBLISHED_NODE}.\n`);
for (const name of wanted) await import(`./${name}.js`);
if (IS_QUICK && isDocumented) {
  // A partial run would leave gaps in the stored table.
  if (!isWhole || missing.length > 0) console.error('These figures are incomplete, and were not stored.');
  else if (isPublishedNode) saveQuick();
}
if (isDocumented) await import('./document.js');

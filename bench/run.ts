/**
 * `npm run bench` runs all benchmarks, `npm run bench -- master` runs one, and `-- document` writes the results into
 * docs/.
 */
const BENCHES = [
  'master',
  'rpc',
  'durable',
  'network',
  'latency',
  'watch',
  'scan',
  'files',
  'hot',
  'tokens',
  'catchup',
  'slow',
  'resync',
  'merge',
  'refold',
  'overwrite',
  'growth',
  'grow',
  'opening',
  'check',
  'crowd',
  'group',
  'sql',
  'metrics',
  'pgbench',
  'tpcc',
  'release',
];

/** Run only when named, because they take many minutes and gigabytes, or measure nothing. */
const BY_NAME = ['idle', 'large', 'sql-large', 'document'];

const wanted = process.argv.slice(2);
const unknown = wanted.filter((name) => ![...BENCHES, ...BY_NAME].includes(name));
if (unknown.length > 0) {
  console.error(`no benchmark called ${unknown.join(', ')}; there are: ${[...BENCHES, ...BY_NAME].join(', ')}`);
  process.exit(2);
}
for (const name of wanted.length > 0 ? wanted : BENCHES) await import(`./${name}.js`);

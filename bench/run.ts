/** `npm run bench`: all measurements; `npm run bench -- master`: one; `-- document`: their results into docs/. */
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

/** Only when named: it takes many minutes and gigabytes, or measures nothing. */
const BY_NAME = ['idle', 'large', 'sql-large', 'document'];

const wanted = process.argv.slice(2);
const unknown = wanted.filter((name) => ![...BENCHES, ...BY_NAME].includes(name));
if (unknown.length > 0) {
  console.error(`no benchmark called ${unknown.join(', ')}; there are: ${[...BENCHES, ...BY_NAME].join(', ')}`);
  process.exit(2);
}
for (const name of wanted.length > 0 ? wanted : BENCHES) await import(`./${name}.js`);

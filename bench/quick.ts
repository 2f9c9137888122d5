/** `npm run bench -- --quick` measures only the rows of docs/PERFORMANCE.md, each beside one baseline, in shorter rounds. */
export const IS_QUICK = process.argv.includes('--quick');

/** The benchmarks that `--quick` runs by default. */
export const QUICK_RATES = ['master', 'durable', 'network', 'group', 'sql'];

/** All benchmarks that have such rows. The last takes a minute to write its data. */
export const QUICK_BENCHES = [...QUICK_RATES, 'opening'];

/** `npm run bench -- --quick` measures only the rows that have a target, each beside one baseline, in shorter rounds. */
export const IS_QUICK = process.argv.includes('--quick');

/** The benchmarks that have such rows. */
export const QUICK_BENCHES = ['master', 'network', 'group', 'sql', 'opening', 'growth'];

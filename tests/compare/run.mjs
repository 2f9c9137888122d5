// Plays the same stories on the last release and on the checkout, and prints the shortest story of each kind of difference.
// docs/internals/testing/compare.md describes it.
import { parseArgs } from 'node:util';
import { canonical } from './canonical.mjs';
import { differencesOf, shrink } from './differences.mjs';
import { loadReleases } from './releases.mjs';
import { describeStory, drawStory } from './stories.mjs';
import { WANTED } from './wanted.mjs';

const USAGE = `usage: npm run compare -- [--stories N] [--first-seed N] [--brief]
--brief does not shorten the stories of wanted differences.`;

const { stories, firstSeed, isBrief } = readOptions();
const releases = await loadReleases();
const [against, other] = releases.map(({ name }) => name);

/** For each entry of WANTED, and each kind of other difference: its seeds, and its shortest story. */
const groups = new Map();
const groupOf = (difference) => difference.wanted ?? difference.kind;
for (let seed = firstSeed; seed < firstSeed + stories; seed++) {
  const steps = drawStory(seed);
  for (const difference of await differencesOf(releases, steps, WANTED)) {
    const known = groups.get(groupOf(difference)) ?? { seeds: new Set(), seed, steps, difference };
    if (steps.length < known.steps.length) Object.assign(known, { seed, steps, difference });
    known.seeds.add(seed);
    groups.set(groupOf(difference), known);
  }
}

const failing = new Set();
const wantedFirst = [...groups].sort(([a], [b]) => (typeof a === 'string') - (typeof b === 'string'));
for (const [group, found] of wantedFirst) {
  const isWanted = typeof group !== 'string';
  if (!isWanted) for (const seed of found.seeds) failing.add(seed);
  const { steps, difference } =
    isWanted && isBrief ? found : await shrink(releases, WANTED, found, (same) => groupOf(same) === group);
  console.log(`\n${isWanted ? `wanted: ${group.changelog}` : `NOT WANTED: ${group}`}`);
  console.log(
    `  ${found.seeds.size} ${found.seeds.size === 1 ? 'story' : 'stories'}, such as that of seed ${found.seed}: ${describeStory(steps)}`,
  );
  console.log(`  ${difference.aspect} at ${difference.node}, after ${describeStory([difference.step])}`);
  console.log(`    ${against}: ${canonical(difference.before)}\n    ${other}: ${canonical(difference.now)}`);
  if (!isWanted) console.log(`  seeds: ${[...found.seeds].join(' ')}`);
}
console.log(`\n${other} against ${against}, seeds ${firstSeed} to ${firstSeed + stories - 1}:`);
console.log(`${stories - failing.size} passed, ${failing.size} failed`);
process.exitCode = failing.size > 0 ? 1 : 0;

function readOptions() {
  const text = (preset) => ({ type: 'string', default: preset });
  const options = {
    stories: text('300'),
    'first-seed': text(process.env.BARISTA_FIRST_SEED ?? '1'),
    brief: { type: 'boolean', default: false },
  };
  try {
    const { values } = parseArgs({ options });
    for (const name of ['stories', 'first-seed']) {
      if (!/^[1-9]\d{0,9}$/.test(values[name])) throw new Error(`--${name} takes a positive integer`);
    }
    const [stories, firstSeed] = [Number(values.stories), Number(values['first-seed'])];
    return { stories, firstSeed, isBrief: values.brief };
  } catch (error) {
    console.error(`${error.message}\n${USAGE}`);
    return process.exit(2);
  }
}

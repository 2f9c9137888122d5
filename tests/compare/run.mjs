// Plays the same stories on a release and on the checkout, and prints the shortest story of each kind of difference.
// docs/internals/testing/compare.md describes it.
import { parseArgs } from 'node:util';
import { canonical } from './canonical.mjs';
import { differencesOf, shrink } from './differences.mjs';
import { CHECKOUT, loadRelease, RELEASES } from './releases.mjs';
import { describeStory, drawStory } from './stories.mjs';
import { wantedBetween } from './wanted.mjs';

const USAGE = `usage: npm run compare -- [--against RELEASE] [--with RELEASE] [--stories N] [--first-seed N] [--brief]
The releases are ${Object.keys(RELEASES).join(', ')} and ${CHECKOUT}. --brief does not shorten the stories of wanted differences.`;

const { against, other, stories, firstSeed, isBrief } = readOptions();
const releases = [await loadRelease(against), await loadRelease(other)];
const wanted = wantedBetween(against, other);

/** For each entry of `wanted`, and each kind of other difference: its seeds, and its shortest story. */
const groups = new Map();
const groupOf = (difference) => difference.wanted ?? difference.kind;
for (let seed = firstSeed; seed < firstSeed + stories; seed++) {
  const steps = drawStory(seed);
  for (const difference of await differencesOf(releases, steps, wanted)) {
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
    isWanted && isBrief ? found : await shrink(releases, wanted, found, (same) => groupOf(same) === group);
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
    against: text(Object.keys(RELEASES)[0]),
    with: text(CHECKOUT),
    stories: text('300'),
    'first-seed': text(process.env.BARISTA_FIRST_SEED ?? '1'),
    brief: { type: 'boolean', default: false },
  };
  try {
    const { values } = parseArgs({ options });
    for (const name of ['against', 'with']) {
      if (values[name] !== CHECKOUT && !Object.hasOwn(RELEASES, values[name]))
        throw new Error(`--${name} names no release`);
    }
    for (const name of ['stories', 'first-seed']) {
      if (!/^[1-9]\d{0,9}$/.test(values[name])) throw new Error(`--${name} takes a positive integer`);
    }
    const [stories, firstSeed] = [Number(values.stories), Number(values['first-seed'])];
    return { against: values.against, other: values.with, stories, firstSeed, isBrief: values.brief };
  } catch (error) {
    console.error(`${error.message}\n${USAGE}`);
    return process.exit(2);
  }
}

import { expect, test } from 'vitest';
import { runSimulated } from '../search/property/run-simulated.js';
import { searchLength } from '../support/length.js';

const SERVERS_MAX = searchLength('BARISTA_RETIRED_SERVERS', 4, 6);

const SHAPES = {
  mesh: () => true,
  chain: (a, b) => b === a + 1,
  star: (a) => a === 1,
  ring: (a, b, count) => b === a + 1 || (a === 1 && b === count),
};

/** A script that retires a running server with an unreplicated write. */
function scriptOf(count, isLinked, retired) {
  const ids = Array.from({ length: count }, (_, i) => i + 1);
  const pairs = ids.flatMap((a) => ids.filter((b) => b > a).map((b) => [a, b]));
  return [
    ...ids.map((id) => `joinServer ${id}`),
    ...pairs.filter(([a, b]) => !isLinked(a, b, count)).map(([a, b]) => `breakConnection ${a} ${b}`),
    ...ids.flatMap((id) => [`joinClient c${id} ${id}`, `put c${id} all-${id} v`]),
    'stabilize',
    `put c${retired} only-${retired} v`,
    `retireServer ${retired}`,
    'stabilize',
    ...ids.map((id) => `printStore ${id}`),
  ];
}

test.each(Object.entries(SHAPES))(
  'a server of a %s that runs and is retired continues, and loses nothing',
  async (_, isLinked) => {
    for (let count = 2; count <= SERVERS_MAX; count++) {
      const ids = Array.from({ length: count }, (_, i) => i + 1);
      for (const retired of ids) {
        const script = scriptOf(count, isLinked, retired);
        const { output, problems } = await runSimulated(script);
        const store = [...ids.map((id) => `all-${id}:v`), `only-${retired}:v`];
        expect({ output, problems }, script.join('\n')).toEqual({ output: ids.flatMap(() => store), problems: [] });
      }
    }
  },
);

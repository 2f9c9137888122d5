import { expect, test } from 'vitest';
import { searchLength } from '../../support/length.js';
import { playStory, runOperators, WORLDS } from './operators.js';

const SEEDS = searchLength('BARISTA_OPERATORS', 40, 200);
const FIRST_SEED = Number(process.env['BARISTA_FIRST_SEED'] ?? 1);

test.each(Object.keys(WORLDS))(
  'every write counts by its first stamp in the world "%s"',
  { timeout: 600_000 },
  (world) => {
    const tally = {};
    const seeds = Array.from({ length: SEEDS }, (_, at) => FIRST_SEED + at);
    for (const seed of seeds) {
      const wrong = runOperators(seed, world, undefined, tally);
      if (wrong !== null) expect.fail(`seed ${seed}: ${wrong}`);
    }
    const { keys, ...excused } = tally;
    const reasons = Object.entries(excused).map(([reason, count]) => `${count} ${reason}`);
    if (SEEDS > 40) process.stdout.write(`${world}: ${keys} keys checked; excused: ${reasons.join(', ') || 'none'}\n`);
    expect(keys).toBe((WORLDS[world].keyCount ?? 3) * seeds.length);
  },
);

test('a delete in an abandoned snapshot is not listed once it has arrived', () => {
  expect(runOperators(470104082, 'apart')).toBeNull();
});

test('replicas agree after each has abandoned the snapshot of another', () => {
  expect(runOperators(470104026, 'away')).toBeNull();
});

test('a counter that restarted at an expiry does not hide a dropped put that had replaced the expired value', () => {
  expect(runOperators(7840187, 'awayExpiring')).toBeNull();
});

test('a put that is compacted while the put that overwrote it is unclaimed is listed as a conflict', () => {
  expect(runOperators(1017029239, 'away')).toBeNull();
});

test('a snapshot is claimed although the disk of its source goes back, and the two never sync again', () => {
  expect(runOperators(931782154, 'logicalSnapshots')).toBeNull();
  const steps = [
    '10 backup 1',
    '10 compact 1 1',
    '10 write 1 counter-0 increment 0 new',
    '10 write 1 counter-0 increment 0 new',
    '2000 compact 1 5',
    '10 pull 0 1 1',
    '10 restore 1 0',
  ];
  const keys = ['counter-0', 'text-1', 'puts-2'];
  expect(playStory({ world: 'awaySnapshots', keys, sides: [0, 0, 0], hub: 1, steps })).toBeNull();
});

test('no replica compacts past writes whose only copies are unclaimed at another', () => {
  expect(runOperators(80087552, 'awaySnapshots')).toBeNull();
});

test('a put is not listed if a write is made over the unclaimed put that prunes it', () => {
  expect(runOperators(716028220, 'near')).toBeNull();
});

test('the late writes of two branches of one origin may take effect in either order', () => {
  expect(runOperators(397133369, 'retiredSnapshots')).toBeNull();
});

test('a put is listed if the only write that had seen it went with a disk', () => {
  expect(runOperators(1029184867, 'apart')).toBeNull();
});

test('an operation may be gone if the record of one copy was destroyed, and the disk of the other went back', () => {
  expect(runOperators(1013781643, 'damaged')).toBeNull();
});

test('a put may be missing until a repair, if the record of the put that overwrote it was destroyed', () => {
  expect(runOperators(9711295, 'damaged')).toBeNull();
});

test('a retry that a snapshot names does not end the trail of its key', () => {
  expect(runOperators(9710493, 'bornAsleep')).toBeNull();
});

test('a replay is found among many late writes of four origins', () => {
  expect(runOperators(247650890, 'foldedAsleep')).toBeNull();
});

test('a replay is found among many additions or increments that may have gone with a disk', () => {
  expect(runOperators(8103982, 'apart')).toBeNull();
  expect(runOperators(9500841, 'revertedSources')).toBeNull();
});

test('an addition may outlive the removal of its member, if the tombstone of that was dropped', () => {
  expect(runOperators(8103995, 'forgetful')).toBeNull();
});

test('a put is listed if it is compacted with its retry while its winner is unclaimed', () => {
  expect(runOperators(9100109, 'awaySnapshots')).toBeNull();
});

test('fields may change places after a late delete, also if a patch went with a disk', () => {
  expect(runOperators(9400025, 'revertedSources')).toBeNull();
});

test('a put that keeps the position of its retry expires with that, also under a wrong clock', () => {
  expect(runOperators(9500014, 'awayExpiring')).toBeNull();
});

test('a write after an expiry counts, although a replica whose clock was fast places that expiry after it', () => {
  expect(runOperators(360766747, 'awayExpiring')).toBeNull();

  // All three have a value that lasts a second. The clock of the third leaps ahead, and is set back.
  const start = [
    ...['42 write 1 cart-1 lasting 2 app', '1 write 2 cart-1 increment 2 app', '906 pull 2 1', '42 pull 2 0'],
    ...['5 pull 0 2', '24 clock 2 2m 0', '58 pull 1 0', '25 pull 0 1 1', '11 write 2 cart-2 lasting 2 app'],
    '286 clock 2 30s 0',
  ];
  // The late write reaches the third in a base, or in the log.
  const endings = [
    ['711 compact 0 5', '59 compact 2 5'],
    ['770 compact 2 5', '1 pull 2 0', '2000 compact 0 5'],
  ];
  const keys = ['cart-0', 'cart-1', 'cart-2'];
  for (const kind of ['putIfAbsent', 'increment', 'lasting']) {
    const apart = [
      ...[`14 write 0 cart-1 ${kind} 2 new`, '23 write 2 cart-0 lasting 2 new', '59 write 2 cart-1 putIfAbsent 1 app'],
      ...['12 write 2 cart-1 increment 1 new', '791 write 1 cart-0 increment 0 new'],
    ];
    for (const ending of endings) {
      const story = { world: 'awayExpiring', keys, sides: [0, 0, 0], steps: [...start, ...apart, ...ending] };
      for (const hub of [0, 1]) expect(playStory({ ...story, hub })).toBeNull();
    }
  }
});

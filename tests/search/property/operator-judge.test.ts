import { expect, test, vi } from 'vitest';
import { OperatorCluster } from './operator-cluster.js';
import { Judge } from './operator-judge.js';
import { WORLDS, type World } from './operators.js';

/** Plays the steps, and judges the key as if the replicas showed `value`. */
function judged(world: World, key: string, steps: readonly string[], value: string): string | null {
  const cluster = new OperatorCluster({ world, keys: [key], sides: [0, 0], hub: 0, steps }, WORLDS[world]);
  for (const step of steps) cluster.play(step);
  expect(cluster.heal()).toBeNull();
  cluster.shown = () => value;
  return new Judge(cluster).end();
}

test('a late write excuses only its own position', () => {
  const steps = [
    '10 write 1 text-0 append 0 new',
    '10 write 0 text-0 append 0 new',
    '10 write 0 text-0 append 0 new',
    '10 retire 0 1',
    ...Array.from({ length: 4 }, () => '2000 compact 0 9'),
  ];
  expect(judged('retired', 'text-0', steps, '2;3;1;')).toBeNull();
  expect(judged('retired', 'text-0', steps, '3;2;1;')).toMatch('its writes come to 1;2;3;');
});

test('a destroyed record excuses only the writes that it stood for', () => {
  const steps = ['10 write 0 text-0 append 0 new', '10 damage 0 text-0 0', '10 write 0 text-0 append 0 new'];
  expect(judged('damaged', 'text-0', steps, '2;')).toBeNull();
  expect(judged('damaged', 'text-0', steps, '1;')).toMatch('its writes come to 1;2;');
});

test('a retry does not excuse a conflict that is missing', () => {
  const steps = ['10 write 0 puts-0 put 0 new', '10 write 1 puts-0 put 0 new 2'];
  const cluster = new OperatorCluster(
    { world: 'near', keys: ['puts-0'], sides: [0, 0, 0], hub: 0, steps },
    WORLDS.near,
  );
  for (const step of steps) cluster.play(step);
  expect(cluster.heal() ?? new Judge(cluster).end()).toBeNull();
  const { reader } = cluster.machines[2].replica;
  const conflicts = reader.conflicts.bind(reader);
  vi.spyOn(reader, 'conflicts').mockImplementation((request) => ({ ...conflicts(request), conflicts: [] }));
  expect(new Judge(cluster).end()).toMatch('lost, and is not listed everywhere');
});

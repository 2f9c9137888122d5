import { expect, onTestFinished, test } from 'vitest';
import { runHere } from '../../cli/here.js';
import { Servers } from './servers.js';

test('move-leader does not take a restarted leader for the leader, although its followers still do', async () => {
  const servers = new Servers('move-leader', ['a', 'b', 'c']);
  onTestFinished(() => servers.end());
  await servers.start();
  await servers.found();
  const stateOfA = () => servers.ask(servers.connections[0], 'groupState');
  const move = async () => (await runHere(['group', 'move-leader', 'a', '--at', servers.at])).out;
  const signalFollowers = (signal) => {
    for (const id of ['b', 'c']) process.kill(servers.running.get(id).child.pid, signal);
  };
  await expect.poll(move).toContain('a leads');
  const before = await stateOfA();

  // Stopped followers begin no election, however long the restart takes.
  signalFollowers('SIGSTOP');
  servers.kill('a');
  await servers.restart('a');
  signalFollowers('SIGCONT');

  await expect.poll(move).toContain('a leads');
  expect((await stateOfA()).lastEpoch).toBeGreaterThan(before.lastEpoch);
});

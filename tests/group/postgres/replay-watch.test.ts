import { expect, test } from 'vitest';
import { ReplayWatch } from '../../../src/group/postgres/server/replay-watch.js';

const EXIT = 'LOG:  startup process (PID 7) exited with exit code 1';

test.for([
  [`FATAL:  could not open directory "base/5": Not a directory\n${EXIT}`, true],
  ['LOG:  startup process (PID 7) was terminated by signal 6: Aborted', true],
  ['LOG:  startup process (PID 7) was terminated by signal 9: Killed', false],
  [`FATAL:  could not extend file "base/5/9": No space left on device\n${EXIT}`, false],
  [`FATAL:  recovery aborted because of insufficient parameter settings\n${EXIT}`, false],
  ['FATAL:  could not access file "absent": No such file or directory', false],
])('three exits with %j: stranded is %s', ([log, isStranded]) => {
  const watch = new ReplayWatch();
  for (let n = 0; n < 3; n++) {
    expect(watch.isStranded).toBe(false);
    watch.exited(log);
  }
  expect(watch.isStranded).toBe(isStranded);
});

test('invalid records strand a standby only while it has WAL that it does not replay', () => {
  const watch = new ReplayWatch();
  const after = (replayed, invalidReads, isRetrying) => {
    watch.observe({ replayed, invalidReads, isRetrying, isStreaming: false });
    return watch.isStranded;
  };
  expect([after(1, 0, true), after(1, 99, false), after(1, 99, true), after(2, 99, true)]).toEqual([
    false,
    false,
    true,
    false,
  ]);
});

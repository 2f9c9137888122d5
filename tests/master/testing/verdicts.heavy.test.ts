import { describe, expect, test } from 'vitest';
import { run } from '../picture/draw.js';
import { folderWith, tested } from './folder.js';

/** Three lines, and then two more. */
const TWO = 'joinServers a b;joinClient c a all;put c k v';
const MOVED = `${TWO};breakConnection c a;createConnection c b`;
const CHECK = 'printStore a;expect k:v';
const SIMULATE = 'simulate replica 1 replica 2 client x none durationMs 100';

describe('a command that does not do what it was asked', () => {
  test.each([
    [TWO, 'partition a b', 'expectRemark separates nothing'],
    [TWO, 'partition a b | b', 'expectRemark separates nothing'],
    [TWO, 'chain a', 'expectRemark only one replica'],
    [TWO, 'breakConnection c b', 'expectRemark never linked'],
    [TWO, 'resume b', 'expectRemark never paused'],
    [TWO, 'increment c k 1', 'expectRemark no effect on "k"'],
    [`${TWO};joinDevice d a k`, 'increment d k 1', 'expectRemark no effect on "k"'],
    [`${TWO};joinDevice d a k;breakConnection d a`, 'batch d "addToSet k m"', 'expectRemark no effect on "k"'],
    [`${TWO};initGroup a b`, 'putAgreedIf c k 7 v', 'expectRemark no effect'],
    [`${TWO};initGroup a b;killServer b`, 'getAgreed c k', 'expect k:ERR_NO_MAJORITY'],
    [MOVED, 'put c l v', 'expect l:ERR_DEP'],
    [MOVED, 'batch c "put l v"', 'expectOneOf "" l:ERR_DEP'],
    [MOVED, 'get c k', 'expectNot k:ERR_KEY'],
    [`${TWO};joinDevice d a k`, 'get d l', 'expect l:ERR_NOT_LOADED'],
    [
      `${TWO};joinDevice d a k;partition a | b;breakConnection d a;createConnection d b`,
      'stabilize',
      'expectRemark ERR_BEHIND',
    ],
    [`${TWO};joinDevice d a k;breakConnection d a`, 'syncDevice d', 'expect ERR_NOT_LINKED'],
    [`options --delay 20s;${TWO}`, 'sync a b', 'expect ERR_TIMEOUT'],
    [`${TWO};${SIMULATE}`, 'check', 'expectRemark no actions'],
    [`${TWO};${SIMULATE};at 1 agreedDelete x k`, 'check', 'expectRemark requires simulate group'],
    [TWO, SIMULATE, 'at 1 put x k v;check'],
  ])('fails unless the script expects it: %s;%s', async (before, command, accepted) => {
    const lines = [before.split(';').length + 1];
    expect(await tested(`${before};${command};${CHECK}`)).toMatchObject({ status: 'failed', lines });
    expect((await tested(`${before};${command};${accepted};${CHECK}`)).status).toBe('passed');
  });

  test('is only a remark under barista master', async () => {
    expect(await run('joinServers a b\npartition a b')).toMatch(/^2: the partition separates nothing.*\nexit 0\n$/);
  });

  test('is not one that is repeated', async () => {
    const twice = ['partition a', 'heal', 'pause b', 'resume b', 'breakConnection c a'].flatMap((it) => [it, it]);
    expect((await tested(`${TWO};${twice.join(';')};${CHECK}`)).status).toBe('passed');
  });

  test("includes a device's write that a replica refuses later", async () => {
    const script = `${TWO};joinDevice d a k;delayDevice d;merge d k typo@1 w;stabilize;${CHECK}`;
    expect((await tested(script)).status).toBe('failed');
    expect((await tested(`${script};printProblems d;expectMatch refused .*`)).status).toBe('passed');
  });

  test('is noted if it is a compaction within the retry window', async () => {
    expect((await tested(`${TWO};compact;${CHECK}`)).notes).toContain('--retry-window');
    expect((await tested(`options --retry-window 0ms;${TWO};compact;${CHECK}`)).notes).toBe('');
  });
});

test.each(['--max-drift 1s', '--update-notices off', '--guarantees none'])(
  'an idle %s fails in a script, and is noted on the command line',
  async (option) => {
    expect((await tested(`options ${option};${TWO};${CHECK}`)).status).toBe('failed');
    expect(await tested(`${TWO};${CHECK}`, { given: option.split(' ') })).toMatchObject({
      status: 'passed',
      notes: expect.stringContaining('has no effect'),
    });
  },
);

describe('files beside a script with expect lines', () => {
  test.each([
    [{ 's.out': 'k:v\nl:ERR_KEY' }, 'passed'],
    [{ 's.out': 'k:v\nl:wrong' }, 'failed'],
    [{ 's.err': '3: ERR_CONN' }, 'failed'],
  ])('are checked: %j', async (files, status) => {
    expect((await tested(`${TWO};${CHECK};get c l`, { files })).status).toBe(status);
  });

  test('are updated with it', async () => {
    const { read } = await tested(`${TWO};put c l w;${CHECK};get z k`, {
      files: { 's.out': '', 's.err': '' },
      update: true,
    });
    expect([read('s.out'), read('s.err')]).toEqual(['k:v\nl:w\n', '8: ERR_UNKNOWN_ID\n']);
    expect(read('s.txt').split('\n').slice(6, 8)).toEqual(['expect l:w', 'get z k']);
  });
});

describe('a guarantee', () => {
  test.each([
    'get c k;expectOneOf k:ERR_DEP k:v # a comment',
    'get c k;expectMatch k:\\w # a comment',
    'put c l w;printStore a;expectNot k:w;expectNot l:v',
    'put c l w;printStore a;expectMatch k:.;expectNot m:v;expect l:w;expectOneOf m:w ""',
    'get z k;expectMatch ERR_UNKNOWN_ID|ERR_CONN',
    'put c k one of a | b;get c k;expect k:one of a | b',
    'sync a b;expectConverged',
    'stabilize;joinServer late;expectConverged a b',
  ])('holds: %s', async (rest) => {
    expect((await tested(`${TWO};${rest}`)).status).toBe('passed');
  });

  test.each([
    'get c k;expectOneOf k:ERR_DEP k:w',
    'printStore b;expectOneOf k:v',
    'get c k;expectMatch k|v',
    'get c k;expectMatch k)|(v',
    'printStore b;expectMatch .*',
    'put c l w;printStore a;expectMatch .*',
    'put c l w;printStore a;expectNot l:w # a comment',
    'get c k;expectNot v',
    'get c k;expectNot # nothing',
    'stabilize;expectNot k:v',
    'get c k;expectRemark no effect',
    'expectConverged',
    'delete c k;expectConverged',
    'expectConverged a a',
    'stabilize;pause b;expectConverged',
    'done;expectConverged',
    'done;check',
    'get z k;expectNot k:v',
    'get z k;expectMatch .*',
    'breakConnection c a;get c k;expectMatch k:.*',
  ])('fails, and no update accepts that: %s', async (rest) => {
    expect((await tested(`${TWO};${rest}`, { update: true })).status).toBe('failed');
  });

  test.each(['expectConverged', 'get c k;expectNot k:v', 'get z k;expectMatch .*'])(
    'also fails barista master: %s',
    async (rest) => {
      expect(await run(`${TWO};${rest}`.replaceAll(';', '\n'))).toMatch(/exit 1\n$/);
    },
  );
});

describe('a merge procedure that throws', () => {
  const module = (body) => ({
    'p.mjs': `export default { name: 'p', version: 1, samples: ['a', 'b'], merge: ({ value }) => ${body} };`,
  });
  const script = `options --procedures p.mjs;${TWO};merge c k p@1 w;${CHECK}`;

  test.each(['simulated', 'processes'])('fails a test (%s)', async (world) => {
    expect(await tested(script, { files: module('typo'), given: ['--world', world] })).toMatchObject({
      status: 'failed',
      notes: expect.stringContaining('ReferenceError'),
    });
  });

  test('may be listed in the .err file', async () => {
    expect((await tested(script, { files: { ...module('typo'), 's.err': 'merge procedure p@1 threw' } })).status).toBe(
      'passed',
    );
  });

  test.each([
    ['typo', true],
    ["value === 'a' ? typo : value", false],
  ])('is reported by barista sim: %s', async (body, failed) => {
    const words = 'sim --seed 1 --replicas 2 --clients 3 --hours 0.02 --faults none --procedures p.mjs';
    expect(await folderWith(module(body)).barista(words.split(' '))).toMatchObject({
      failed,
      stderr: expect.stringMatching(/p@1 threw.*ReferenceError/),
    });
  });
});

test('with the logical clock, a replica that joins later can write before a stable write', async () => {
  const stable =
    'put c l v;putIfAbsent c seat Ana;stabilize;printLog a;expectMatch stable .*;expectMatch stable .*;expectMatch stable .*Ana';
  const late = 'joinServer z;joinClient d z;putIfAbsent d seat Bo;stabilize;get c seat;expect seat:Bo';
  expect((await tested(`options --stability;${TWO};${stable};${late}`)).status).toBe('passed');
});

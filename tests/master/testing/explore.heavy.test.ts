import { basename } from 'node:path';
import { expect, test } from 'vitest';
import { example } from '../picture/draw.js';
import { tested } from './folder.js';

const DEVICES = 'joinServer s;joinDevice p s k;joinDevice q s k';

test.each(['06-read-your-writes', '07-monotonic-reads', '08-writes-follow-reads', '09-monotonic-writes'])(
  '%s passes 1,000 schedules, and one pull breaks it without the guarantee',
  async (name) => {
    const lesson = example(`bayou/${name}`);
    expect((await tested(lesson, { explore: 1_000 })).status).toBe('passed');
    const { status, notes } = await tested(lesson, { explore: 20, given: ['--guarantees', 'none'] });
    expect(status).toBe('failed');
    expect(notes).toMatch(/adds:\n {2}before line \d+: sync \w+ \w+\nreplay/);
  },
);

const chain = (count) =>
  `joinServers s1..s${count};chain s1..s${count};joinClient x s1;joinClient y s${count};put x k v;get y k;expect k:ERR_KEY`;

test.each([
  `${DEVICES};put p k v;get q k;expect k:v`,
  `${DEVICES};putIfAbsent p k P;putIfAbsent q k Q;stabilize;get q k;expect k:P`,
  `${DEVICES};joinClient c s;put p k v;breakConnection p s;get c k;expect k:v`,
  chain(20),
  `options --anti-entropy 500ms --update-notices off;${chain(8)}`,
])('finds a schedule, whose replay fails and whose picture opens at the failure: %s', async (script) => {
  const { notes, read } = await tested(script, { explore: 100, pictures: true });
  const name = basename(/replay: (.*)/.exec(notes)[1], '.txt');
  const replay = read(`${name}.txt`).trimEnd();
  const last = replay.split('\n').length;
  expect((await tested(replay)).lines).toEqual([last]);
  expect(read(`${name}.html`)).toContain(`"line":${last}}</script>`);
  expect(read(`${name}.html`)).toContain('>added by the schedule<');
});

test.each([
  [`${DEVICES};put p k v;syncDevice p;syncDevice q;get q k;expect k:v`, /^varied: when devices sync$/m],
  [`${DEVICES};put p k v;stabilize;get q k;expect k:v`, /^not varied: the logical clock/m],
  ['joinServers a b c;initGroup a b c;killServer a;printLeader c;expect b', /^not varied: elections/m],
  ['joinServers a b;joinClient c a;createConnection c b;get c k;expect k:ERR_KEY', /^not varied: which of its linked/m],
  ['joinServer a;printStore a;expect', /^varied: nothing\nnot varied: crashes and lost messages$/],
])('says what it varied, and what not: %s', async (script, note) => {
  expect(await tested(script, { explore: 20 })).toMatchObject({ status: 'passed', notes: expect.stringMatching(note) });
});

test('draws a failure at the end of a long script', async () => {
  const { read } = await tested(`joinServer s;joinClient c s;${'put c k v;'.repeat(2_100)}get c k;expect k:w`, {
    pictures: true,
  });
  expect(read('s.failed.html')).toContain('expected: k:w');
});

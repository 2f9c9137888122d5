import { mkdtempSync, readFileSync, rmSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { crc32 } from 'node:zlib';
import { expect, onTestFinished, test } from 'vitest';
import { checkerFor, recordingCheckerFor } from '../../../src/cli/lab/checker-for.js';
import { generatePlan } from '../../../src/lab/sim/generate.js';
import { PlanScript } from '../../../src/lab/sim/script.js';
import { runHere } from '../../cli/here.js';
import { onlyLong, searchLength } from '../../support/length.js';

const SEEDS = searchLength('BARISTA_SQL_SEEDS', 1, 20);
const FIRST_SEED = Number(process.env['BARISTA_FIRST_SEED'] ?? 1);

onlyLong('transactions on a group take effect one after the other, whatever fails', { timeout: 900_000 }, async () => {
  const judge = await checkerFor({ sql: 'on' });
  const ports = { checksum: (bytes) => crc32(bytes) };
  // Faults can leave the group without a quorum for most of a run. Another run is then added.
  let busyRuns = 0;
  for (let seed = FIRST_SEED; busyRuns < SEEDS && seed < FIRST_SEED + 2 * SEEDS; seed++) {
    const options = { replicas: 3, clients: 4, hours: 0.05, faults: 'all', group: 'raft', sql: 'on' } as const;
    const plan = generatePlan(seed, options);
    const { violations, checked, hash } = judge(plan, ports);
    expect(violations, `seed ${seed}`).toEqual([]);
    expect(checked['serializable'], `seed ${seed}`).toBeGreaterThan(0);
    if (checked['serializable'] > 20) busyRuns += 1;
    if (seed === FIRST_SEED) expect(judge(plan, ports).hash).toBe(hash);
  }
  expect(busyRuns).toBe(SEEDS);
});

/** A script in which a client moves an item from one list to another. */
function planOfMove(members) {
  const script = new PlanScript();
  script.set('group raft sql on replica r1 replica r2 replica r3 client ana none'.split(' '));
  for (const member of members) script.add('0', ['member', member, 'voter']);
  script.add('5000', 'sqlAdd ana a always 10'.split(' '));
  script.add('6000', 'sqlMove ana a b commit 10'.split(' '));
  return script.plan();
}

test('a script records what each transaction read and changed', async () => {
  const folder = mkdtempSync(join(tmpdir(), 'barista-record-'));
  onTestFinished(() => rmSync(folder, { recursive: true }));
  const file = join(folder, 'history.jsonl');
  const plan = planOfMove(['r1', 'r2', 'r3']);
  const judge = await recordingCheckerFor(plan, file);
  const ports = { checksum: (bytes) => crc32(bytes) };
  expect(judge(plan, ports)).toMatchObject({ violations: [], hash: (await checkerFor(plan))(plan, ports).hash });
  const { status, out } = await runHere(['check', file]);
  expect(status).toBe(0);
  expect(out).toMatch(/^serializable +[1-9]\d* +0$/m);
});

test('a group that no replica is a member of has no databases to compare', async () => {
  const plan = planOfMove([]);
  expect((await checkerFor(plan))(plan, { checksum: (bytes) => crc32(bytes) }).violations).toEqual([]);
});

test('the script of docs/internals/testing/simulation.md shows a lock that is lost, and a transaction', async () => {
  const page = readFileSync(new URL('../../../docs/internals/testing/simulation.md', import.meta.url), 'utf8');
  const [, lines] = /^```\n(simulate group .*?)\ncheck\n```$/ms.exec(page);
  const script = new PlanScript();
  for (const line of lines.split('\n')) {
    const [command, ...words] = line.split(' ');
    if (command === 'simulate') script.set(words);
    else script.add(words[0], words.slice(1));
  }
  const plan = script.plan();
  const history = [];
  const ports = { checksum: (bytes) => crc32(bytes), onHistory: (line) => history.push(line) };
  expect((await checkerFor(plan))(plan, ports).violations).toEqual([]);
  const tries = history.filter(({ type, client }) => type === 'groupChange' && client === 'ben');
  expect(tries.map(({ outcome }) => outcome)).toEqual(['refused', 'changed']);
  expect(history).toContainEqual(expect.objectContaining({ type: 'transaction', client: 'ben', outcome: 'done' }));
});

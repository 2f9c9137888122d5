import * as fc from 'fast-check';
import { expect, test } from 'vitest';
import { GUARANTEES } from '../../../src/kv/core/sessions/session.js';
import { judged } from '../../master/judged.js';
import { isLong } from '../../support/length.js';

const RUNS = { numRuns: isLong ? 5_000 : 500 };
const LIMIT = { timeout: 1_800_000 };
const JOINS = ['joinServers a b c', 'joinClient x a', 'joinClient y b'];
const CHOICES = { C: ['x', 'x', 'y'], K: ['k', 'k', 'l'], S: ['a', 'b', 'c'], T: ['a', 'b', 'c'], V: ['1', '2'] };

const MOVE = 'breakConnection C a;breakConnection C b;breakConnection C c;createConnection C S';
const PLAIN = [
  MOVE,
  `${MOVE};get C K`,
  'get C K',
  'get C K',
  'sync S T',
  'sync S T',
  'put C K V',
  'delete C K',
  'increment C K V',
  'append C K V',
  'batch C "put k V" "delete l"',
];
const ROUGH = [
  ...[
    'putIfAbsent C K V',
    'putFor C K V V',
    'putIfAbsentFor C K V V',
    'addToSet C K V',
    'removeFromSet C K V',
    'merge C K highest@1 V',
    'mergeFrom C K 1 keep-both@1 V',
  ],
  ...[
    'pause S;increment C K V;resume S',
    'pause S;put C K V',
    'resume S',
    'killServer S;joinServer S',
    'killServer S;restartServer S',
    'retireServer S',
  ],
  ...[
    'createConnection C S',
    'stabilize',
    'compact',
    'sleep 30',
    'partition S',
    'heal',
    'setClock S +Vs',
    'joinDevice d S "";put d l V',
  ],
];
const OPTIONS = [
  '--clock hybrid',
  '--retry-window 0ms',
  '--anti-entropy 20ms',
  '--delay 10ms',
  '--stability',
  '--tie-break lower',
  '--history whole',
];

function scriptsOf(forms) {
  const words = fc.record(
    Object.fromEntries(Object.entries(CHOICES).map(([name, all]) => [name, fc.constantFrom(...all)])),
  );
  const step = fc
    .tuple(fc.constantFrom(...forms), words)
    .map(([form, of]) => form.replace(/\b[CKSTV]/g, (name) => of[name]).split(';'));
  return fc.array(step, { maxLength: 40, size: 'max' }).map((steps) => [...JOINS, ...steps.flat()]);
}

// Both runs are the same up to the first refusal, so the sessions are an oracle that shares no code with the checker.
test('the first anomaly is at the line that its guarantee refuses', LIMIT, async () => {
  const met = new Set();
  const property = fc.property(scriptsOf(PLAIN), async (script) => {
    const { anomalies } = await judged(script, ['--guarantees', 'none']);
    for (const guarantee of GUARANTEES) {
      const { refusals } = await judged(script, ['--guarantees', guarantee]);
      expect(anomalies.find((it) => it.guarantee === guarantee)?.line, guarantee).toBe(refusals[0]);
      if (refusals.length > 0) met.add(guarantee);
    }
  });
  await fc.assert(property, RUNS);
  expect(met.size).toBe(4);
});

test('up to the first refusal, a run without guarantees has an anomaly just where they refuse', LIMIT, async () => {
  const kinds = new Set();
  const property = fc.property(scriptsOf(PLAIN), fc.subarray(GUARANTEES), async (script, some) => {
    const { anomalies } = await judged(script, ['--guarantees', 'none']);
    const [first] = (await judged(script, ['--guarantees', 'causal'])).refusals;
    expect(anomalies[0]?.line).toBe(first);
    kinds.add(anomalies[0]?.guarantee);

    const partial = await judged(script, ['--guarantees', some.join() || 'none']);
    const lines = [...partial.refusals, ...partial.anomalies.map(({ line }) => line)];
    expect(Math.min(...lines)).toBe(first ?? Infinity);
  });
  await fc.assert(property, RUNS);
  expect(kinds).toContain('causal');
});

test('faults, clocks, compaction and devices cause no false violation', LIMIT, async () => {
  const property = fc.property(
    scriptsOf([...PLAIN, ...PLAIN, ...ROUGH]),
    fc.subarray(OPTIONS),
    fc.subarray(GUARANTEES),
    async (script, options, guarantees) => {
      const header = `options --durable ${options.join(' ')} --guarantees ${guarantees.join() || 'none'}`;
      const { violations, incidents } = await judged([header, ...script]);
      expect([...violations, ...incidents]).toEqual([]);
    },
  );
  await fc.assert(property, RUNS);
});

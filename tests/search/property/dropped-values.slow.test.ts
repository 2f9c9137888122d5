import { expect, test } from 'vitest';
import { originOf } from '../../../src/base/ids.js';
import { seededRandom } from '../../../src/base/random.js';
import { foldHistory } from '../../../src/kv/core/keys/key-history.js';
import { stampOrder } from '../../../src/kv/core/model/write.js';
import { kvMachine } from '../../../src/kv/machine/kv.js';
import { searchLength } from '../../support/length.js';

const SEEDS = searchLength('BARISTA_DROPPED_VALUES', 5_000, 100_000);
const encoder = new TextEncoder();

/** Few operations of few clients, so that most writes are retried, resubmitted or out of their order. */
function draw(random, acceptTime, client = `c${random.below(2)}`) {
  const clientTime = 1 + random.below(4);
  const value = encoder.encode(`${client}:${clientTime};`);
  const operation = client !== 'other' && clientTime === 2 ? { kind: 'append', bytes: value } : { kind: 'put', value };
  const write = { origin: originOf('r', 1), acceptTime, client, clientTime, key: 'k', operation };
  return random.below(3) === 0 ? { ...write, resubmitted: true } : write;
}

function asName(write) {
  return write.operation.kind === 'put' ? { ...write, operation: { kind: 'delete' }, valueDropped: true } : write;
}

test('replicas converge on a key, whichever overwritten values each has dropped', () => {
  for (let seed = 1; seed <= SEEDS; seed++) {
    const random = seededRandom(seed);
    const rules = { machine: kvMachine, order: stampOrder('higher'), retryWindow: [2, 4, 6, 100][random.below(4)] };
    const count = 1 + random.below(4);
    const overwritten = Array.from({ length: count }, (_, at) => draw(random, at + 1));
    const later = Array.from({ length: random.below(6) }, (_, at) => draw(random, count + at + 2));
    // A name that was resubmitted is a name at every replica.
    const rest = later.map((write) => (write.resubmitted && random.below(2) === 0 ? asName(write) : write));
    const tail = [draw(random, count + 1, 'other'), ...rest];
    const some = overwritten.map((write) => (random.below(2) === 0 ? asName(write) : write));
    expect(foldHistory(null, [...some, ...tail], rules), `seed ${seed}`).toEqual(
      foldHistory(null, [...overwritten, ...tail], rules),
    );
  }
});

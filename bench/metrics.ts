import { get, keyOf, put, valueFor } from './load.js';
import { median, report } from './measure.js';
import { type Call, roundTripRate } from './round-trips.js';
import { startServer } from './servers.js';

/* The overhead of counting calls for `--metrics-port`, compared with a server without it. */

const ROUNDS = 15;
const ROUND_MS = 500;

const watched = await startServer({ id: 'a', dataDir: null, options: ['--metrics-port', '0'] });
const unwatched = await startServer({ id: 'a', dataDir: null });
const calls = [watched, unwatched].map(({ connection }): Call => {
  return (done) => void get(connection, keyOf(1)).then(done);
});
for (const { connection } of [watched, unwatched]) await put(connection, 'c', keyOf(1), valueFor(1));
const rows = [];
for (const inFlight of [1, 64]) {
  const rates: [number[], number[]] = [[], []];
  for (const call of calls) await roundTripRate(call, inFlight, ROUND_MS);
  for (let round = 0; round < ROUNDS; round++) {
    for (const [i, call] of calls.entries()) rates[i]?.push(await roundTripRate(call, inFlight, ROUND_MS));
  }
  const [counted, bare] = rates.map(median) as [number, number];
  rows.push({
    measure: `get, ${inFlight} in flight, with metrics (round trips/s)`,
    barista: counted.toFixed(0),
    beside: `without ${bare.toFixed(0)}`,
    ratio: (counted / bare).toFixed(2),
  });
}
await watched.kill();
await unwatched.kill();
report('metrics', rows);

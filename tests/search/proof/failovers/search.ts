import { setImmediate as nextTurn } from 'node:timers/promises';
import { formatCount } from '../../../../src/base/printable.js';
import { onInterrupt, type SimScreen } from '../../../../src/cli/lab/sim-screen.js';
import { playFailovers } from './run.js';

/** The request to simulate PostgreSQL failovers. */
export interface FailoverSimRequest {
  readonly firstSeed: number;
  /** The search stops at whichever limit is reached first. If both are null, one seed runs and prints its events. */
  readonly seedsMax: number | null;
  readonly minutesMax: number | null;
}

/** Runs the simulations, and prints a summary. Returns the exit status. */
export async function runFailovers(
  { firstSeed, seedsMax, minutesMax }: FailoverSimRequest,
  screen: SimScreen,
): Promise<number> {
  const isSingle = seedsMax === null && minutesMax === null;
  const end = firstSeed + (isSingle ? 1 : (seedsMax ?? Number.POSITIVE_INFINITY));
  const until = performance.now() + 60_000 * (minutesMax ?? Number.POSITIVE_INFINITY);
  let isInterrupted = false;
  onInterrupt(() => {
    isInterrupted = true;
  });
  let [seed, epochs, acknowledgements, violations] = [firstSeed, 0, 0, 0];
  for (; seed < end && (seed === firstSeed || performance.now() < until) && !isInterrupted; seed++) {
    const history = playFailovers(seed, isSingle ? (line) => screen.print(line) : undefined);
    epochs += history.epochs;
    acknowledgements += history.acknowledgements;
    if (history.violation !== null) {
      violations += 1;
      screen.print(`violation in seed ${seed}: ${history.violation}`);
    }
    await nextTurn();
  }
  screen.print(`seeds ${formatCount(seed - firstSeed)} from ${firstSeed} to ${seed - 1}`);
  screen.print(
    `epochs ${formatCount(epochs)}, acknowledgements ${formatCount(acknowledgements)}, violations ${violations}`,
  );
  await screen.end();
  if (violations > 0) return 1;
  return isInterrupted ? 130 : 0;
}

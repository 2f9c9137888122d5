import { pickOf, seededRandom } from '../../../src/base/random.js';
import { FAULTS, Shop } from './shop.js';

const FAULTY_MS = 20_000;
/** The time in which everything must arrive once the faults have ended, and the interval of the checks meanwhile. */
const SETTLING_MS_MAX = 120_000;
const CHECK_MS = 2_500;
const ADVICE_MS = 75_000;
/** The most events between two steps of a run. More indicate a livelock. */
const EVENTS_MAX = 100_000;

export interface HubPorts {
  /** Returns a checksum, such as CRC-32. */
  readonly checksum: (bytes: Uint8Array) => number;
  /** Resolves once no promise has a callback left to run. */
  readonly drain: () => Promise<void>;
  /** Called after each step, for debugging. */
  readonly onStep?: (shop: Shop, step: string) => void;
}

export interface HubRun {
  /** Empty if the run has passed. */
  readonly failures: readonly string[];
  /** The faults, counted by kind. */
  readonly faults: ReadonlyMap<string, number>;
  /** The last page at the hub. Runs that did the same have the same. */
  readonly page: string;
}

/**
 * Simulates a site and its hub under some kinds of faults. The site then either heals, or first stays split. The same
 * seed and number of feeds, up to three, always give the same run.
 */
export async function runHubSeed(seed: number, { checksum, drain, onStep }: HubPorts, feeds = 1): Promise<HubRun> {
  const shop = new Shop(seed, checksum, feeds);
  const { scheduler, recorder, judge, tills } = shop;
  const random = seededRandom(~seed);
  const pass = async (ms: number): Promise<void> => {
    let isOver = false;
    scheduler.after(ms, () => {
      isOver = true;
    });
    for (let left = EVENTS_MAX; !isOver && recorder.failures.length === 0; left--) {
      if (left === 0) recorder.failed(`more than ${EVENTS_MAX} events in ${ms} ms`);
      for (const till of tills) till.follow();
      await drain();
      scheduler.step();
    }
    await drain();
  };
  const settle = async (isSplit: boolean): Promise<void> => {
    let wrong: string | null = null;
    // One check may pass just before a late effect, so two in a row must.
    for (let [ms, passed] = [0, 0]; passed < 2 && recorder.failures.length === 0; ms += CHECK_MS) {
      if (ms > SETTLING_MS_MAX) recorder.failed(`${isSplit ? 'while split' : 'in the end'}, ${wrong}`);
      // The operator first waits, so that no advice can hide a fault that should have healed by itself.
      if (ms >= ADVICE_MS) await shop.followAdvice();
      await pass(CHECK_MS);
      await judge.checkStatus(tills);
      wrong = await judge.checkEnd(tills, isSplit);
      passed = wrong === null ? passed + 1 : 0;
      onStep?.(shop, `check: ${wrong}`);
    }
  };
  const kinds = FAULTS.filter((fault) => fault.endsWith('backup') || random.below(3) > 0);
  await pass(500);
  while (scheduler.now < FAULTY_MS && recorder.failures.length === 0) {
    const fault = random.below(7) === 0 ? pickOf(kinds, random) : null;
    if (fault === null) shop.work();
    else shop.inflict(fault);
    await pass(random.below(400));
    if (random.below(4) === 0) await judge.checkStatus(tills);
    onStep?.(shop, fault ?? 'work');
  }
  shop.heal();
  if (tills.length > 1 && random.below(3) === 0) {
    // The tills first meet, since strangers are two clusters.
    const haveMet = (): boolean =>
      tills.every((a) => tills.every((b) => a.machine.replica?.seen().has(b.machine.origin) === true));
    for (let ms = 0; ms < 2 * CHECK_MS || (!haveMet() && ms < SETTLING_MS_MAX); ms += CHECK_MS) await pass(CHECK_MS);
    for (const till of tills) shop.cut(till, true);
    for (let i = 0; i < 20; i++, await pass(100)) shop.work();
    await settle(true);
    shop.heal();
  }
  await settle(false);
  for (const till of tills) {
    till.machine.end('kill');
    till.follow();
  }
  return { failures: recorder.failures, faults: recorder.faults, page: shop.engine.data.site.position.page };
}

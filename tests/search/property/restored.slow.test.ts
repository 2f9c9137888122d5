import { expect, test } from 'vitest';
import { incarnationOf } from '../../../src/base/ids.js';
import { seededRandom } from '../../../src/base/random.js';
import { copyOf, EAGER, fold, homeOf, LIMITS, openOver, put, remove, store, tryPull } from '../../kv/core/replicas.js';
import { searchLength } from '../../support/length.js';

const HISTORIES = searchLength('BARISTA_RESTORED', 15, 2_000);
const FIRST = Number(process.env['BARISTA_FIRST_SEED'] ?? 1);
const TERMS = { retryWindowMs: 25, clock: 'hybrid' } as const;
const STEPS = 60;
const ROUNDS = 60;

/**
 * Two or three replicas write, pull and compact, and continue from backups or from data that they ran on before. At the
 * end all pull from all. Returns how they then diverge; null if they converge.
 */
function playRestored(seed: number): string | null {
  const random = seededRandom(seed);
  const pick = (from) => from[random.below(from.length)];
  const ids = random.below(3) === 0 ? ['a', 'b', 'c'] : ['a', 'b'];
  const homes = ids.map((id) => ({ ...homeOf(id, TERMS, EAGER), aside: [], backups: [], latest: 1 }));
  let now = 1_000;
  let clientTime = 0;

  const open = (home, storage, incarnation) => {
    home.storage = storage;
    home.replica = openOver(storage, home.replica.id, TERMS, { incarnation, ...EAGER });
    home.latest = Math.max(home.latest, incarnation);
  };
  const goOnWith = (home, storage, incarnation) => {
    home.aside.push({ storage: home.storage, incarnation: incarnationOf(home.replica.origin) });
    open(home, storage, incarnation);
    for (const other of homes) if (other !== home) other.replica.interrupted(home.replica.id);
  };
  const renew = (home) => {
    home.replica.leave(now);
    open(home, home.storage, Math.max(home.latest, home.replica.membership.latestOf(home.replica.id)) + 1);
  };
  /** Acts like a driver. Returns why the pull was refused, or null. */
  const pull = (to, from) => {
    const request = to.replica.nextPull(from.replica.id, LIMITS);
    to.replica.interrupted(from.replica.id);
    if (from.replica.isAddressed(request)) from.replica.incarnation.noteSuccessor(request.seen);
    if (from.replica.incarnation.successor !== null) renew(from);
    const outcome = tryPull(to.replica, from.replica, now);
    const isRefused = outcome.kind === 'refused';
    const mustLeave =
      isRefused && (to.replica.incarnation.successor !== null || to.replica.incarnation.copied !== null);
    if (outcome.kind === 'renew' || mustLeave || (isRefused && outcome.code === 'ERR_RETIRED')) renew(to);
    else if (from.replica.incarnation.copied !== null) renew(from);
    return isRefused ? `${to.replica.origin} from ${from.replica.origin}: ${outcome.code} ${outcome.message}` : null;
  };

  for (let step = 0; step < STEPS; step++) {
    now += random.below(40);
    const home = pick(homes);
    const dice = random.below(20);
    if (dice < 8) {
      const change = random.below(4) === 0 ? remove : put;
      home.replica.accept(
        change(`c-${home.replica.origin}`, ++clientTime, `k${random.below(4)}`, `v${clientTime}`),
        now,
      );
    } else if (dice < 14) {
      const peer = pick(homes);
      if (peer !== home) pull(home, peer);
    } else if (dice < 16) fold(home.replica, now);
    else if (dice === 16) home.backups.push(copyOf(home.storage));
    else if (dice === 17 && home.backups.length > 0) goOnWith(home, copyOf(pick(home.backups)), home.latest + 1);
    else if (dice === 18 && home.aside.length > 0) {
      const [{ storage, incarnation }] = home.aside.splice(random.below(home.aside.length), 1);
      goOnWith(home, storage, incarnation);
    }
  }
  let refusals: (string | null)[] = [];
  for (let round = 0; round < ROUNDS; round++) {
    now += round < 40 ? 100 : 10_000;
    refusals = homes.flatMap((to) => homes.filter((from) => from !== to).map((from) => pull(to, from)));
    for (const { replica } of homes) fold(replica, now);
  }
  const refusal = refusals.find((one) => one !== null);
  if (refusal !== undefined) return refusal;
  const stores = homes.map(({ replica }) => store(replica).join());
  return new Set(stores).size === 1 ? null : stores.join(' | ');
}

/** Two that were both restored refused each other, each since an earlier incarnation of the other had known it. */
test.each([2232, 2494])('restored replicas converge in history %i', (seed) => {
  expect(playRestored(seed)).toBeNull();
});

test('replicas that are restored and continue with older data converge', { timeout: 3_600_000 }, () => {
  for (let seed = FIRST; seed < FIRST + HISTORIES; seed++) {
    const wrong = playRestored(seed);
    if (wrong !== null) expect.fail(`seed ${seed}: ${wrong}`);
  }
});

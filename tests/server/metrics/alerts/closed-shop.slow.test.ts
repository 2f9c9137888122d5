import { describe, test } from 'vitest';
import { MISSING } from '../../../group/postgres/installed.js';
import { untilFleetIsWell } from './faults.js';
import { ofWorker, withHub } from './hub-faults.js';
import { type Check, CONTACTS, firing, HAS_PROMTOOL, type Phase, type Replay, replay, silent } from './promtool.js';
import { RULES } from './rules.js';
import { type Sample, type Scrape, valuesOf, watching } from './watched.js';

/* All shipped rules, on real scrapes of a shop that closes at night and for a weekend, and of one that stays closed. */

const ALL = RULES.map(({ alert }) => alert);
const STEP_MINUTES = 30;
const HOUR = 60;
const WEEK = 7 * 24 * HOUR;

const closedFor = (scrape: Scrape, minutes: number): Phase => ({
  scrape,
  minutes,
  stalls: CONTACTS,
  grows: ['barista_peer_lag_seconds', 'barista_unstable_seconds'],
});

/** Thursday, a night, Friday, the weekend with a holiday on Monday, and Tuesday. */
const longWeekend = (open: Scrape, closed: Scrape): readonly Phase[] =>
  [15, 87, 1].flatMap((hours) => [{ scrape: open, minutes: 9 * HOUR }, closedFor(closed, hours * HOUR)]);

function replayOf(name: string, own: readonly Phase[], checks: (end: number) => Check[], labels = {}): Replay {
  const end = own.reduce((sum, { minutes }) => sum + minutes, 0) - STEP_MINUTES;
  return {
    name,
    layout: (_, id) => ({ job: 'barista', instance: id, ...labels }),
    clusters: { own },
    checks: checks(end),
  };
}

const none = (end: number): Check[] => [silent(end)];

const named =
  (...alerts: readonly Record<string, string>[]) =>
  (minute: number): Check[] =>
    alerts.map((labels) => ({ minute, expr: firing(labels), holds: true }));

function withSamples(scrape: Scrape, change: (samples: readonly Sample[]) => readonly Sample[]): Scrape {
  return { ...scrape, replicas: { a: change(scrape.replicas['a']) } };
}

describe.runIf(HAS_PROMTOOL).concurrent('a shop that is switched off', { timeout: 600_000 }, () => {
  test.runIf(MISSING === null)('raises an alert at the hub only once it stays so', async () => {
    const scrapes = await watching((cluster) =>
      withHub(cluster, async ({ run, until }, open) => {
        await cluster.stop('till');
        const closed = ofWorker(await cluster.scrape());
        await run('revoke', 'shop-17');
        await run('add', 'planned');
        return { open, closed, revoked: await until('barista_hub_site_revoked') };
      }),
    );
    const { open, closed, revoked } = scrapes;
    // Its tills were switched off one after another, so the last report says that a peer is missing.
    const troubled = withSamples(closed, (all) =>
      all.map((it) => (it.name === 'barista_hub_site_problem' ? { ...it, value: 1 } : it)),
    );
    const alertname = 'BaristaHubSiteSilent';

    const replays = [
      replayOf('a long weekend', longWeekend(open, troubled), none),
      replayOf('a week', [closedFor(closed, WEEK)], named({ alertname, site: 'shop-17' })),
      replayOf('a revoked site, and one that never connects', [closedFor(revoked, WEEK)], (end) => [
        silent(end, { site: 'shop-17' }),
        silent(3 * 24 * HOUR),
        ...named({ alertname, site: 'planned' })(end),
      ]),
    ];
    await replay(ALL, replays, STEP_MINUTES);
  });

  test('raises an alert in the fleet only once it stays so, unless it should always be on', async () => {
    const { open, off } = await watching(async (cluster) => {
      await cluster.startPair();
      await cluster.run('backup', 'a.backup', ...cluster.at('a'));
      const open = await untilFleetIsWell(cluster, 2);
      await cluster.stop('b');
      await cluster.put('a', 'price');
      const isMissed = (now: Scrape): boolean =>
        valuesOf(now, 'a', 'barista_fleet_notices', { member: 'b', code: 'absent' }).length > 0 &&
        valuesOf(now, 'a', 'barista_peer_up')[0] === 0 &&
        valuesOf(now, 'a', 'barista_peer_lag_seconds')[0] > 0;
      return { open, off: await cluster.until(isMissed) };
    });
    // The power went in the middle of a sync.
    const notices = ['a unsent', 'a unclaimed', 'b unsent', 'b stalled', 'b hub'].map((notice) => {
      const [member, code] = notice.split(' ');
      return { name: 'barista_fleet_notices', labels: { member, code }, value: 1 };
    });
    const isListed = ({ name, labels }: Sample): boolean =>
      name === 'barista_fleet_notices' && labels['code'] !== 'absent';
    const closed = withSamples(off, (all) => [...all.filter((it) => !isListed(it)), ...notices]);
    const absence = [
      { alertname: 'BaristaMemberAbsent', member: 'b' },
      { alertname: 'BaristaPeerUnreached', peer: 'b' },
    ];
    const lag = { alertname: 'BaristaPeerLags', peer: 'b' };
    const neverHeard = withSamples(closed, (all) => all.filter(({ name }) => name !== 'barista_fleet_heard_seconds'));
    const [always, partTime] = [{ availability: 'always' }, { availability: 'part-time' }];

    const replays = [
      replayOf('a long weekend', longWeekend(ofWorker(open), closed), none),
      replayOf('a long weekend of a scraped shop', longWeekend(open, off), none, partTime),
      replayOf('Prometheus starts on a Saturday', [closedFor(off, 48 * HOUR)], none, partTime),
      replayOf('five days', [closedFor(closed, 5 * 24 * HOUR)], named(...absence, lag)),
      replayOf('never heard of', [closedFor(neverHeard, 5 * 24 * HOUR)], named(...absence)),
      replayOf('a scraped shop', [closedFor(off, HOUR)], named({ alertname: 'BaristaDown', instance: 'b' })),
      replayOf(
        'five days of a scraped shop',
        [{ scrape: open, minutes: HOUR }, closedFor(off, 5 * 24 * HOUR)],
        named({ alertname: 'BaristaDown', instance: 'b' }),
        partTime,
      ),
      replayOf('a night of a server', [closedFor(closed, 7 * HOUR)], named(...absence), always),
      replayOf('a day of a server', [closedFor(closed, 27 * HOUR)], named(lag), always),
    ];
    await replay(ALL, replays, STEP_MINUTES);
  });
});

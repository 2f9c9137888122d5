import { execa } from 'execa';
import { once } from 'lodash';
import { describe, expect, test } from 'vitest';
import { MISSING } from '../../../group/postgres/installed.js';
import { pageOf } from '../../../support/as-printed.js';
import { isLong } from '../../../support/length.js';
import {
  ALL,
  FAULTS,
  type Fault,
  memberWith,
  type Recording,
  untilFleetIsWell,
  untilLed,
  untilPostgresServes,
} from './faults.js';
import {
  type Check,
  firing,
  HAS_PROMTOOL,
  LAYOUTS,
  type Layout,
  type Phase,
  type Replay,
  replay,
  silent,
} from './promtool.js';
import { pendingMinutes, RULE_FILES, RULES, ruleOf } from './rules.js';
import { type Scrape, valuesOf, watching } from './watched.js';

/* The shipped rules, on scrapes of real servers. Prometheus also watches a healthy cluster with the same names. */

/** The minutes that a fault lasts beyond the pending time of its alerts. Some read a range of 5 minutes. */
const MARGIN_MINUTES = 10;

const otherCluster = once(() =>
  watching(async (cluster) => {
    await cluster.startGroup(MISSING === null ? ['--postgres'] : []);
    for (const id of ['b', 'c']) await cluster.run('link', `a=${cluster.address('a')}`, ...cluster.at(id));
    await cluster.put('a', 'k');
    await (MISSING === null ? untilPostgresServes(cluster) : untilLed(cluster));
    await cluster.run('backup', 'c.backup', ...cluster.at('c'));
    await cluster.until((now) => labelValues(now, 'cluster_id').length === 1);
    await untilFleetIsWell(cluster, 3);
    return untilLed(cluster);
  }),
);

function labelValues({ replicas }: Scrape, label: string): string[] {
  return [
    ...new Set(
      Object.values(replicas).flatMap((samples) => (samples ?? []).flatMap(({ labels }) => labels[label] ?? [])),
    ),
  ];
}

/** Checks that no alert ever names the other cluster. */
function spares(other: Scrape, layout: Layout, minute: number): Check[] {
  const targets = Object.keys(other.replicas).map((id) => layout('other', id));
  const ids = ['cluster_id', 'group_id'].map((label) => ({ [label]: labelValues(other, label)[0] }));
  return [...targets, ...ids].map((labels) => silent(minute, labels));
}

/** Checks that an alert fires, says where, and has the labels that its texts use. */
function fires(
  alertname: string,
  where: string,
  { faulty }: Pick<Recording, 'faulty'>,
  layout: Layout,
  minute: number,
): Check {
  const { annotations, expr } = ruleOf(alertname);
  const id = expr.includes('cluster_id') ? 'cluster_id' : 'group_id';
  const { instance: _, pod: __, ...shared } = layout('own', 'a');
  const labels = where === ALL ? { ...shared, [id]: labelValues(faulty, id)[0] } : layout('own', where);
  const used = [
    ...Object.values(annotations)
      .join()
      .matchAll(/\$labels\.(\w+)/g),
  ].map(([, label]) => `,${label}!=""`);
  return { minute, expr: firing({ alertname, ...labels }).replace(/\}$/, `${used.join('')}}`), holds: true };
}

function replaysOf(fault: Fault, recording: Recording, other: Scrape, stepMinutes: number): Replay[] {
  const alerts = Object.entries(fault.alerts).map(([alert, where]) => [alert, where === 'it' ? recording.it : where]);
  const inSteps = (minutes: number): number => Math.ceil(minutes / stepMinutes) * stepMinutes;
  const dueOf = (alert: string): number =>
    inSteps(Math.max(pendingMinutes(alert), fault.toleratedMinutes ?? 0) + MARGIN_MINUTES);
  const minutes = Math.max(...alerts.map(([alert]) => dueOf(alert)));
  const healthy: Phase = {
    scrape: recording.healthy,
    minutes: fault.healthyMinutes ?? Math.min(minutes, 420),
    ages: true,
  };
  const faulty: Phase = {
    scrape: recording.faulty,
    minutes: minutes + 1,
    repeats: fault.repeats,
    ages: true,
    stalls: fault.stalls,
  };
  const replayOf = (name: string, layout: Layout, before: readonly Phase[]): Replay => {
    const from = before.length === 0 ? 0 : healthy.minutes;
    const checks = alerts.flatMap(([alertname, where]) => [
      ...(from === 0 ? [] : [silent(from - 1, { alertname })]),
      fires(alertname, where, recording, layout, from + dueOf(alertname)),
    ]);
    const clusters = { own: [...before, faulty], other: [{ scrape: other, minutes: from + faulty.minutes }] };
    return { name, layout, clusters, checks: [...checks, ...spares(other, layout, from + minutes)] };
  };
  const layouts = Object.entries(LAYOUTS);
  return [
    ...layouts.map(([name, layout]) => replayOf(name, layout, [healthy])),
    replayOf('the fault precedes the first scrape', layouts[0][1], []),
  ];
}

/** Replays the phases of a cluster in each layout, beside the other cluster. */
async function replayBeside(
  alerts: readonly string[],
  own: readonly Phase[],
  checks: (layout: Layout) => readonly Check[],
  stepMinutes = 1,
): Promise<void> {
  const other = await otherCluster();
  const minutes = own.reduce((sum, phase) => sum + phase.minutes, 0);
  const clusters = { own, other: [{ scrape: other, minutes }] };
  const replays = Object.entries(LAYOUTS).map(([name, layout]) => {
    return { name, layout, clusters, checks: [...checks(layout), ...spares(other, layout, minutes - 1)] };
  });
  await replay(alerts, replays, stepMinutes);
}

describe.runIf(HAS_PROMTOOL).concurrent('the alerts', () => {
  test('are silent for a healthy cluster, with a backup of one replica', async () => {
    const all = RULES.map(({ alert }) => alert);
    const [[name, layout]] = Object.entries(LAYOUTS);
    const clusters = { other: [{ scrape: await otherCluster(), minutes: 391 }] };
    await replay(all, [{ name, layout, clusters, checks: [silent(390)] }], 30);
  });

  test('are in valid files', async () => {
    const { stdout } = await execa('promtool', ['check', 'rules', ...RULE_FILES]);
    expect(stdout.match(/SUCCESS/g)).toHaveLength(RULE_FILES.length);
  });

  for (const fault of FAULTS.filter((one) => isLong || !one.isLong)) {
    test.runIf(!fault.needsPostgres || MISSING === null)(`fire when ${fault.name}`, async () => {
      const recording = await watching((cluster) => fault.record(cluster));
      const longest = Math.max(
        fault.healthyMinutes ?? 0,
        fault.toleratedMinutes ?? 0,
        ...Object.keys(fault.alerts).map(pendingMinutes),
      );
      const stepMinutes = longest >= 60 ? 30 : 1;
      await replay(
        Object.keys(fault.alerts),
        replaysOf(fault, recording, await otherCluster(), stepMinutes),
        stepMinutes,
      );
    });
  }

  test('fire for a cluster that was never backed up, and remember the backup of a replica that is down', async () => {
    const [never, backedUp, down] = await watching(async (cluster) => {
      await cluster.startPair();
      const never = await cluster.scrape();
      await cluster.run('backup', 'b.backup', ...cluster.at('b'));
      const backedUp = await cluster.scrape();
      await cluster.stop('b');
      return [never, backedUp, await cluster.scrape()];
    });
    const alertname = 'BaristaBackupOld';
    const phases = [
      { scrape: never, minutes: 90 },
      { scrape: backedUp, minutes: 30, ages: true },
      { scrape: down, minutes: 38 * 60 },
    ];
    const checks = (layout: Layout): Check[] => [
      fires(alertname, ALL, { faulty: never }, layout, 60),
      { minute: 37 * 60, expr: `max_over_time(${firing({ alertname })}[35h])`, holds: false },
      fires(alertname, ALL, { faulty: down }, layout, 39 * 60),
    ];
    await replayBeside([alertname], phases, checks, 30);
  });

  test('name a till that is always on and not scraped, for any notice, and although a scrape misses the fleet now and then', async () => {
    const [ending, off] = await watching(async (cluster) => {
      await cluster.run('certs', 'init', 'certs', '--replicas', 'depot');
      await cluster.run('certs', 'add', 'certs', 'replica', 'till', '--days', '5');
      await cluster.start('depot', ['--tls-cert', 'certs']);
      await cluster.start('till', ['--tls-cert', 'certs', '--advertise', '127.0.0.1:1', ...cluster.peer('depot')]);
      const untilNotice = async (code: string): Promise<Scrape> => {
        const has = (now: Scrape) =>
          valuesOf(now, 'depot', 'barista_fleet_notices', { member: 'till', code }).length > 0;
        const scrape = await cluster.until(has);
        return { ...scrape, replicas: { depot: scrape.replicas['depot'] } };
      };
      const ending = await untilNotice('certificate');
      await cluster.stop('till');
      return [ending, await untilNotice('absent')];
    });
    const withSamples = (depot): Scrape => ({ ...off, replicas: { depot } });
    const patchy = (scrape: Scrape, hours: number): Phase[] =>
      Array.from({ length: 6 * hours }, () => [
        { scrape, minutes: 9 },
        { scrape: withSamples([]), minutes: 1 },
      ]).flat();
    const [, table] = pageOf('operate/monitoring.md').split(/^##+ (?:Notice codes|Status)$/m);
    const codes = [...table.matchAll(/^\| (`.*?) \|/gm)].flatMap(([, cell]) => cell.match(/[\w-]+/g));
    expect(codes).toContain('absent');
    const everyCode = codes.map((code) => ({
      name: 'barista_fleet_notices',
      labels: { member: 'till', code },
      value: 1,
    }));

    const [[name, plain]] = Object.entries(LAYOUTS);
    const layout: Layout = (cluster, id) => ({ ...plain(cluster, id), availability: 'always' });
    const replayOf = (own: readonly Phase[], minute: number, expected: readonly string[]): Replay => {
      const checks = expected.map((code) => ({ minute, expr: firing({ member: 'till', code }), holds: true }));
      return { name, layout, clusters: { own }, checks };
    };
    await replay(
      ['BaristaMemberNotice', 'BaristaMemberAbsent'],
      [
        replayOf(patchy(ending, 1), 30, ['certificate']),
        replayOf(patchy(off, 7), 390, ['certificate', 'absent']),
        replayOf([{ scrape: withSamples(everyCode), minutes: 391 }], 390, codes),
      ],
    );
  });

  test('take one backup for a group without links, and a leader for a group with a member that is cut off', async () => {
    const scrape = await watching(async (cluster) => {
      await cluster.startGroup();
      const led = await untilLed(cluster);
      await cluster.run('backup', 'b.backup', ...cluster.at('b'));
      const { replicas } = await untilLed(cluster);
      const follower = ['a', 'c'].find((id) => id !== memberWith(led, 'barista_group_leads'));
      for (const id of ['a', 'b', 'c']) if (id !== follower) await cluster.stop(id);
      const cutOff = await cluster.until((now) => valuesOf(now, follower, 'barista_group_has_leader')[0] === 0);
      return { ...cutOff, replicas: { ...replicas, [follower]: cutOff.replicas[follower] } };
    });
    await replayBeside(['BaristaBackupOld', 'BaristaGroupStands'], [{ scrape, minutes: 91 }], () => [silent(90)], 30);
  });
});

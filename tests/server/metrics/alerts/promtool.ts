import { spawnSync } from 'node:child_process';
import { mkdtempSync, rmSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { execa } from 'execa';
import { hasTool } from '../../../support/tools.js';
import { type Rule, ruleOf } from './rules.js';
import type { Sample, Scrape } from './watched.js';

/* Replays real scrapes to `promtool test rules`, one a minute. */

export const HAS_PROMTOOL = hasTool(
  spawnSync('promtool', ['--version']).status === 0,
  'promtool: apt install prometheus',
);

/** A scrape that Prometheus receives for some minutes. */
export interface Phase {
  readonly scrape: Scrape;
  readonly minutes: number;
  /** True if the calls since the previous phase are repeated in each minute. */
  readonly repeats?: boolean;
  /** True if no further backup is made. Otherwise its age stays as scraped. */
  readonly ages?: boolean;
  /** The metrics of last contacts that stand still. The other recent ones advance with the clock. */
  readonly stalls?: readonly string[];
  /** The metrics that grow by a minute each minute. */
  readonly grows?: readonly string[];
}

type Labels = Sample['labels'];

/** The labels that Prometheus gives a replica of one of its clusters, which the tests call `own` and `other`. */
export type Layout = (cluster: string, id: string) => Labels;

export const LAYOUTS: Readonly<Record<string, Layout>> = {
  'one job, and only the addresses differ': (cluster, id) => ({ job: 'barista', instance: `${cluster}-${id}:7076` }),
  'the same instances at two sites': (cluster, id) => ({ job: 'barista', instance: id, site: cluster }),
  'a job for each cluster, and labels for each pod': (cluster, id) => ({
    job: `barista-${cluster}`,
    instance: `${cluster}-${id}:7076`,
    pod: `barista-${id}`,
    cluster: 'kubernetes',
  }),
};

/** An expression that must have a result at that minute, or none. An alert has a sample only at a step. */
export interface Check {
  readonly minute: number;
  readonly expr: string;
  readonly holds: boolean;
}

export interface Replay {
  readonly name: string;
  readonly layout: Layout;
  readonly clusters: Readonly<Record<string, readonly Phase[]>>;
  readonly checks: readonly Check[];
}

/** promtool's clock starts at 0, so these are moved to it. */
const UNIX_TIMES = [
  'process_start_time_seconds',
  'barista_certificates_end_seconds',
  'barista_hub_site_registered_seconds',
];

/** The Unix times of last contacts; 0 for never. */
export const CONTACTS = [
  'barista_fleet_heard_seconds',
  'barista_hub_site_contact_seconds',
  'barista_hub_site_caught_up_seconds',
];

export function selector(name: string, labels: Labels): string {
  const pairs = Object.entries(labels).map(([key, value]) => `${key}=${JSON.stringify(value)}`);
  return `${name}{${pairs.join()}}`;
}

export function firing(labels: Labels = {}): string {
  return selector('ALERTS', { alertstate: 'firing', ...labels });
}

/** Checks that no such alert has fired up to a minute. */
export function silent(minute: number, labels: Labels = {}): Check {
  return { minute, expr: `max_over_time(${firing(labels)}[${minute + 1}m])`, holds: false };
}

/** The samples that Prometheus stores, by series. A metric's label yields to the target's, as without `honor_labels`. */
function stored(
  { replicas }: Scrape,
  targetOf: (id: string) => Labels,
  queried: ReadonlySet<string>,
): Map<string, Sample> {
  const series = Object.entries(replicas).flatMap(([id, samples]) => {
    const target = targetOf(id);
    const up = { name: 'up', labels: {}, value: Number(samples !== null) };
    return [up, ...(samples ?? [])]
      .filter(({ name }) => queried.has(name))
      .map((sample) => {
        const own = Object.entries(sample.labels).map(([key, is]) => [key in target ? `exported_${key}` : key, is]);
        return [selector(sample.name, { ...Object.fromEntries(own), ...target }), sample] as const;
      });
  });
  return new Map(series);
}

function seriesOf(
  phases: readonly Phase[],
  targetOf: (id: string) => Labels,
  rules: readonly Rule[],
): { series: string; values: string }[] {
  const queried = new Set(rules.flatMap(({ expr }) => expr.match(/\w+/g)));
  const all = phases.map(({ scrape }) => stored(scrape, targetOf, queried));
  return [...new Set(all.flatMap((samples) => [...samples.keys()]))].map((series) => {
    const moved = new Map<number, number>();
    let minute = 0;
    const values = phases.map(({ scrape, minutes, repeats, ages, stalls, grows }, at) => {
      const [sample, before, from] = [all[at].get(series), all[at - 1]?.get(series), minute];
      minute += minutes;
      if (sample === undefined) return `stale${' _'.repeat(minutes - 1)}`;
      const { name, value } = sample;
      if (value === Number.POSITIVE_INFINITY) return Array(minutes).fill('+Inf').join(' ');
      if (CONTACTS.includes(name) && value !== 0) {
        return `${from * 60 + 1}+${stalls?.includes(name) ? 0 : 60}x${minutes - 1}`;
      }
      if (UNIX_TIMES.includes(name) && !moved.has(value))
        moved.set(value, Math.round(value - scrape.unixSeconds) + from * 60);
      let step = 0;
      if (repeats && /_(?:total|bucket)$/.test(name)) step = value - (before?.value ?? 0);
      if ((ages && name === 'barista_backup_age_seconds') || grows?.includes(name)) step = 60;
      return `${moved.get(value) ?? value}+${step}x${minutes - 1}`;
    });
    return { series, values: values.join(' ') };
  });
}

/**
 * Rejects with promtool's report if a check fails, or if a rule cannot be evaluated. It loads only the rules of `alerts`,
 * because promtool evaluates each rule at each step.
 */
export async function replay(alerts: readonly string[], replays: readonly Replay[], stepMinutes = 1): Promise<void> {
  const rules = alerts.map(ruleOf);
  const tests = replays.map(({ name, layout, clusters, checks }) => ({
    name,
    interval: '1m',
    input_series: Object.entries(clusters).flatMap(([cluster, phases]) =>
      seriesOf(phases, (id) => layout(cluster, id), rules),
    ),
    promql_expr_test: checks.map(({ minute, expr, holds }) => ({
      eval_time: `${minute}m`,
      expr: holds ? `group(${expr})` : expr,
      exp_samples: holds ? [{ labels: '{}', value: 1 }] : [],
    })),
  }));
  const folder = mkdtempSync(join(tmpdir(), 'barista-promtool-'));
  try {
    const file = join(folder, 'test.yml');
    writeFileSync(join(folder, 'rules.yml'), JSON.stringify({ groups: [{ name: 'barista', rules }] }));
    writeFileSync(file, JSON.stringify({ rule_files: ['rules.yml'], evaluation_interval: `${stepMinutes}m`, tests }));
    await execa('promtool', ['test', 'rules', file]);
  } finally {
    rmSync(folder, { recursive: true, force: true });
  }
}

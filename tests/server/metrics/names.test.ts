import { readFileSync } from 'node:fs';
import { expect, test } from 'vitest';
import { parse } from 'yaml';
import { WORKER_METRICS } from '../../../src/hub/worker/metrics.js';
import { PROCESS_METRICS } from '../../../src/server/metrics/exporter.js';
import { METRICS } from '../../../src/server/metrics/metric-list.js';

/* The exported metrics are those that are documented, and that the dashboard and the alerts ask for. */

const textOf = (path: string): string => readFileSync(new URL(`../../../${path}`, import.meta.url), 'utf8');

const histograms = METRICS.filter(({ type }) => type === 'histogram').map(({ name }) => name);
const exported = [...METRICS.map(({ name }) => name), ...WORKER_METRICS.map(([name]) => name), ...PROCESS_METRICS];
const queried = new Set([
  ...exported.filter((name) => !histograms.includes(name)),
  ...histograms.flatMap((name) => [`${name}_bucket`, `${name}_sum`, `${name}_count`]),
]);

const namesIn = (text: string): readonly string[] => text.match(/\b(barista|process|nodejs)_\w+/g) ?? [];

const alerts = parse(textOf('deploy/prometheus-alerts.yml')).groups.flatMap(({ rules }) => rules);
const panels = JSON.parse(textOf('deploy/grafana-dashboard.json')).panels.filter(({ type }) => type !== 'row');

test('docs/reference/metrics.md has every metric, and no other', () => {
  const documented = namesIn(textOf('docs/reference/metrics.md'));
  expect(new Set(documented)).toEqual(new Set(exported));
});

test.each(alerts)('the alert $alert uses existing metrics, and says what to do', (rule) => {
  expect(namesIn(rule.expr).filter((name) => !queried.has(name))).toEqual([]);
  expect(rule.expr).toMatch(/barista/);
  expect(rule.annotations).toEqual({ summary: expect.any(String), action: expect.stringMatching(/^\w.{20,}\.$/) });
  const named = namesIn(rule.annotations.action);
  expect(named.filter((name) => !exported.includes(name))).toEqual([]);
});

test.each(panels)('the panel "$title" uses existing metrics', ({ targets, description }) => {
  expect(targets.length).toBeGreaterThan(0);
  for (const { expr } of targets) {
    expect(namesIn(expr).length).toBeGreaterThan(0);
    expect(namesIn(expr).filter((name) => !queried.has(name))).toEqual([]);
  }
  expect(description).toMatch(/\.$/);
});

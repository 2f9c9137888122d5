import hooks from 'node:perf_hooks';
import { expect, test, vi } from 'vitest';
import { Exporter } from '../../../src/server/metrics/exporter.js';

test('the lag of the event loop excludes the interval between two samples', async () => {
  vi.spyOn(hooks, 'monitorEventLoopDelay').mockImplementation(({ resolution }) => {
    const histogram = hooks.createHistogram();
    for (let i = 0; i < 999; i++) histogram.record(resolution * 1e6);
    histogram.record((resolution + 200) * 1e6);
    return Object.assign(histogram, { enable: () => true });
  });
  const text = await new Exporter().text(null);
  const reading = (name) => Number(new RegExp(`^nodejs_eventloop_lag_${name}_seconds (.*)`, 'm').exec(text)[1]);
  expect(reading('p99')).toBeCloseTo(0, 3);
  expect(reading('max')).toBeCloseTo(0.2, 2);
});

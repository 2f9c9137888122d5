import type { VNode } from 'preact';
import { useEffect, useMemo, useRef } from 'preact/hooks';
import uPlot from 'uplot';
import { formatCount } from '../../base/printable.js';
import type { ClusterView } from '../calls.js';
import { useWidth } from './controls.jsx';
import { duration } from './format.js';
import { lagOf } from './health.js';

/** Beyond this many samples, pairs in the older half are merged into their maximum. */
const SAMPLES_MAX = 1_200;
const HEIGHT = 110;
/** The steps of a scale. Its labels have no fractions. */
const STEPS = Array.from({ length: 12 }, (_, power) => [1, 2, 5].map((step) => step * 10 ** power)).flat();

export interface Sample {
  readonly time: number;
  readonly writes: number;
  readonly lag: number;
  readonly log: number;
}

/** Collects a sample from each view since the page was opened. */
export function useSamples(cluster: ClusterView | undefined): readonly Sample[] {
  const kept = useRef({
    samples: [] as readonly Sample[],
    counters: new Map<string, readonly [number, number]>(),
  }).current;
  return useMemo(() => {
    if (cluster === undefined) return kept.samples;
    const [time, up] = [Date.now(), cluster.replicas.filter(({ state }) => state === 'up')];
    let writes = 0;
    for (const { id, facts } of up) {
      if (facts?.accepted == null) continue;
      const [before, at] = kept.counters.get(id) ?? [facts.accepted, 0];
      // A restart resets the counter.
      writes += (1_000 * Math.max(0, facts.accepted - before)) / Math.max(time - at, 1_000);
      kept.counters.set(id, [facts.accepted, time]);
    }
    const log = Math.max(0, ...up.map(({ facts }) => facts?.logWrites ?? 0));
    kept.samples = [...thinned(kept.samples), { time, writes, lag: lagOf(up), log }];
    return kept.samples;
  }, [cluster]);
}

function thinned(samples: readonly Sample[]): readonly Sample[] {
  if (samples.length < SAMPLES_MAX) return samples;
  return samples.flatMap((one, at) => {
    if (at >= SAMPLES_MAX / 2) return [one];
    const { writes, lag, log } = samples[at + 1] ?? one;
    const merged = {
      time: one.time,
      writes: Math.max(one.writes, writes),
      lag: Math.max(one.lag, lag),
      log: Math.max(one.log, log),
    };
    return at % 2 === 0 ? [merged] : [];
  });
}

export function Plots({ samples }: { readonly samples: readonly Sample[] }): VNode {
  return (
    <div class="plots">
      <Plot name="Writes per second" samples={samples} field="writes" least={4} format={formatCount} />
      <Plot
        name="Largest lag"
        samples={samples}
        field="lag"
        least={4_000}
        format={(ms) => (ms === 0 ? '0' : duration(ms))}
      />
      <Plot name="Writes in the largest log" samples={samples} field="log" least={4} format={formatCount} />
    </div>
  );
}

function Plot(props: {
  readonly name: string;
  readonly samples: readonly Sample[];
  readonly field: keyof Sample;
  /** The smallest top of the scale. */
  readonly least: number;
  readonly format: (value: number) => string;
}): VNode {
  const { name, samples, field, least, format } = props;
  const [frame, width] = useWidth();
  const plot = useRef<uPlot | null>(null);
  const values = samples.map((sample) => sample[field]);
  useEffect(() => {
    if (frame.current === null || width === 0) return;
    // Read at each draw, so that the plot follows a change between light and dark.
    const colour = (variable: string) => (): string => getComputedStyle(document.body).getPropertyValue(variable);
    const axis = { stroke: colour('--muted'), font: '11px system-ui, sans-serif', ticks: { show: false } };
    const clock = (time: number, isShort: boolean): string => new Date(time).toTimeString().slice(0, isShort ? 5 : 8);
    const options: uPlot.Options = {
      width,
      height: HEIGHT,
      ms: 1,
      padding: [8, 22, 0, 0],
      legend: { show: false },
      cursor: { show: false },
      scales: {
        x: { range: (_, from, to) => [from, Math.max(to, from + 20_000)] },
        y: { range: (_, _low, high) => [0, Math.max(high * 1.1, least)] },
      },
      axes: [
        {
          ...axis,
          size: 22,
          space: 90,
          grid: { show: false },
          values: (_, times, _axis, _space, step) => times.map((time) => clock(time, step >= 60_000)),
        },
        {
          ...axis,
          size: 62,
          incrs: STEPS,
          space: 30,
          grid: { stroke: colour('--line'), width: 1 },
          values: (_, ticks) => ticks.map(format),
        },
      ],
      series: [{}, { stroke: colour('--accent'), fill: colour('--accent-soft'), width: 2, points: { show: false } }],
    };
    const made = new uPlot(options, [[], []], frame.current);
    plot.current = made;
    return () => made.destroy();
  }, [width]);
  useEffect(() => plot.current?.setData([samples.map(({ time }) => time), values]), [samples, width]);
  return (
    <figure class="card">
      <figcaption class="row">
        <span class="grow hint">{name}</span> <b>{format(values.at(-1) ?? 0)}</b>
      </figcaption>
      <div
        ref={frame}
        class="plot"
        role="img"
        aria-label={`The highest value since the page was opened is ${format(Math.max(0, ...values))}`}
      />
    </figure>
  );
}

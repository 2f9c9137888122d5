import prom, { type Registry } from 'prom-client';
import { METRICS, type MetricKind, type Readings } from './metric-list.js';

/**
 * The process metrics that are also exported. The first of each group collects the values for all:
 * `process_cpu_user_seconds_total`, for example, for `process_cpu_seconds_total`.
 */
export const PROCESS_METRICS = [
  'process_start_time_seconds',
  'process_cpu_user_seconds_total',
  'process_cpu_seconds_total',
  'process_resident_memory_bytes',
  'process_open_fds',
  'process_max_fds',
  'nodejs_version_info',
  'nodejs_heap_size_total_bytes',
  'nodejs_heap_size_used_bytes',
  'nodejs_external_memory_bytes',
  'nodejs_eventloop_lag_seconds',
  'nodejs_eventloop_lag_p99_seconds',
  'nodejs_eventloop_lag_max_seconds',
  'nodejs_gc_duration_seconds',
] as const;

/** How often the delay of the event loop is measured, in milliseconds. */
const DELAY_EVERY_MS = 50;
const SAMPLED_LAG = /^nodejs_eventloop_lag_(p99|max)_seconds$/;

/** Writes metrics in the format of Prometheus. */
export class Exporter {
  readonly #registry: Registry = new prom.Registry();
  #readings: Readings | null = null;

  constructor() {
    const all = new prom.Registry();
    prom.collectDefaultMetrics({ register: all, eventLoopMonitoringPrecision: DELAY_EVERY_MS });
    for (const kind of METRICS) this.#registry.registerMetric(this.#metricOf(kind));
    for (const name of PROCESS_METRICS) {
      const metric = all.getSingleMetric(name);
      // Not every platform has all of them.
      if (metric !== undefined)
        this.#registry.registerMetric(SAMPLED_LAG.test(name) ? withoutInterval(name, metric) : metric);
    }
  }

  get contentType(): string {
    return this.#registry.contentType;
  }

  text(readings: Readings): Promise<string> {
    this.#readings = readings;
    return this.#registry.metrics();
  }

  /** A metric whose values are computed at scrape time. The registry only uses `name` and `get`. */
  #metricOf({ name, type, help, read }: MetricKind): prom.Metric {
    const get = async () => {
      const samples = this.#readings === null ? [] : [...read(this.#readings)];
      const values = samples.map(([value, labels = {}, suffix = '']) => {
        return { value, labels, metricName: `${name}${suffix}` };
      });
      return { name, help, type, values };
    };
    return { name, get } as unknown as prom.Metric;
  }
}

/** Node.js records the whole time between two samples. Only the part beyond the interval is lag. */
function withoutInterval(name: string, metric: prom.Metric): prom.Metric {
  const get = async () => {
    const { values, ...rest } = await metric.get();
    return {
      ...rest,
      values: values.map((one) => ({ ...one, value: Math.max(0, one.value - DELAY_EVERY_MS / 1_000) })),
    };
  };
  return { name, get } as unknown as prom.Metric;
}

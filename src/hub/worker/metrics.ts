import { createServer, type Server } from 'node:http';
import prom from 'prom-client';
import { messageOf } from '../../base/errors.js';
import type { Log } from '../../base/log.js';
import type { MetricsGate } from '../../net/metrics-gate.js';
import type { Engine } from '../engine.js';
import { SILENCE_MS_MAX } from '../limits.js';
import { readStatus, type SiteStatus } from '../status.js';
import type { Worker } from './worker.js';

const CONNECTIONS_MAX = 64;

type Sample = readonly [value: number, labels?: Readonly<Record<string, string>>];
type Metric = readonly [
  name: string,
  help: string,
  read: (worker: Worker, sites: readonly SiteStatus[]) => readonly Sample[],
];

const bySite =
  (read: (site: SiteStatus) => number | null): Metric[2] =>
  (_worker, sites) =>
    sites.flatMap((site) => {
      const value = read(site);
      return value === null ? [] : [[value, { site: site.site }]];
    });

const seconds = (time: Date | null): number => (time?.getTime() ?? 0) / 1_000;

/** The metrics of a worker. Those of sites come from the engine, so all workers report the same. */
export const WORKER_METRICS: readonly Metric[] = [
  ['barista_hub_engine_up', '1 if the database accepts writes', (worker) => [[Number(worker.engineError === null)]]],
  [
    'barista_certificates_end_seconds',
    "Unix time at which the worker's certificate expires",
    ({ certificateEnd }) => (Number.isFinite(certificateEnd) ? [[certificateEnd / 1_000]] : []),
  ],
  ['barista_hub_connections', 'Connected replicas', (worker) => [[worker.connections]]],
  ['barista_hub_held_bytes', 'Size of the requests that wait for the database', ({ tally }) => [[tally.heldBytes]]],
  ['barista_hub_rows_total', 'Rows in committed pages', ({ tally }) => [[tally.rows]]],
  ['barista_hub_feed_entries_total', 'Feed entries sent to sites', ({ tally }) => [[tally.feedEntries]]],
  [
    'barista_hub_calls_total',
    'Completed calls by name and code',
    ({ tally }) =>
      [...tally.calls].flatMap(([call, codes]) => [...codes].map(([code, count]): Sample => [count, { call, code }])),
  ],
  ['barista_hub_site_contact_seconds', "Unix time of a site's last contact", bySite((site) => seconds(site.contact))],
  [
    'barista_hub_site_caught_up_seconds',
    'Unix time at which a site was last caught up',
    bySite((site) => seconds(site.caughtUp)),
  ],
  [
    'barista_hub_site_backlog',
    'Changes that a site had yet to send at its last contact',
    bySite((site) => site.backlog),
  ],
  [
    'barista_hub_site_registered_seconds',
    "Unix time of the last change of a site's registration",
    bySite((site) => site.registered && seconds(site.registered)),
  ],
  ['barista_hub_site_revoked', '1 if a site is locked out', bySite((site) => Number(site.revoked))],
  ['barista_hub_site_problem', '1 if a site has a problem', bySite((site) => Number(site.problem !== null))],
  ['barista_hub_site_rejected_rows', 'Rows of a site that are set aside', bySite((site) => site.rejected)],
];

/** Returns a server for Prometheus, which does not listen yet. */
export function metricsServer(worker: Worker, engine: Engine, log: Log, admits: MetricsGate): Server {
  // Alerts on a site cannot fire while its metrics are absent.
  const withoutSites = (thrown: unknown): readonly SiteStatus[] => {
    log.warn({}, `the metrics lack the sites: ${messageOf(thrown)}`);
    return [];
  };
  const server = createServer({ requestTimeout: SILENCE_MS_MAX }, async (request, response) => {
    const { url = '' } = request;
    if (!admits(request, response)) return;
    if (url.split('?')[0] !== '/metrics') return void response.writeHead(404).end('not found; available: /metrics\n');
    // The worker's own metrics matter most while the engine is down.
    const sites = worker.engineError === null ? await readStatus(engine).catch(withoutSites) : [];
    const registry = new prom.Registry();
    for (const [name, help, read] of WORKER_METRICS) {
      const values = read(worker, sites).map(([value, labels = {}]) => ({ value, labels }));
      const type = name.endsWith('_total') ? 'counter' : 'gauge';
      registry.registerMetric({ name, get: async () => ({ name, help, type, values }) } as unknown as prom.Metric);
    }
    response.writeHead(200, { 'content-type': registry.contentType }).end(await registry.metrics());
  });
  server.maxConnections = CONNECTIONS_MAX;
  return server;
}

import { formatAddress } from '../../base/address.js';
import { BaristaError } from '../../base/errors.js';
import type { Engine } from '../../hub/engine.js';
import { requireSchema } from '../../hub/open-engine.js';
import { type ServerCertificate, Worker } from '../../hub/worker/worker.js';
import { listenAt } from '../../net/listen.js';
import { isLoopback } from '../../net/local-network.js';
import { openMetricsGate } from '../../net/metrics-gate.js';
import { loadCertificateAndKey } from '../../net/tls/credentials.js';
import { RECORD_RULES } from '../../server/access/revocation-records.js';
import { Hangups } from '../../server/hangups.js';
import { openLog } from '../../server/log.js';
import { notifyServiceManager } from '../../server/service-manager.js';
import { metricsTokenIn } from '../metrics-options.js';
import type { HubFlags } from './hub-command.js';

/** Starts a worker, and announces its address as `barista server` does. It runs until a termination signal. */
export async function serve(engine: Engine, flags: HubFlags): Promise<number> {
  const { host, port, metricsPort, metricsHost, json } = flags;
  const log = openLog('hub', { level: flags.logLevel, inWords: process.stderr.isTTY === true && json !== true });
  process.stdout.on('error', (error) => log.warn({}, `cannot write to standard output: ${error.message}`));
  let worker: Worker | undefined;
  try {
    const certificate = certificateOf(flags);
    const metricsAt = metricsPort === undefined ? null : { host: metricsHost, port: metricsPort };
    const token = await metricsTokenIn(flags.metricsTokenFile);
    const gate = metricsAt && (await openMetricsGate({ ...metricsAt, token, insecure: flags.insecure }));
    // A worker that starts during an outage of the engine must outlast it.
    await requireSchema(engine).catch((thrown) => {
      if (!(thrown instanceof BaristaError && thrown.code === 'ERR_ENGINE')) throw thrown;
    });
    const started = await Worker.start({ engine, host, port, certificate, rules: RECORD_RULES, log });
    worker = started;
    const metrics =
      gate &&
      (await listenAt(
        (await import('../../hub/worker/metrics.js')).metricsServer(started, engine, log, gate),
        metricsAt,
      ));
    new Hangups(log).reload(() => {
      const renewed = certificateOf(flags);
      if (renewed !== null) started.present(renewed);
    });
    // A worker holds nothing, so it can exit at any moment.
    for (const signal of ['SIGINT', 'SIGTERM']) process.once(signal, () => process.exit(0));
    const at = formatAddress(started.address);
    if (certificate === null && host !== 'localhost' && !isLoopback(host)) {
      log.warn({}, `tokens and data reach ${at} unencrypted: pass --tls-cert, or terminate TLS in a proxy`);
    }
    const event = { event: 'listening', ...started.address, pid: process.pid, metricsPort: metrics?.port };
    const inWords = process.stdout.isTTY === true && json !== true;
    process.stdout.write(
      inWords ? `The hub worker listens on ${at}. Stop it with Ctrl-C.\n` : `${JSON.stringify(event)}\n`,
    );
    notifyServiceManager(process.env, log);
    return 0;
  } catch (thrown) {
    worker?.close();
    await engine.close().catch(() => undefined);
    throw thrown;
  }
}

function certificateOf({ tlsCert: cert, tlsKey }: HubFlags): ServerCertificate | null {
  if (cert === undefined) return null;
  const { chain, key } = loadCertificateAndKey(tlsKey === undefined ? { cert } : { cert, key: tlsKey });
  return { cert: chain.join(''), key: key.export({ type: 'pkcs8', format: 'pem' }).toString() };
}

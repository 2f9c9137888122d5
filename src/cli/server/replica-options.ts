import type { ServerOptions } from '../../server/options.js';

/**
 * Parses only the arguments that a master gives a replica (master/worlds/processes/replica-arguments.ts). A master may start many replicas
 * concurrently, so this avoids the full command-line parser, which takes as long to load as a whole replica.
 */
export function optionsOf(words: readonly string[]): ServerOptions {
  const named = new Map<string, string>();
  const procedureFiles: string[] = [];
  const pairs = words.filter((word) => word !== '--lifeline');
  for (let at = 0; at + 1 < pairs.length; at += 2) {
    const [name, value] = [pairs[at], pairs[at + 1]] as [string, string];
    if (name === '--procedures') procedureFiles.push(value);
    else named.set(name, value);
  }
  const ca = named.get('--tls-ca');
  const word = (name: string): string => named.get(name) ?? '';
  return {
    id: word('--id'),
    host: '127.0.0.1',
    port: Number(word('--port')),
    cluster: word('--cluster'),
    incarnation: Number(word('--incarnation')),
    newIncarnation: false,
    peers: [],
    advertised: null,
    tieBreak: word('--tie-break') as ServerOptions['tieBreak'],
    clock: word('--clock') as ServerOptions['clock'],
    retryWindowMs: Number.parseInt(word('--retry-window'), 10),
    history: word('--history') as 'pruned' | 'whole',
    maxDriftMs: named.has('--max-drift') ? millisecondsOf(word('--max-drift')) : undefined,
    antiEntropyMs: millisecondsOf(word('--anti-entropy')),
    ...(named.has('--update-notices') ? { updateNotices: word('--update-notices') === 'on' } : {}),
    ...(named.has('--clock-offset') ? { clockOffsetMs: Number(word('--clock-offset')) } : {}),
    dataDir: named.get('--data-dir') ?? null,
    procedureFiles,
    tls: named.has('--tls-cert') ? { cert: word('--tls-cert'), ...(ca === undefined ? {} : { ca }) } : null,
    ...(named.has('--web') ? { web: { listen: { host: '127.0.0.1', port: Number(word('--web')) } } } : {}),
    metricsAt: null,
    logLevel: 'info',
    lifeline: true,
    json: false,
    runId: word('--run-id'),
  };
}

function millisecondsOf(duration: string): number | null {
  return duration === 'off' ? null : Number.parseInt(duration, 10);
}

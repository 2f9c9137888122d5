import type { TlsOptions } from '../../../src/net/tls/options.js';

/*
 * The master configures a replica through the arguments of `barista server`, so that another program or an earlier
 * version can be substituted.
 */

/** The settings that a master gives a replica. All others have the defaults of `barista server`. */
export interface ReplicaArguments {
  readonly id: string;
  readonly port: number;
  readonly cluster: string;
  readonly incarnation: number;
  readonly tieBreak: 'higher' | 'lower';
  readonly clock: 'logical' | 'hybrid';
  readonly retryWindowMs: number;
  readonly history: 'pruned' | 'whole';
  /** Null: no limit. Undefined: the server's default. */
  readonly maxDriftMs?: number | null | undefined;
  /** Null: only on request. */
  readonly antiEntropyMs: number | null;
  /** Absent: true. */
  readonly updateNotices?: boolean;
  /** The error of its clock; absent: 0. */
  readonly clockOffsetMs?: number;
  /** Null: in memory. */
  readonly dataDir: string | null;
  readonly procedureFiles: readonly string[];
  /** The directory with the replicas' certificates; null for no TLS. */
  readonly tls: TlsOptions | null;
  readonly web?: boolean;
  readonly runId: string;
}

/** Returns the arguments after `server`. */
export function argumentsOf(options: ReplicaArguments): readonly string[] {
  const { dataDir, runId, clockOffsetMs = 0 } = options;
  const named = {
    '--id': options.id,
    '--port': `${options.port}`,
    '--cluster': options.cluster,
    '--incarnation': `${options.incarnation}`,
    '--tie-break': options.tieBreak,
    '--clock': options.clock,
    '--retry-window': `${options.retryWindowMs}ms`,
    '--history': options.history,
    ...(options.maxDriftMs === undefined ? {} : { '--max-drift': durationOf(options.maxDriftMs) }),
    '--anti-entropy': durationOf(options.antiEntropyMs),
    ...(options.updateNotices === false ? { '--update-notices': 'off' } : {}),
    ...(clockOffsetMs === 0 ? {} : { '--clock-offset': `${clockOffsetMs}` }),
    ...(dataDir === null ? {} : { '--data-dir': dataDir }),
    ...(options.web === true ? { '--web': '0' } : {}),
  };
  const procedures = options.procedureFiles.flatMap((path) => ['--procedures', path]);
  // cleanup-ports.sh and the watchdog recognize a replica by `server` and `--lifeline --run-id RUN` in exactly this
  // form.
  return [
    ...Object.entries(named).flat(),
    ...procedures,
    ...tlsArguments(options.tls),
    '--lifeline',
    '--run-id',
    runId,
  ];
}

/** Returns the options that name certificates. */
export function tlsArguments(tls: TlsOptions | null): readonly string[] {
  return Object.entries(tls ?? {}).flatMap(([name, value]) => [`--tls-${name}`, value]);
}

function durationOf(ms: number | null): string {
  return ms === null ? 'off' : `${ms}ms`;
}

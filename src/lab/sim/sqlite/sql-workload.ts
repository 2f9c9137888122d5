import { pickOf, type Random } from '../../../base/random.js';
import type { SqlAction } from '../actions.js';
import type { PlannedAction } from '../plan.js';
import { LISTS } from './sql-client.js';

export interface SqlWorkloadParts {
  readonly random: Random;
  readonly clients: readonly string[];
  readonly durationMs: number;
  /** Milliseconds that a client waits between two transactions, on average. */
  readonly thinkMs: number;
}

const BYTES = [0, 0, 0, 100, 5_000, 60_000];

/** Draws the transactions of clients. */
export function* drawSqlWorkload({ random, clients, durationMs, thinkMs }: SqlWorkloadParts): Iterable<PlannedAction> {
  for (const client of clients) {
    for (let at = 1 + random.below(2 * thinkMs); at < durationMs; at += 1 + random.below(2 * thinkMs)) {
      yield { at, action: drawTransaction(client, random) };
    }
  }
}

function drawTransaction(client: string, random: Random): SqlAction {
  const dice = random.below(100);
  const list = pickOf(LISTS, random);
  if (dice < 35) {
    const how = pickOf(['always', 'always', 'always', 'new', 'alone', 'even'] as const, random);
    return { kind: 'sqlAdd', client, list, how, bytes: pickOf(BYTES, random) };
  }
  if (dice < 55) {
    const how = random.below(5) === 0 ? 'rollback' : 'commit';
    const pauseMs = pickOf([0, 0, 0, 50, 2_000, 12_000], random);
    return { kind: 'sqlMove', client, list, other: pickOf(LISTS, random), how, pauseMs };
  }
  if (dice < 96) return { kind: 'sqlSee', client, mode: pickOf(['current', 'current', 'here', 'leader'], random) };
  if (dice < 98) return { kind: 'sqlTidy', client, how: 'check' };
  return { kind: 'sqlTidy', client, how: pickOf(['vacuum', 'index', 'unindex'], random) };
}

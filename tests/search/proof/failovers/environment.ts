import type { Random } from '../../../../src/base/random.js';
import type { FailoverChecker } from './checker.js';
import type { Database } from './wal.js';

/** Virtual time, the network and fault injection, as the models use them. `FailoverWorld` documents the members. */
export interface Environment<Machine> {
  readonly now: number;
  readonly random: Random;
  readonly checker: FailoverChecker;
  readonly machines: readonly Machine[];
  readonly isDirect: boolean;
  readonly hasWitness: boolean;
  readonly cutReply: 'refused' | 'silent';
  readonly clockRate: number;
  hasStranded: boolean;
  trace(line: string): void;
  after(ms: number, run: () => void): void;
  machine(number: number): Machine;
  latency(): number;
  duration(): number;
  isFaulty(odds: number): boolean;
  areConnected(a: Machine, b: Machine): boolean;
  mayCrash(machine: Machine, step: string): boolean;
  initdb(timeline?: number): Database;
}

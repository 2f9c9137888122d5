import { execa } from 'execa';
import { onTestFinished } from 'vitest';
import { CLI } from '../support/barista.js';
import { replicaHere, runHere } from './here.js';

/* Commands, and replicas for them, which stop with their test. */

export const PATIENCE_MS = 120_000;

/** Commands must not inherit the environment of whoever runs the tests. */
const CLEAN = Object.fromEntries(Object.entries(process.env).filter(([name]) => !name.startsWith('BARISTA_')));

/** Where a new replica listens. */
export async function replica(...options) {
  const { at, end } = await replicaHere(['--id', 's', '--anti-entropy', 'off', ...options]);
  onTestFinished(end);
  return at;
}

/** Starts a command in its own process, where it must exit by itself. */
export function start(words, { input, env = {}, cwd, ...rest } = {}) {
  return execa(process.execPath, [CLI, ...words], {
    reject: false,
    encoding: 'buffer',
    stripFinalNewline: false,
    timeout: PATIENCE_MS,
    ...(input === undefined ? { stdin: 'ignore' } : { input }),
    ...(cwd === undefined ? {} : { cwd }),
    env: { ...CLEAN, ...env },
    extendEnv: false,
    maxBuffer: 2 ** 28,
    ...rest,
  });
}

/** Runs a command to its end. */
export async function run(words, surroundings) {
  const { status, out, error } = await runHere(words, surroundings);
  return { status, out, error };
}

export const done = (out = '') => ({ status: 0, out, error: '' });

/** The lines of JSON that were printed. */
export function jsonIn(text) {
  return text
    .split('\n')
    .filter((line) => line !== '')
    .map((line) => JSON.parse(line));
}

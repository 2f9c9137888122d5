import { expect } from 'vitest';

/** Vitest compares byte arrays element by element, which is slow. Arrays that differ are still left to it. */
const areEqualBytes = (a, b) =>
  (a instanceof Uint8Array && a.constructor === b?.constructor && Buffer.compare(a, b) === 0) || undefined;

// This runs before each test file, and files may share a process.
const IS_ADDED = Symbol.for('barista.equal-bytes');
if (!(IS_ADDED in globalThis)) expect.addEqualityTesters([areEqualBytes]);
globalThis[IS_ADDED] = true;

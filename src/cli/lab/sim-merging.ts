import { writeSync } from 'node:fs';
import { checkedProcedures } from '../../../master/worlds/checked-procedures.js';
import { bytesOf, textOf } from '../../base/byte-codec.js';
import { BaristaError } from '../../base/errors.js';
import { READS_MAX } from '../../base/limits.js';
import { printable } from '../../base/printable.js';
import { encodeValue, utf8 } from '../../client/session/codecs.js';
import { type AnyProcedure, mergeOf, nameOfProcedure } from '../../client/session/procedures.js';
import type { Procedures } from '../../kv/machine/procedures.js';
import type { MergeSamples } from '../../lab/sim/merging.js';

/**
 * The merge procedures of a simulation, and the sample values that its clients write with the procedures loaded from
 * files.
 */
export interface Merging {
  readonly procedures: Procedures;
  /** The values; empty if there are no files. */
  readonly samples: readonly MergeSamples[];
}

/** Each seed loads the procedures again, and would repeat the warnings. */
const warned = new Set<string>();

/** Loads the procedures. Throws ERR_OPTION if a file exports none, or if one has no sample values or always throws. */
export async function mergingOf(files: readonly string[]): Promise<Merging> {
  const { procedures, loaded } = await checkedProcedures(files, (message) => {
    // A worker's `process.stderr` is asynchronous, and loses its text when the thread is stopped.
    if (!warned.has(message)) writeSync(2, `barista: ${printable(message)}\n`);
    warned.add(message);
  });
  const samples = loaded.map(samplesOf);
  for (const [i, procedure] of loaded.entries()) checkReturns(procedure, samples[i] as MergeSamples);
  return { procedures, samples };
}

/** A procedure that always throws never changes a key, so every check of the simulation would pass. */
function checkReturns(procedure: AnyProcedure, { procedure: name, values, reads = 0 }: MergeSamples): void {
  const samples = values.map((value) => bytesOf(value));
  let first: unknown;
  for (const value of samples) {
    for (const current of [...samples, undefined]) {
      const thrown: unknown[] = [];
      mergeOf(procedure, (it) => thrown.push(it))({
        value,
        current,
        expected: value,
        reads: Array(reads).fill(current),
      });
      if (thrown.length === 0) return;
      first ??= thrown[0];
    }
  }
  const advice = 'Fix the procedure, or its "samples".';
  throw new BaristaError('ERR_OPTION', `merge procedure ${name} threw for all its samples: ${String(first)}`, {
    advice,
  });
}

function samplesOf(procedure: AnyProcedure): MergeSamples {
  const name = nameOfProcedure(procedure);
  const values = (procedure.samples ?? []).map((sample) => textOf(encodeValue(procedure.codec ?? utf8, sample)));
  const texts = values.filter((value) => value !== null);
  const { reads = 0 } = procedure;
  if (!Number.isInteger(reads) || reads < 0 || reads > READS_MAX) {
    throw new BaristaError(
      'ERR_OPTION',
      `${name} has "reads": ${reads}; expected the number of other keys that it reads, up to ${READS_MAX}`,
    );
  }
  if (texts.length > 0 && texts.length === values.length) return { procedure: name, values: texts, reads };
  throw new BaristaError(
    'ERR_OPTION',
    `${name} has no "samples": the strings or JSON values that simulated clients write`,
  );
}

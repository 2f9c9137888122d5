import { checkedProcedures } from '../../../master/checked-procedures.js';
import { textOf } from '../../base/byte-codec.js';
import { BaristaError } from '../../base/errors.js';
import { READS_MAX } from '../../base/limits.js';
import { encodeValue, utf8 } from '../../client/session/arguments.js';
import { type AnyProcedure, nameOfProcedure } from '../../client/session/procedures.js';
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

/** Loads the procedures. Throws ERR_OPTION if a file exports none, or if one has no sample values. */
export async function mergingOf(files: readonly string[]): Promise<Merging> {
  const { procedures, loaded } = await checkedProcedures(files);
  return { procedures, samples: loaded.map(samplesOf) };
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

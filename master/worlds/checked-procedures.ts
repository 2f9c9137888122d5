import { SILENT_LOG } from '../../src/base/log.js';
import { loadProcedures } from '../../src/client/session/procedure-files.js';
import { type AnyProcedure, mergeOf, nameOfProcedure, ProgramProcedures } from '../../src/client/session/procedures.js';
import { DeterminismChecker } from '../../src/lab/sim/merging.js';

/**
 * Loads the built-in merge procedures and those of the files, for a simulation that tests whether they are
 * deterministic. `warn` receives the first exception of each.
 */
export async function checkedProcedures(
  files: readonly string[],
  warn: (message: string) => void = () => undefined,
): Promise<{ readonly procedures: DeterminismChecker; readonly loaded: readonly AnyProcedure[] }> {
  const procedures = new DeterminismChecker();
  const registry = new ProgramProcedures(procedures, { ...SILENT_LOG, warn: (_, message) => warn(message) });
  const [loaded, copies] = await Promise.all([loadProcedures(files), loadProcedures(files, 1)]);
  for (const procedure of loaded) registry.register(procedure);
  for (const copy of copies)
    procedures.addCopy(
      nameOfProcedure(copy),
      mergeOf(copy, () => undefined),
    );
  return { procedures, loaded };
}

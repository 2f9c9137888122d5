import { isUtf8 } from 'node:buffer';
import { readFile, stat } from 'node:fs/promises';
import { resolve } from 'node:path';
import { pathToFileURL } from 'node:url';
import { BaristaError, messageOf } from '../../base/errors.js';
import { systemCodeOf } from '../../base/file-error.js';
import { type AnyProcedure, nameOfProcedure } from './procedures.js';

const MODULE_BYTES_MAX = 16 * 1024 * 1024;

const MODULE_ADVICE =
  'Specify a UTF-8 JavaScript module whose default export is a merge procedure or an array of them.';

/**
 * Loads merge procedures from the default exports of modules: one procedure, or an array. Rejects with ERR_OPTION if a
 * file cannot be loaded or exports something else. Each value of `copy` loads separate module instances, which share no
 * state.
 */
export async function loadProcedures(paths: readonly string[], copy = 0): Promise<readonly AnyProcedure[]> {
  const loaded = await Promise.all(paths.map((path) => load(path, copy)));
  return loaded.flat();
}

async function load(path: string, copy: number): Promise<readonly AnyProcedure[]> {
  let module: { readonly default?: unknown };
  try {
    const stats = await stat(path);
    if (!stats.isFile()) throw new TypeError('it is not a regular file');
    if (stats.size > MODULE_BYTES_MAX) throw new RangeError(`it is larger than ${MODULE_BYTES_MAX} bytes`);
    // Node.js reads any module as UTF-8 and silently replaces invalid bytes.
    if (!isUtf8(await readFile(path))) throw new TypeError('it is not valid UTF-8');
    const { href } = pathToFileURL(resolve(path));
    module = await import(copy === 0 ? href : `${href}?copy=${copy}`);
  } catch (thrown) {
    const code = systemCodeOf(thrown);
    const message = `cannot load the merge procedures of ${path}: ${code === 'ENOENT' ? 'the file does not exist' : messageOf(thrown)}`;
    throw new BaristaError('ERR_OPTION', message, { cause: thrown, advice: MODULE_ADVICE });
  }
  const exported = Array.isArray(module.default) ? module.default : [module.default];
  for (const procedure of exported) {
    try {
      nameOfProcedure(procedure);
    } catch (thrown) {
      const message = `the default export of ${path}: ${messageOf(thrown)}`;
      throw new BaristaError('ERR_OPTION', message, { cause: thrown, advice: MODULE_ADVICE });
    }
  }
  return exported;
}

import { BaristaError } from '../../src/base/errors.js';
import type { ScriptLine } from '../../src/formats/script-source.js';
import { checkCount } from '../../src/lab/sim/script-limits.js';
import { idsOf } from './argument-syntax.js';
import { lexLine } from './script.js';

const JOINING = /^\s*(?:join(?:Servers?|Client|Device)|restartServer|killServer)\s/;

/** Counts the replicas and clients of a script without running it, so that one with too many starts none. */
export class ScriptSize {
  readonly #replicas = new Set<string>();
  readonly #clients = new Set<string>();

  /** Returns the error if this line exceeds a limit, else null. */
  take(line: ScriptLine): BaristaError | null {
    if (line.kind !== 'text' || !JOINING.test(line.text)) return null;
    try {
      const [name, ...words] = lexLine(line.text, () => -1);
      const [id = ''] = words;
      if (name === 'killServer') this.#replicas.delete(id);
      else if (name === 'joinClient' || name === 'joinDevice') this.#clients.add(id);
      else for (const joined of name === 'joinServers' ? idsOf(words) : [id]) this.#replicas.add(joined);
    } catch (thrown) {
      // Running the script reports an invalid line.
      if (!(thrown instanceof BaristaError)) throw thrown;
    }
    return checkCount('replicas', this.#replicas.size) ?? checkCount('clients', this.#clients.size);
  }
}

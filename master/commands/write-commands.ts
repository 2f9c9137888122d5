import { BaristaError } from '../../src/base/errors.js';
import { unwrap } from '../../src/base/outcome.js';
import { quoted } from '../../src/base/printable.js';
import type { WriteResult } from '../cluster/results.js';
import { formatGet } from '../output/format.js';
import {
  checkFrom,
  OPERATION_FORMS,
  type OperationForm,
  partFrom,
  restAt,
  wordsOf,
} from '../parsing/operation-syntax.js';
import { CLIENT, type Command, type CommandResult, define, type Output, type Parameter } from './command.js';

const OPERATION: Parameter = { name: 'OPERATION', ids: 'none' };

/** The script commands with which clients write. */
export const WRITE_COMMANDS: readonly Command[] = [
  ...OPERATION_FORMS.map(standaloneCommand),
  define({
    name: 'batch',
    parameters: [CLIENT, OPERATION],
    repeats: true,
    help: 'writes several keys atomically; each OPERATION is one of the above, in quotes and without the client, or "check KEY VALUE" or "checkAbsent KEY"',
    prints: 'KEY:ERR_DEP for each key, if no replica meets the session guarantees; KEY:ERR_NODE if a check fails',
    async run(cluster, [client, ...operations], output) {
      const bare = operations.find((operation) => /^[^\s#]+$/.test(operation.trim()));
      if (bare !== undefined) {
        const advice = 'Put quotes around each operation: batch CLIENT "put KEY VALUE" "delete KEY"';
        throw new BaristaError('ERR_SYNTAX', `invalid operation ${quoted(bare)}`, { advice });
      }
      const checks = operations.flatMap((text) => checkFrom(text) ?? []);
      const parts = operations.filter((text) => checkFrom(text) === null).flatMap((text) => partFrom(text) ?? []);
      const keys = parts.map(({ key }) => key);

      try {
        return finishWrite(keys, await cluster.batch(client, parts, checks), output);
      } catch (thrown) {
        if (!(thrown instanceof BaristaError && thrown.code === 'ERR_NODE')) throw thrown;
        return refuse(keys, 'ERR_NODE', output);
      }
    },
  }),
];

/** A refused write is a result, as a refused read is. */
function finishWrite(keys: readonly string[], result: WriteResult, output: Output): CommandResult {
  if (result === undefined) return 'ran';
  if (result !== 'ERR_DEP') return { remarks: result };
  return refuse(keys, result, output);
}

function refuse(keys: readonly string[], kind: 'ERR_DEP' | 'ERR_NODE', output: Output): CommandResult {
  for (const key of keys) output.print(formatGet(key, { kind }));
  return 'refused';
}

function standaloneCommand(form: OperationForm): Command {
  const [name = '', ...words] = wordsOf(form);
  const rest = restAt(form);
  return define({
    name,
    parameters: [CLIENT, ...words.map((word): Parameter => ({ name: word, ids: 'none' }))],
    // The client shifts the index by one.
    restAt: () => (rest < 0 ? rest : rest + 1),
    help: form.help,
    ...(name === 'put' && {
      prints: 'KEY:ERR_DEP if no replica meets the session guarantees; so does each write below',
    }),
    async run(cluster, [client, key = '', ...carried], output) {
      return finishWrite([key], await cluster.write(client, key, form.of(...carried)), output);
    },
    begin(cluster, [client, key = '', ...carried], ended) {
      return cluster.pipelineWrite(client, key, form.of(...carried), (outcome) => {
        ended((output) => finishWrite([key], unwrap(outcome), output));
      });
    },
  });
}

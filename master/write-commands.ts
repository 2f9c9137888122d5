import { BaristaError } from '../src/base/errors.js';
import { unwrap } from '../src/base/outcome.js';
import { quoted } from '../src/base/printable.js';
import { CLIENT, type Command, define, type Parameter } from './command.js';
import { OPERATION_FORMS, type OperationForm, partFrom, restAt, wordsOf } from './operation-syntax.js';

const OPERATION: Parameter = { name: 'OPERATION', ids: 'none' };

/** The script commands with which clients write. */
export const WRITE_COMMANDS: readonly Command[] = [
  ...OPERATION_FORMS.map(standaloneCommand),
  define({
    name: 'batch',
    parameters: [CLIENT, OPERATION],
    repeats: true,
    help: 'writes several keys atomically; each OPERATION is one of the above, in quotes and without the client',
    async run(cluster, [client, ...operations]) {
      const bare = operations.find((operation) => /^[^\s#]+$/.test(operation.trim()));
      if (bare !== undefined) {
        const advice = 'Put quotes around each operation: batch CLIENT "put KEY VALUE" "delete KEY"';
        throw new BaristaError('ERR_SYNTAX', `invalid operation ${quoted(bare)}`, { advice });
      }
      const parts = operations.map(partFrom).filter((part) => part !== null);
      return { remarks: await cluster.batch(client, parts) };
    },
  }),
];

function standaloneCommand(form: OperationForm): Command {
  const [name = '', ...words] = wordsOf(form);
  const rest = restAt(form);
  return define({
    name,
    parameters: [CLIENT, ...words.map((word): Parameter => ({ name: word, ids: 'none' }))],
    // The client shifts the index by one.
    restAt: () => (rest < 0 ? rest : rest + 1),
    help: form.help,
    async run(cluster, [client, key = '', ...carried]) {
      return { remarks: await cluster.write(client, key, form.of(...carried)) };
    },
    begin(cluster, [client, key = '', ...carried], ended) {
      return cluster.pipelineWrite(client, key, form.of(...carried), (outcome) => {
        ended(() => {
          unwrap(outcome);
          return 'ran';
        });
      });
    },
  });
}

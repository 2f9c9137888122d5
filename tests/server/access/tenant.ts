import { promised } from '../../../src/base/outcome.js';
import { decodeAnswer, encodeParameters } from '../../../src/group/machine/sql-values.js';

/** A hand-written client that calls itself "billing", whoever runs it. */
export function billing(connection, database) {
  const call = (name, request) =>
    promised((done) =>
      connection.call(name, { client: 'billing', answered: 0, budgetMs: 30_000, ...request }, 60_000, done),
    );
  const change = (clientTime, space, one) =>
    call('agree', { clientTime, action: { kind: 'change', space, changes: [{ value: Buffer.of(1), ...one }] } });
  const plain = { database, parameters: encodeParameters([]), transaction: 0, at: 'current', after: 0 };
  return {
    call,
    put: async (clientTime, path) =>
      (await change(clientTime, 'keys', { kind: 'put', path, version: null })).result.nodes,
    hold: (clientTime, path) =>
      change(clientTime, 'tree', { kind: 'create', path, isEphemeral: true, isNumbered: false }),
    sql: async (clientTime, text, more = {}) => {
      const { answer } = await call('sql', { kind: 'run', clientTime, text, ...plain, ...more });
      return decodeAnswer(answer, Number).rows;
    },
  };
}

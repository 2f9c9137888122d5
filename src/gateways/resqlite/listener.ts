import type { Address } from '../../base/address.js';
import { messageOf } from '../../base/errors.js';
import type { Log } from '../../base/log.js';
import type { SqlDatabase } from '../../client/sql/sql.js';
import type { CallListener } from '../../net/call-listener.js';
import { Commands } from './commands.js';
import { reflectionOf } from './reflection.js';
import { RAFT } from './schema.js';
import { type Method, serveGrpc } from './server.js';

/** The longest command, in bytes. */
const MESSAGE_BYTES_MAX = 64 * 1024 * 1024;

/** Serves ReSqlite's clients from a database of a group. */
export async function listenToResqlite(at: Address, database: SqlDatabase, log: Log): Promise<CallListener> {
  const reflection = reflectionOf([RAFT]);
  const memory = { bytes: 0 };
  const serve = () => {
    const commands = new Commands(database, memory);
    return {
      methods: new Map<string, Method>([
        ...reflection,
        [`/${RAFT.name}/ClientCommand`, (message, gone) => commands.answer(message, gone)],
      ]),
      close: () => {
        commands
          .close()
          .catch((thrown) => log.debug?.({}, `cannot roll back an open transaction: ${messageOf(thrown)}`));
      },
    };
  };
  return serveGrpc(at, { serve, messageBytesMax: MESSAGE_BYTES_MAX, log });
}

/* Executes one SQL statement: node client.js HOST:PORT[,HOST:PORT...] [STATEMENT] */

const { randomUUID } = require('node:crypto');
const thrift = require('thrift');
const Barista = require('./gen-nodejs/Barista');
const { Connection, ConnectionParams } = require('./gen-nodejs/barista_types');

/** Sends each call to the first server that responds. The seq_id makes retries idempotent. */
class Clerk {
  constructor(addresses) {
    this.addresses = addresses;
    this.seq = 0;
  }

  async call(name, connection, ...rest) {
    connection.seq_id = String(++this.seq);
    let last;
    for (const address of this.addresses) {
      const [, host, port] = /(.+):(\d+)/.exec(address) ?? [];
      if (host === undefined) throw new Error(`${address} is not HOST:PORT`);
      const socket = thrift.createConnection(host, Number(port), { transport: thrift.TBufferedTransport });
      const lost = new Promise((_, reject) => {
        socket.on('error', reject).on('close', () => reject(new Error(`${address} closed the connection`)));
      });
      try {
        return await Promise.race([thrift.createClient(Barista, socket)[name](connection, ...rest), lost]);
      } catch (error) {
        if (error.name === 'DBException') throw error;
        last = error;
      } finally {
        socket.end();
      }
    }
    throw last;
  }
}

async function main(addresses = 'localhost:9000', statement = "select 6.824 as id, 'Distributed Systems' as name") {
  const clerk = new Clerk(addresses.split(','));
  const login = { client_id: randomUUID(), user: 'postgres', password: 'postgres', database: 'postgres' };
  const connection = new Connection(await clerk.call('open_connection', new ConnectionParams(login)));
  try {
    const { field_names, tuples } = await clerk.call('execute_sql', connection, statement, []);
    console.log(field_names.join('\t'));
    for (const { cells } of tuples) console.log(cells.join('\t'));
  } finally {
    await clerk.call('close_connection', connection);
  }
}

main(...process.argv.slice(2)).catch((error) => {
  console.error(`Something went wrong: ${error.message}`);
  process.exitCode = 1;
});

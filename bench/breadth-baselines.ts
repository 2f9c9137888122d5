import { execFile } from 'node:child_process';
import { hash } from 'node:crypto';
import { once } from 'node:events';
import { readFileSync, writeFileSync } from 'node:fs';
import { createServer as createWebServer, type IncomingMessage, request } from 'node:http';
import { type AddressInfo, connect, createServer, type Server } from 'node:net';
import { createInterface } from 'node:readline';
import { DatabaseSync, type StatementSync } from 'node:sqlite';
import { buffer, json } from 'node:stream/consumers';
import { promisify } from 'node:util';
import { type Execute, type Item, SCHEMA, type Store, sqlRecords } from './breadth-records.js';
import { pingPong, startEcho } from './echo.js';
import { freshPath } from './scratch.js';

/* SQLite and plain files, behind the same transport as each interface of Barista. Every write is flushed. */

type Statement = Parameters<Execute>;

/** Executes a statement in the database at a path, and prints its rows. */
const COMMAND = `
const [path, sql, ...parameters] = JSON.parse(process.argv[1])
const db = new (require('node:sqlite').DatabaseSync)(path)
db.exec('pragma synchronous = full')
console.log(JSON.stringify(db.prepare(sql).all(...parameters)))
`;

/** Runs Node.js, and returns its output. */
export async function runNode(...words: string[]): Promise<string> {
  return (await promisify(execFile)(process.execPath, words, { maxBuffer: 2 ** 28 })).stdout;
}

/** Sends an HTTP request, and returns the body of its response. */
export async function fetched(url: string, method: string, body?: string | Uint8Array, headers = {}): Promise<Buffer> {
  const [reply] = (await once(request(url, { method, headers }).end(body), 'response')) as [IncomingMessage];
  if ((reply.statusCode as number) >= 300) throw new Error(`${method} of ${url} has the status ${reply.statusCode}`);
  return buffer(reply);
}

function database(path = freshPath('sqlite')): { execute: Execute; close(): Promise<void> } {
  const db = new DatabaseSync(path);
  db.exec(`pragma journal_mode = wal; pragma synchronous = full; ${SCHEMA}`);
  const prepared = new Map<string, StatementSync>();
  return {
    execute: async (sql, ...parameters) => {
      const statement = prepared.get(sql) ?? db.prepare(sql);
      prepared.set(sql, statement);
      return statement.all(...parameters);
    },
    close: async () => db.close(),
  };
}

/** Files whose content is hashed when it is written and when it is read. A write makes `copies` of them. */
function files(copies = 1): Store['records'] {
  const path = freshPath('file');
  return {
    putFile: async (key, bytes) => {
      for (let copy = 0; copy < copies; copy++) {
        hash('sha256', bytes);
        writeFileSync(`${path}-${copy}-${key}`, bytes, { flush: true });
      }
    },
    getFile: async (key) => {
      const bytes = readFileSync(`${path}-0-${key}`);
      hash('sha256', bytes);
      return bytes.length;
    },
  };
}

async function portOf(server: Server): Promise<number> {
  await once(server.listen(0, '127.0.0.1'), 'listening');
  return (server.address() as AddressInfo).port;
}

/** A database behind a TCP connection, with one line of JSON for each statement and for each result. */
async function remoteDatabase(): Promise<ReturnType<typeof database>> {
  const db = database();
  const server = createServer({ noDelay: true }, (socket) => {
    createInterface(socket).on('line', async (line) => {
      socket.write(`${JSON.stringify(await db.execute(...(JSON.parse(line) as Statement)))}\n`);
    });
  });
  const socket = connect({ port: await portOf(server), host: '127.0.0.1', noDelay: true });
  await once(socket, 'connect');
  const replies = createInterface(socket);
  return {
    execute: async (...statement) => {
      socket.write(`${JSON.stringify(statement)}\n`);
      return JSON.parse((await once(replies, 'line'))[0]) as Item[];
    },
    close: async () => {
      socket.end();
      await once(server.close(), 'close');
      await db.close();
    },
  };
}

export async function inProcess(): Promise<Store> {
  const { execute, close } = database();
  return { records: { ...sqlRecords(execute), ...files() }, close };
}

export async function overTcp(): Promise<Store> {
  const { execute, close } = await remoteDatabase();
  return { records: { ...sqlRecords(execute), ...files() }, close };
}

/** A local database, whose writes are repeated at a server. */
export async function mirrored(): Promise<Store> {
  const [local, remote] = [database(), await remoteDatabase()];
  const write: Execute = (...statement) => local.execute(...statement).then(() => remote.execute(...statement));
  return {
    records: { ...sqlRecords(local.execute, write), ...files(2) },
    close: () => local.close().then(remote.close),
  };
}

export async function overHttp(): Promise<Store> {
  const db = database();
  const server = createWebServer(async (request, response) => {
    response.end(JSON.stringify(await db.execute(...((await json(request)) as Statement))));
  });
  const url = `http://127.0.0.1:${await portOf(server)}`;
  const execute: Execute = async (...statement) =>
    JSON.parse(String(await fetched(url, 'POST', JSON.stringify(statement))));
  return { records: { ...sqlRecords(execute), ...files() }, close: () => once(server.close(), 'close').then(db.close) };
}

/** A new process for each statement. A script is two processes, and a round trip for each line. */
export async function asCommand(): Promise<Store> {
  const path = freshPath('sqlite');
  const { execute, close } = database(path);
  const run: Execute = async (...statement) =>
    JSON.parse(await runNode('-e', COMMAND, JSON.stringify([path, ...statement])));
  const script = async (puts: number): Promise<void> => {
    await runNode('-e', '');
    const echo = await startEcho();
    await pingPong(echo, Buffer.from('put c k1 v1\n'), puts);
    echo.close();
  };
  return { records: { ...sqlRecords(run), script }, fill: sqlRecords(execute).putAll, close };
}

// Runs the parts of story.bundle.js in the Hermes VM, against a real replica and real SQLite files.
import { spawn } from 'node:child_process';
import { once } from 'node:events';
import { mkdtempSync, readFileSync } from 'node:fs';
import { resolve } from 'node:path';
import { createInterface } from 'node:readline';
import { DatabaseSync } from 'node:sqlite';
import { json, openReplica } from 'barista';

const HERMES = 'node_modules/hermes-engine-cli/linux64-bin/hermes';
const PART_MS = 900_000;

const encode = (_, value) => (value instanceof Uint8Array ? { base64: Buffer.from(value).toString('base64') } : value);
const decode = (_, value) => (value?.base64 === undefined ? value : Buffer.from(value.base64, 'base64'));
/** The VM's prompt reads ASCII. */
const literal = (text) =>
  JSON.stringify(text).replace(/[^ -~]/g, (it) => `\\u${it.charCodeAt(0).toString(16).padStart(4, '0')}`);

const replica = await openReplica({ id: 'depot', web: 0 });
const session = replica.session();
const [records, photos] = [session.collection('', json()), session.attachments('photo/')];
const jobOf = (n) => records.part.put(`job/${n}`, { title: `Job ${n}`, isDone: n % 2 === 1 });
for (let n = 0; n < 20_000; n += 100) await session.batch(Array.from({ length: 100 }, (_, i) => jobOf(n + i)));
await photos.put('logo', Uint8Array.of(0xff, 0, 0xc0), { type: 'image/png' });
const directory = resolve(mkdtempSync('phone-'));
let isOnline = true;

/** The operations of one VM. `reply` answers an operation again. */
function operationsOf(reply) {
  const [databases, sockets] = [new Map(), new Map()];
  const database = (path) => databases.get(path) ?? databases.set(path, new DatabaseSync(path)).get(path);
  let isSuspended = false;
  const operations = {
    sleep: (ms) => new Promise((done) => setTimeout(() => isSuspended || done(), ms).unref()),
    exec: (path, source) => database(path).exec(source),
    run: (path, source, parameters) => {
      const rows = database(path)
        .prepare(source)
        .all(...parameters);
      const counts = 'select changes() as changes, last_insert_rowid() as lastInsertRowId';
      return { rows, ...database(path).prepare(counts).get() };
    },
    close: (path) => {
      database(path).close();
      databases.delete(path);
    },
    connect(url) {
      if (!isOnline) return reply(this.id, { type: 'error' });
      const socket = new WebSocket(url);
      socket.binaryType = 'arraybuffer';
      sockets.set(this.id, socket);
      const eventOf = ({ type, data }) => ({ type, data: data instanceof ArrayBuffer ? new Uint8Array(data) : data });
      for (const type of ['open', 'message', 'close', 'error'])
        socket.addEventListener(type, (event) => sockets.has(this.id) && reply(this.id, eventOf(event)));
    },
    send: (id, message) => sockets.get(id)?.send(message),
    disconnect: (id) => {
      const socket = sockets.get(id);
      sockets.delete(id);
      socket?.close();
    },
    fetch: async (url, request) => {
      if (!isOnline) throw new Error('Network request failed');
      const response = await fetch(url, request);
      return { status: response.status, headers: [...response.headers], body: await response.bytes() };
    },
    /** Connections die without notice, as they do on a phone. */
    network: (state) => {
      isOnline = state === 'up';
      if (!isOnline) for (const id of [...sockets.keys()]) operations.disconnect(id);
    },
    suspend: () => {
      isSuspended = true;
      for (const id of [...sockets.keys()]) operations.disconnect(id);
    },
    resume: () => {
      isSuspended = false;
    },
    patch: async (key, patch) => {
      const request = { method: 'PATCH', headers: { 'content-type': 'application/merge-patch+json' } };
      const { status } = await fetch(`${replica.web}/keys/${key}`, { body: JSON.stringify(patch), ...request });
      if (status !== 204) throw new Error(`the patch has the status ${status}`);
    },
    put: async (key, value) => void (await records.put(key, value)),
    get: (key) => records.get(key),
    content: async (key, start, end) => [...(await (await photos.get(key)).bytes({ start, end }))],
  };
  const release = () => {
    operations.suspend();
    for (const path of [...databases.keys()]) operations.close(path);
  };
  return { operations, release };
}

async function play(part) {
  const vm = spawn(HERMES, [], { stdio: ['pipe', 'pipe', 'inherit'], timeout: PART_MS, killSignal: 'SIGKILL' });
  const exited = once(vm, 'exit');
  vm.stdin.on('error', () => undefined);
  const reply = (id, result) => void vm.stdin.write(`turn(${literal(JSON.stringify([id, result], encode))})\n`);
  const { operations, release } = operationsOf(reply);
  const settings = JSON.stringify({ PART: part, SERVER: replica.web, DIRECTORY: directory });
  const program = `Object.assign(globalThis, ${settings}); ${readFileSync('story.bundle.js', 'utf8')}\nturn()`;
  const failure = "print('\\n@@' + JSON.stringify([0, 'fail', [error.stack]]))";
  vm.stdin.write(`try { (0, eval)(${literal(program)}) } catch (error) { ${failure} }\n`);
  try {
    for await (const line of createInterface(vm.stdout)) {
      const text = line.replace(/^(?:>> )*(?:undefined)?/, '');
      if (!text.startsWith('@@')) {
        if (text !== '') console.log(`  ${text}`);
        continue;
      }
      const [id, name, parameters] = JSON.parse(text.slice(2), decode);
      if (name === 'end') return;
      if (name === 'fail') throw new Error(`${part}: ${parameters[0]}`);
      (async () => operations[name].apply({ id }, parameters))().then(
        (value) => reply(id, { value }),
        (error) => reply(id, { error: error.message }),
      );
    }
    throw new Error(`${part}: the VM has stopped, or took more than ${PART_MS} ms`);
  } finally {
    vm.kill('SIGKILL');
    await exited;
    release();
  }
}

try {
  for (const part of ['storage', 'offline', 'conflict', 'attachments']) await play(part);
} finally {
  await replica.close();
}

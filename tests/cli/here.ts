import { Readable, Writable } from 'node:stream';
import { memoize } from 'lodash';
import { vi } from 'vitest';
import { SILENT_LOG } from '../../src/base/log.js';
import { actions } from '../../src/cli/actions.js';
import { runProgram } from '../../src/cli/program.js';
import { loadProcedures } from '../../src/client/session/procedure-files.js';
import { ProgramProcedures } from '../../src/client/session/procedures.js';
import { Procedures } from '../../src/kv/machine/procedures.js';
import { type RunningReplica, startReplica } from '../../src/server/replica.js';

/*
 * Runs commands and replicas in the test process, one command at a time. That is 30 times faster than a process for
 * each.
 */

const elsewhere = (request) => Promise.reject(new Error(`this needs a process of its own: ${JSON.stringify(request)}`));
const ELSEWHERE = {
  ...actions,
  master: elsewhere,
  server: elsewhere,
  cluster: elsewhere,
};

/** Runs a non-server command, with bytes or text as its standard input. Returns its output and its exit status. */
export async function runHere(words, { input = '', env = {}, cwd = '.', isTerminal = false } = {}) {
  const [out, error] = [new Printed(), new Printed()];
  if (isTerminal) Object.assign(out, { isTTY: true, columns: 200 });
  const given = Object.assign(Readable.from(input.length > 0 ? [Buffer.from(input)] : []), { fd: 0 });
  const spies = [
    vi.spyOn(process, 'stdin', 'get').mockReturnValue(given),
    vi.spyOn(process, 'stdout', 'get').mockReturnValue(out),
    vi.spyOn(process, 'stderr', 'get').mockReturnValue(error),
  ];
  const before = { ...process.env };
  const folder = process.cwd();
  // Commands must not inherit the environment of whoever runs the tests.
  for (const name of Object.keys(before)) if (name.startsWith('BARISTA_')) delete process.env[name];
  Object.assign(process.env, env);
  process.chdir(cwd);
  const screen = { out: (text) => void out.write(text), error: (text) => void error.write(text) };
  try {
    const status = await runProgram(words, ELSEWHERE, screen);
    return { status, out: `${out.bytes}`, bytes: new Uint8Array(out.bytes), error: `${error.bytes}` };
  } finally {
    process.chdir(folder);
    for (const name of Object.keys(env)) delete process.env[name];
    Object.assign(process.env, before);
    for (const spy of spies) spy.mockRestore();
  }
}

/** Starts a replica from the arguments of `barista server`. Returns its address, and a way to stop it. */
export async function replicaHere(words) {
  let replica: RunningReplica | undefined;
  let said = '';
  const say = (text) => (said += text);
  const server = async ({ host, port, peers, procedureFiles, ...options }) => {
    const procedures = new Procedures();
    const registry = new ProgramProcedures(procedures, SILENT_LOG);
    for (const procedure of await loadProcedures(procedureFiles)) registry.register(procedure);
    replica = await startReplica({
      ...options,
      listen: { host, port },
      peers: peers.map(({ id, host, port }) => ({ id, address: { host, port } })),
      hasMaster: false,
      procedures,
      log: SILENT_LOG,
      onShutdown: () => undefined,
    });
  };
  await runProgram(
    ['server', ...(words.includes('--data-dir') ? [] : ['--in-memory']), ...words],
    { ...ELSEWHERE, server },
    { out: say, error: say },
  );
  if (replica === undefined) throw new Error(`no replica started: ${said}`);
  const { host, port } = replica.listener.address;
  const end = memoize(() => new Promise((resolve) => replica.close(resolve)));
  return { at: `${host}:${port}`, end };
}

class Printed extends Writable {
  #chunks = [];

  get bytes() {
    return Buffer.concat(this.#chunks);
  }

  _write(chunk, _encoding, done) {
    this.#chunks.push(chunk);
    done();
  }
}

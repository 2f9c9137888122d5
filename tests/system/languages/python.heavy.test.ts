import { once } from 'node:events';
import { cpSync, mkdtempSync, readFileSync, rmSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { createInterface } from 'node:readline';
import { fileURLToPath } from 'node:url';
import { execa, execaSync } from 'execa';
import { afterAll, beforeAll, describe, expect, test } from 'vitest';
import { initFolder } from '../../../src/net/tls/authority.js';
import { CLI } from '../../support/barista.js';
import { isLong, onlyLong } from '../../support/length.js';
import { hasTool } from '../../support/tools.js';

/* The Python client of clients/python, on stock Apache Thrift, against two real replicas that are not linked yet. */

const ROOT = fileURLToPath(new URL('../../..', import.meta.url));
const CLIENT = join(ROOT, 'clients/python');
const PATIENCE_MS = 20_000;

/** Debian's python3-thrift is there for Debian's Python, which need not be the first one on the path. */
const PYTHON = ['python3', '/usr/bin/python3'].find((python) => runs(python, ['-c', 'import thrift']));
const hasThrift =
  hasTool(PYTHON !== undefined, "Apache Thrift's library for Python: apt install python3-thrift") &&
  hasTool(runs('thrift', ['-version']), "Apache Thrift's compiler: apt install thrift-compiler");

function runs(program: string, words: readonly string[]): boolean {
  return execaSync(program, [...words], { reject: false, stdio: 'ignore' }).exitCode === 0;
}

describe.runIf(hasThrift)('the Python client', () => {
  const servers: ReturnType<typeof spawnServer>[] = [];
  let a = '';
  let b = '';
  let whole = '';
  let secure = '';
  let token = '';
  const certificates = mkdtempSync(join(tmpdir(), 'barista-python-tls-'));

  beforeAll(async () => {
    await execa('sh', [join(CLIENT, 'generate.sh')]);
    initFolder(
      certificates,
      'default',
      [
        { kind: 'replica', name: 'secure' },
        { kind: 'user', name: 'alice' },
      ],
      1,
    );
    initFolder(join(certificates, 'other'), 'default', [], 1);
    [a, b, whole, secure] = await Promise.all([
      startServer('a'),
      startServer('b'),
      startServer('whole', 'whole'),
      startServer('secure', 'pruned', ['--tls-cert', certificates]),
    ]);
    const words = ['user', 'add', 'alice', '--read', '--write', '--authority', certificates, '--at', secure];
    token = (await execa(process.execPath, [CLI, ...words])).stdout;
  });

  afterAll(async () => {
    for (const server of servers) server.kill('SIGKILL');
    await Promise.all(servers);
    rmSync(certificates, { recursive: true, force: true });
  });

  function spawnServer(id: string, history: string, more: readonly string[]) {
    const terms = ['--clock', 'logical', '--history', history];
    const words = ['server', '--id', id, '--incarnation', '1', ...terms, '--anti-entropy', 'off'];
    return execa(process.execPath, [CLI, ...words, ...more, '--lifeline'], { reject: false, stdin: 'pipe' });
  }

  async function startServer(id: string, history = 'pruned', more: readonly string[] = []): Promise<string> {
    const server = spawnServer(id, history, more);
    servers.push(server);
    const signal = AbortSignal.timeout(PATIENCE_MS);
    const [line] = (await once(createInterface({ input: server.stdout }), 'line', { signal })) as [string];
    const { host, port } = JSON.parse(line) as { host: string; port: number };
    return `${host}:${port}`;
  }

  async function python(words: readonly string[], env: Readonly<Record<string, string>> = {}): Promise<string> {
    const surroundings = { PYTHONPATH: CLIENT, PYTHONDONTWRITEBYTECODE: '1', ...env };
    const { all, exitCode } = await execa(PYTHON ?? '', ['-W', 'error', ...words], {
      cwd: CLIENT,
      env: surroundings,
      all: true,
      reject: false,
    });
    expect(exitCode, all).toBe(0);
    return all;
  }

  test('passes its own tests', async () => {
    const told = await python(['-m', 'unittest', 'discover', '-s', 'tests'], {
      BARISTA_A: a,
      BARISTA_B: b,
      BARISTA_WHOLE: whole,
      BARISTA_SECURE: secure,
      BARISTA_CERTS: certificates,
      BARISTA_TOKEN: token,
    });
    const [, count] = /^Ran (\d+) tests in .*\n\nOK$/m.exec(told) ?? [];
    expect(Number(count), told).toBeGreaterThanOrEqual(66);
  });

  test("a client with the transport of Thrift's tutorial is told what to change, until it works", async () => {
    const program = `
import sys
from thrift.protocol import TBinaryProtocol, TMultiplexedProtocol
from thrift.transport import TSocket, TTransport
from barista_client._generated.barista import KeyValue, ttypes
host, port = sys.argv[1].split(":")
for transport, is_multiplexed in [(TTransport.TBufferedTransport, 0), (TTransport.TFramedTransport, 0), (TTransport.TFramedTransport, 1)]:
    opened = transport(TSocket.TSocket(host, int(port)))
    protocol = TBinaryProtocol.TBinaryProtocol(opened)
    client = KeyValue.Client(TMultiplexedProtocol.TMultiplexedProtocol(protocol, "KeyValue") if is_multiplexed else protocol)
    opened.open()
    try:
        print(client.get(ttypes.GetRequest(key="tutorial")).absent is not None)
    except Exception as error:
        print(error)
    opened.close()`;
    expect((await python(['-c', program, a])).split('\n')).toEqual([
      expect.stringMatching(/^ERR_PROTOCOL: .*TFramedTransport/),
      expect.stringMatching(/^ERR_UNKNOWN_METHOD: .*TMultiplexedProtocol.*"KeyValue"/),
      'True',
    ]);
  });

  test('does what its README says', async () => {
    const readme = readFileSync(join(CLIENT, 'README.md'), 'utf8');
    const [, program = '', output = ''] = /```python\n(.*?)```\n\nprints\n\n```text\n(.*?)```/s.exec(readme) ?? [];
    const here = program.replaceAll('127.0.0.1:7070', a).replaceAll('127.0.0.1:7071', b);
    expect(`${await python(['-c', here])}\n`).toBe(output);
  });

  const packs = PYTHON !== undefined && runs(PYTHON, ['-c', 'import setuptools, wheel, pip']);
  onlyLong.runIf(isLong && hasTool(packs, 'pip: apt install python3-pip python3-setuptools python3-wheel'))(
    'can be installed',
    async () => {
      const target = mkdtempSync(join(tmpdir(), 'barista-python-'));
      try {
        // A copy, since installing builds in place.
        const source = join(target, 'source');
        cpSync(CLIENT, source, { recursive: true });
        const words = ['--no-deps', '--no-build-isolation', '--no-index', '--quiet', '--target', target];
        await execa(PYTHON ?? '', ['-m', 'pip', 'install', ...words, source]);
        const program =
          'import barista_client; print(barista_client.connect("h:1").client and barista_client.__file__)';
        const { stdout } = await execa(PYTHON ?? '', ['-c', program], { cwd: target, env: { PYTHONPATH: target } });
        expect(stdout).toBe(join(target, 'barista_client/__init__.py'));
      } finally {
        rmSync(target, { recursive: true, force: true });
      }
    },
  );
});

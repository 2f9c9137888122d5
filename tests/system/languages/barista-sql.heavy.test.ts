import { once } from 'node:events';
import { cpSync, mkdtempSync, readFileSync, rmSync, symlinkSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { createInterface } from 'node:readline';
import { fileURLToPath } from 'node:url';
import { execa, execaSync } from 'execa';
import { afterAll, beforeAll, describe, expect, test } from 'vitest';
import { startPostgres } from '../../gateways/barista-sql/postgres.js';
import { startMember } from '../../gateways/barista-sql/servers.js';
import { MISSING } from '../../group/postgres/installed.js';
import { CLI } from '../../support/barista.js';
import { isLong } from '../../support/length.js';
import { hasTool } from '../../support/tools.js';

/*
 * The small programs of clients/barista-sql, built and run by the commands of their README, against a real cluster (a
 * single member in the short run).
 */

const ROOT = fileURLToPath(new URL('../../..', import.meta.url));
const folder = mkdtempSync(join(tmpdir(), 'barista-sql-clients-'));
const PATIENCE_MS = 600_000;

/** What each language needs besides Thrift's compiler, as a command that succeeds if it is there. */
const NEEDS = {
  Python: '/usr/bin/python3 -c "import thrift"',
  JavaScript: 'node --version',
  Java: 'javac -version && test -e /usr/share/java/thrift.jar',
  'C++': 'g++ --version && test -e /usr/include/thrift/Thrift.h',
  Go: 'go version && test -e /usr/share/gocode/src/github.com/apache/thrift',
};

const works = (command) => execaSync('sh', ['-c', `${command} && thrift -version`], { reject: false }).exitCode === 0;

/** The commands of the README that make and run the program of a language. */
const readme = readFileSync(join(ROOT, 'clients/barista-sql/README.md'), 'utf8');
const commandsOf = (language) =>
  readme
    .split(`## ${language}\n`)[1]
    .match(/```sh\n(.*?)```/s)[1]
    .trim()
    .split('\n');

let end = async () => undefined;
let addresses = '';

beforeAll(async () => {
  cpSync(join(ROOT, 'clients/barista-sql'), folder, { recursive: true });
  symlinkSync(join(ROOT, 'node_modules'), join(folder, 'javascript/node_modules'));
  if (MISSING !== null) return;
  if (!isLong) {
    const postgres = await startPostgres();
    const member = await startMember(postgres);
    addresses = `127.0.0.1:${member.port}`;
    end = async () => {
      member.stop();
      await postgres.stop();
    };
    return;
  }
  const words = ['cluster', '3', '--group', '--postgres', '--barista-sql', '--json'];
  const cluster = execa(process.execPath, [CLI, ...words], { reject: false });
  end = async () => {
    cluster.kill('SIGINT');
    await cluster;
  };
  const [line] = await once(createInterface({ input: cluster.stdout }), 'line');
  addresses = JSON.parse(line)
    .replicas.map(({ baristaSql }) => baristaSql)
    .join();
});

afterAll(async () => {
  await end();
  rmSync(folder, { recursive: true, force: true });
});

/** The others take long to compile. */
const LANGUAGES = isLong ? Object.keys(NEEDS) : ['Python', 'JavaScript'];

describe.each(LANGUAGES)('the program in %s', (language) => {
  test(
    'prints the rows, skips a server that is down, and says why a statement failed',
    async ({ skip }) => {
      if (MISSING !== null) skip(MISSING);
      const tool = `${language} and its Thrift library: see clients/barista-sql`;
      if (!hasTool(works(NEEDS[language]), tool)) skip(tool);
      const commands = commandsOf(language).map((line) => line.replace('localhost:9000', '"$ADDRESSES"'));
      const run = (script, at = addresses) =>
        execa('sh', ['-e', '-c', script], {
          cwd: folder,
          env: { ADDRESSES: at },
          reject: false,
        });
      const made = await run(commands.join('\n'));
      expect(made.stdout, made.stderr).toBe('id\tname\n6.824\tDistributed Systems');

      const call = commands
        .filter((line) => /^(?:cd|export) /.test(line))
        .concat(commands.at(-1))
        .join('\n');
      const moved = await run(`${call} "select 'größer' as a, null as b, 7 as c"`, `127.0.0.1:1,${addresses}`);
      expect(moved.stdout, moved.stderr).toBe('a\tb\tc\ngrößer\t\t7');
      const failed = await run(`${call} 'select 1 / 0'`);
      expect(failed).toMatchObject({ exitCode: 1, stdout: '', stderr: 'Something went wrong: division by zero' });
      const lost = await run(call, 'localhost');
      expect(lost).toMatchObject({
        exitCode: 1,
        stdout: '',
        stderr: expect.stringMatching(/^Something.* localhost.*/),
      });
      expect(lost.stderr).toMatch(/ is not HOST:PORT|missing port/);
    },
    PATIENCE_MS,
  );
});

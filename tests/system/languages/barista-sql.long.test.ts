import { cpSync, mkdtempSync, rmSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { fileURLToPath } from 'node:url';
import { execa } from 'execa';
import { expect, test } from 'vitest';
import { MISSING } from '../../group/postgres/installed.js';
import { CLI } from '../../support/barista.js';
import { freePort } from '../../support/ports.js';
import { hasTool } from '../../support/tools.js';

/* The demo of clients/barista-sql, with the program in Python. */

const SAMPLES = fileURLToPath(new URL('../../../clients/barista-sql', import.meta.url));
const THRIFT = '/usr/bin/python3 -c "import thrift" && thrift -version';

test('a server that is killed comes back with the rows that were written meanwhile', { timeout: 600_000 }, async ({
  skip,
  onTestFinished,
}) => {
  if (MISSING !== null) skip(MISSING);
  const { exitCode } = await execa('sh', ['-c', THRIFT], { reject: false });
  const tool = 'Thrift and its library for Python: see clients/barista-sql';
  if (!hasTool(exitCode === 0, tool)) skip(tool);
  const folder = mkdtempSync(join(tmpdir(), 'barista-sql-demo-'));
  onTestFinished(() => rmSync(folder, { recursive: true, force: true }));
  cpSync(SAMPLES, folder, { recursive: true });
  await execa('sh', ['-c', 'cd python && thrift --gen py -out . ../barista.thrift'], { cwd: folder });
  // The servers speak with each other 100 ports above their own.
  const port = await freePort(110);
  const env = { PORT: `${port}`, BARISTA: `${process.execPath} ${CLI}` };
  const { stdout } = await execa('sh', ['demo.sh', '/usr/bin/python3 python/client.py'], { cwd: folder, env });
  const [before, killed, after] = stdout.split(/^Server 1 .*$/m);
  const courses = [
    'id\tname',
    '6.824\tDistributed Systems',
    '6.830\tDatabase Systems',
    '6.828\tOperating System Engineering',
  ];
  const three = `${courses.join('\n')}\n`;
  const four = `${three}6.033\tComputer System Engineering`;
  expect(before.split(three), before).toHaveLength(6);
  expect(killed.split(four), killed).toHaveLength(5);
  expect(after.split(four), after).toHaveLength(6);
});

import { execFile, spawnSync } from 'node:child_process';
import { mkdirSync, mkdtempSync, rmSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { fileURLToPath } from 'node:url';
import { promisify } from 'node:util';
import { expect, test } from 'vitest';
import { searchLength } from '../../support/length.js';
import { hasTool } from '../../support/tools.js';

const ENOSPC = 28;
const EIO = 5;
const CUT_SHORT = 0;
/** The interval between failing calls; 1 takes half an hour. */
const STEP = `${searchLength('BARISTA_FAULTY_STEP', 1_199, 101)}`;

const isThere =
  process.platform === 'linux' && hasTool(spawnSync('cc', ['--version']).status === 0, 'cc: apt install gcc');
const fileOf = (name: string): string => fileURLToPath(new URL(`./faults/${name}`, import.meta.url));

/** In a process of its own, since what fails is below Node. */
test.runIf(isThere)(
  'whichever system call fails, nothing acknowledged is lost, and the replica continues or reports why not',
  // The long run plays for up to a minute of the processor's time, of which a busy machine gives little. The process itself notices what hangs.
  { timeout: 3_600_000 },
  async () => {
    const folder = mkdtempSync(join(tmpdir(), 'barista-faulty-'));
    try {
      const library = join(folder, 'faulty-calls.so');
      const [data, control] = [join(folder, 'data'), join(folder, 'control')];
      spawnSync('cc', ['-shared', '-fPIC', '-o', library, fileOf('faulty-calls.c'), '-ldl'], { stdio: 'inherit' });
      mkdirSync(data);
      writeFileSync(control, new Uint8Array(64));
      const env = { ...process.env, LD_PRELOAD: library, FAULTY_FOLDER: data, FAULTY_CONTROL: control };
      const args = [fileOf('faulty-calls.mjs'), `${ENOSPC},${EIO},${CUT_SHORT}`, STEP];
      const { stdout } = await promisify(execFile)(process.execPath, args, { env, maxBuffer: 2 ** 26 });
      const lines = stdout
        .trim()
        .split('\n')
        .map((line) => JSON.parse(line) as { wrong?: string; played?: number; refusals?: readonly string[] });
      expect(lines.filter(({ wrong }) => wrong !== undefined)).toEqual([]);
      expect(lines.at(-1)?.played).toBeGreaterThan(2);
      expect(lines.at(-1)?.refusals?.join('\n')).toContain('the disk is full (ENOSPC)');
    } finally {
      rmSync(folder, { recursive: true, force: true });
    }
  },
);

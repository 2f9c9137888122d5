import { existsSync, mkdtempSync, rmSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { expect, onTestFinished, test } from 'vitest';
import { SILENT_LOG } from '../../../src/base/log.js';
import { Workspace } from '../../../src/group/postgres/server/workspace.js';

// Root starts the programs as another user, and passes the folder as a descriptor. Real servers would hide the fault then.
test.skipIf(process.platform === 'win32')(
  "PostgreSQL's programs find a data directory with a relative path",
  async () => {
    const [before, folder] = [process.cwd(), mkdtempSync(join(tmpdir(), 'barista-relative-'))];
    process.chdir(folder);
    onTestFinished(() => {
      process.chdir(before);
      rmSync(folder, { recursive: true });
    });
    const workspace = new Workspace(
      { runsAs: null, named: null, version: 15, program: () => null },
      'depot',
      SILENT_LOG,
    );
    onTestFinished(() => workspace.close());
    await workspace.run('mkdir', [`${workspace.childPath}/data`]);
    expect(existsSync(join(folder, 'depot/postgres/data'))).toBe(true);
  },
);

import { spawnSync } from 'node:child_process';
import { existsSync } from 'node:fs';
import { dirname, join } from 'node:path';
import { describe, expect, test } from 'vitest';
import { findInstallation } from '../../../src/group/postgres/server/installation.js';
import { blocksOf, pageOf, runAsPrinted } from '../../support/as-printed.js';
import { hasTool } from '../../support/tools.js';
import { MISSING } from './installed.js';

/* The procedures of docs/operate/postgres-recovery.md, run as they are printed. */

const NEWEST = process.env['BARISTA_POSTGRES_NEWEST'] ?? '';
const hasNewest = hasTool(
  NEWEST !== '' && existsSync(join(NEWEST, 'pg_upgrade')),
  'a newer PostgreSQL: set BARISTA_POSTGRES_NEWEST to the folder of its programs',
);

const hasBackrest = hasTool(spawnSync('pgbackrest', ['version']).status === 0, 'pgBackRest: apt install pgbackrest');

/** The seconds after which a script that waits in vain is ended, so that its output is shown. */
const SCRIPT_SECONDS = 240;

/** `isUnprivileged`: Barista also runs as the user of PostgreSQL. */
async function runSection(title, isUnprivileged = false) {
  const [definitions, ...sections] = pageOf('operate/postgres-recovery.md').split(/^## /m);
  const blocks = blocksOf(sections.find((section) => section.startsWith(title)));
  expect(blocks.length).toBeGreaterThan(1);
  const { runsAs, program } = await findInstallation(null);
  const old = dirname(program('postgres'));
  // Under root, PostgreSQL's programs run as the user that Barista gives them, who must be able to write to new folders.
  const asUser = runsAs === null ? '' : `setpriv --reuid ${runsAs.uid} --regid ${runsAs.gid} --clear-groups `;
  const privileged = isUnprivileged
    ? /(?=barista server |\$backrest (?:--|restore))/g
    : /^(?=(?:\$new\/)?(?:initdb|pg_ctl|pg_upgrade) |mkdir .*archive)/gm;
  const commands = [...blocksOf(definitions), ...blocks].join('\n').replaceAll(privileged, asUser);
  const limit = `sleep() { [ $SECONDS -lt ${SCRIPT_SECONDS} ] || exit 1; command sleep "$@"; }`;
  const env = { old, new: NEWEST, PATH: `${old}:${process.env.PATH}` };
  const { status, errors } = await runAsPrinted(`${limit}\n${commands}`, { env, isShared: runsAs !== null });
  expect(status, errors).toBe(0);
}

describe.skipIf(MISSING !== null)('as printed', () => {
  test('a group adopts an existing database', () => runSection('Adopt'));

  test('archived WAL recovers to a point in time after a failover', () => runSection('Archive'));

  test.runIf(hasBackrest)('pgBackRest recovers only PostgreSQL, across a change of the primary', () =>
    runSection('pgBackRest', true),
  );

  test.runIf(hasNewest)('a group is upgraded to a new major version', () => runSection('Upgrade'));
});

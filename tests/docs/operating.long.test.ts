import { expect, test } from 'vitest';
import { blocksOf, pageOf, runAsPrinted } from '../support/as-printed.js';

/* The procedures of docs/operate/, run as they are printed, but on free ports. */

/** The shell commands of a page, or of its sections with the given titles. */
function commandsOf(name, ...titles) {
  const page = pageOf(`operate/${name}.md`);
  const sections = page.split(/^## /m);
  const parts = titles.length === 0 ? [page] : titles.map((title) => sections.find((s) => s.startsWith(`${title}\n`)));
  return parts.flatMap((part) => {
    expect(blocksOf(part)).not.toEqual([]);
    return blocksOf(part);
  });
}

const cluster = () => blocksOf(pageOf('start/deployment.md'));
const limited = () => [...cluster(), 'barista limit till --to stock/ --authority certs --wait'];
const machines = () => commandsOf('clusters', 'Replace a machine', 'Move to another machine', 'Retire a replica');
const backups = () => commandsOf('backup', 'Back up', 'Verify a backup', 'Restore a cluster');
const group = () => commandsOf('groups', 'Initialize a group');

test.each([
  ['running a cluster', () => [...cluster(), ...machines()]],
  ['running a cluster, which is restricted halfway', () => [...cluster(), ...commandsOf('clusters')]],
  ['running a cluster with a restricted replica', () => [...limited(), ...machines()]],
  ['upgrading with a restricted replica', () => [...limited(), ...commandsOf('upgrade')]],
  ['backing up a cluster with a restricted replica', () => [...limited(), ...backups()]],
  ['monitoring', () => [...cluster(), ...commandsOf('monitoring')]],
  ['upgrading', () => [...cluster(), ...commandsOf('upgrade')]],
  ['troubleshooting', () => [...cluster(), ...commandsOf('troubleshooting')]],
  ['backing up a cluster', () => [...cluster(), ...backups()]],
  ['running a group', () => commandsOf('groups')],
  ['backing up a group', () => [...group(), ...commandsOf('group-backup', 'Back up a group', 'Restore a group')]],
])('the procedures for %s work as printed', async (_, blocks) => {
  const { status, errors } = await runAsPrinted(blocks().join('\n'));
  expect(status, errors).toBe(0);
});

import { RETRY_WINDOW_MS_DEFAULT } from '../../base/limits.js';
import { formatCount } from '../../base/printable.js';
import type { Engine, Site } from '../../hub/engine.js';
import { restoreSite } from '../../server/backup/restore-site.js';
import { adoptBudget } from '../../server/engine.js';
import { printableLines } from '../printable-lines.js';
import { inShell } from '../usage-error.js';
import type { HubFlags } from './hub-command.js';

/** Restores a site, and prints the command that starts its replica. */
export async function restore(engine: Engine, site: Site, { id = '', dataDir = '' }: HubFlags): Promise<void> {
  const { keys, terms, isComplete } = await restoreSite(engine, site, id, dataDir, adoptBudget(undefined));
  const words = [
    ...['--id', id, '--cluster', terms.cluster, '--data-dir', dataDir],
    ...(terms.tieBreak === 'higher' ? [] : ['--tie-break', terms.tieBreak]),
    ...(terms.clock === 'hybrid' ? [] : ['--clock', terms.clock]),
    ...(terms.history === 'whole' ? ['--history', terms.history] : []),
    ...(terms.retryWindowMs === RETRY_WINDOW_MS_DEFAULT ? [] : ['--retry-window', `${terms.retryWindowMs}ms`]),
  ];
  if (!isComplete) {
    const warning = `barista: site ${site.name} had not finished sending, so the restored replica may lack keys and have parts of batches\n`;
    process.stderr.write(printableLines(warning));
  }
  if (site.prefixes !== null)
    process.stderr.write(
      printableLines(`barista: site ${site.name} sends only the keys under ${site.prefixes.join(', ')}\n`),
    );
  const start = `barista server ${words.map(inShell).join(' ')}`;
  const restored = `Restored ${formatCount(keys)} keys of site ${site.name}.`;
  process.stdout.write(printableLines(`${restored} Start the replica with its --hub options added:\n  ${start}\n`));
}

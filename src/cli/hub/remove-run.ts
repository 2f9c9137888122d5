import { BaristaError } from '../../base/errors.js';
import { contactsNamed, forgetReplica, isRefusedCluster, keysUnder, removeSite, siteNamed } from '../../hub/admin.js';
import { type Engine, reporterOf } from '../../hub/engine.js';
import type { HubFlags } from './hub-command.js';
import { counted, printScope } from './scope.js';

/* Standard output stays empty, as scripts expect. */

/** Runs `barista hub remove`. */
export async function remove(engine: Engine, name: string, { yes }: HubFlags): Promise<void> {
  const isCluster = await isRefusedCluster(engine, name);
  const content = isCluster ? null : await contentOf(engine, name);
  printScope([
    content === null
      ? `The name ${name} matches no site, but a cluster that was refused.`
      : `Site ${name} has ${content}. ${lastContactOf((await siteNamed(engine, name)).contactAt)}`,
  ]);
  if (yes !== true) {
    const what = isCluster ? `dismisses ${name} from the status` : `deletes site ${name} and all its rows`;
    const advice = `Nothing was changed. Add --yes to proceed${isCluster ? '' : ', or keep the rows with `barista hub revoke`'}.`;
    throw new BaristaError('ERR_OPTION', `hub remove ${what}`, { advice });
  }

  await removeSite(engine, name);
  printScope([
    content === null ? `Dismissed ${name}. No data was removed.` : `Removed site ${name} and its ${content}.`,
  ]);
}

/** Runs `barista hub forget`. */
export async function forget(engine: Engine, site: string, replica: string): Promise<void> {
  const contacts = await contactsNamed(engine, site, replica);
  printScope(
    contacts.map(
      ({ report, contactAt }) =>
        `${replica} matches ${reporterOf(report)}, with ${counted(report.backlog, 'change')} unsent. ${lastContactOf(contactAt)}`,
    ),
  );

  await forgetReplica(engine, site, replica);
  printScope([`Forgot ${contacts.map(({ report }) => reporterOf(report)).join(', ')}. The rows of site ${site} stay.`]);
}

async function contentOf(engine: Engine, name: string): Promise<string> {
  await siteNamed(engine, name);
  let keys = 0;
  let values = 0;
  for await (const { count } of keysUnder(engine, name, '')) {
    keys += Math.sign(count);
    values += count;
  }
  return `${counted(keys, 'key')} with ${counted(values, 'value')}, including archived ones`;
}

function lastContactOf(at: number | null): string {
  return at === null ? 'It has never connected.' : `Its last contact was at ${new Date(at).toISOString()}.`;
}

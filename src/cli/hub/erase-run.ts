import { BaristaError } from '../../base/errors.js';
import { printable, quoted } from '../../base/printable.js';
import { eraseKey, siteNamed } from '../../hub/admin.js';
import type { Engine } from '../../hub/engine.js';
import { printFailure } from '../standard-streams.js';
import type { HubRequest } from './hub-command.js';

/** Runs `barista hub erase`. Returns 1 if the site or one of its feeds may still have the key. */
export async function erase(engine: Engine, { words: [name = '', key = ''], yes }: HubRequest): Promise<number> {
  const site = await siteNamed(engine, name);
  if (yes !== true) {
    const message = `hub erase removes all values of the key ${quoted(key)} of site ${name}, including archived ones`;
    throw new BaristaError('ERR_OPTION', message, { advice: 'Nothing was changed. Add --yes to proceed.' });
  }

  const { count, isAtSite, feeds } = await eraseKey(engine, site, key);
  process.stdout.write(`values erased: ${count}\n`);

  let status = 0;
  const remains = (message: string, advice: string): void => {
    status = 1;
    printFailure({ code: 'ERR_HUB', message, advice });
  };
  if (site.prefixes?.some((prefix) => key.startsWith(prefix)) === false) {
    remains(`site ${name} does not send this key, and may still have it`, 'Run `barista erase` at the site.');
  } else if (isAtSite) {
    remains(
      `site ${name} still has the key, and may send it again`,
      'Run `barista erase` at the site, and then this command again.',
    );
  } else if (site.caughtUpAt === null || !site.position.isWhole) {
    remains(
      `site ${name} has not sent all its keys, and may still have this one`,
      'Run this command again when `barista hub status` shows that it has caught up.',
    );
  } else {
    const time = new Date(site.caughtUpAt).toISOString();
    process.stdout.write(`site ${printable(name)} no longer has the key; it was last caught up at ${time}\n`);
  }
  for (const feed of feeds)
    remains(`feed ${feed} still has a value for the key`, `Remove it with \`barista hub delete --feed ${feed} KEY\`.`);
  return status;
}

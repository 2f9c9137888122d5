import { textOf } from '../../base/byte-codec.js';
import { replicaIdOf } from '../../base/ids.js';
import { printable, quoted } from '../../base/printable.js';
import { siteNamed } from '../../hub/admin.js';
import type { Engine, Site } from '../../hub/engine.js';
import { acceptWrites, type BarredWrite, barredWrites, excessesOf, rejectWrites } from '../../hub/review.js';
import { nameStamp } from '../../kv/core/model/write.js';
import { showLines } from '../standard-streams.js';
import type { HubFlags } from './hub-command.js';
import { counted, printScope } from './scope.js';

/** Runs `barista hub review`. */
export async function review(engine: Engine, name: string, { accept, reject, json }: HubFlags): Promise<void> {
  const site = await siteNamed(engine, name);
  if (accept !== undefined) {
    const origins = await acceptWrites(engine, site, accept);
    return printScope([`Accepted writes of ${origins.join(', ')}. Site ${name} recovers them when it is connected.`]);
  }
  if (excessesOf(site).length === 0) return printScope([`Site ${name} ignores no write of a revoked replica.`]);
  if (reject !== true) return list(engine, site, json === true);

  const origins = await rejectWrites(engine, site);
  printScope([
    `Rejected the remaining writes of ${origins.join(', ')}. Site ${name} takes them out of the rows when it is connected.`,
    'The hub keeps a copy, so you can still list and accept them.',
  ]);
}

async function list(engine: Engine, site: Site, isJson: boolean): Promise<void> {
  const lines: (readonly [time: number, line: string])[] = [];
  for await (const write of barredWrites(engine, site)) {
    if (isJson) await showLines([printable(jsonOf(write))]);
    else lines.push([write.stamp.acceptTime, printable(lineOf(write))]);
  }
  if (isJson) return;

  await showLines(lines.sort(([a], [b]) => a - b).map(([, line]) => line));
  const ids = new Set(excessesOf(site).map(({ origin }) => replicaIdOf(origin)));
  printScope([
    `Site ${site.name} ignores writes of revoked replica ${[...ids].join(', ')} in ${counted(lines.length, 'row')}.`,
    'To recover them, add --accept with the replica, or with the stamp of the last genuine write.',
    'To keep the rest out of the site and its rows, add --reject. Neither deletes them.',
  ]);
}

function lineOf({ key, value, stamp, isRejected }: BarredWrite): string {
  const text = value === null ? null : textOf(value);
  const shown = value === null ? 'deleted' : text === null ? counted(value.length, 'byte') : quoted(text);
  return `${nameStamp(stamp)} ${isRejected ? 'rejected' : 'undecided'} ${quoted(key)} ${shown}`;
}

function jsonOf({ key, value, stamp, isRejected }: BarredWrite): string {
  const text = value === null ? null : textOf(value);
  const content = value !== null && text === null ? { base64: Buffer.from(value).toString('base64') } : { value: text };
  const replica = replicaIdOf(stamp.origin);
  return JSON.stringify({ stamp: nameStamp(stamp), replica, rejected: isRejected, key, ...content });
}

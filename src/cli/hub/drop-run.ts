import type { Address } from '../../base/address.js';
import { BaristaError } from '../../base/errors.js';
import { withExtraAdvice } from '../../base/extra-advice.js';
import type { HubLink } from '../../hub/site/link.js';
import { secureDialer } from '../../net/secure-dialer.js';
import { ReplicaConnection } from '../../rpc/client.js';
import {
  checkRange,
  type DropOptions,
  type Dropped,
  dropArchived,
  type KeyOutcome,
} from '../../server/drop-archived.js';
import { quotedKey } from '../continuations.js';
import type { ClientRequest } from '../kv/client-request.js';
import { libraryClient } from '../kv/library-client.js';
import { printFailure, showLines } from '../standard-streams.js';
import { directLink, throughReplica } from './drop-hub.js';
import { counted, printScope } from './scope.js';
import { hubOf, type SiteFlags } from './site-options.js';

interface DropFlags extends SiteFlags, Omit<DropOptions, 'minAgeMs'> {
  readonly minAge?: number;
  readonly json?: true;
}

/** The keys with one outcome. */
interface Keys {
  count: number;
  first: string;
  last: string;
}

/** Runs `barista drop`. Returns 1 if keys of the range stay, unless the caller has asked for that. */
export async function handleDrop(request: ClientRequest, flags: DropFlags): Promise<number> {
  const { minAge, json: isJson } = flags;
  const range = { ...flags, ...(minAge !== undefined && { minAgeMs: minAge }) };
  checkRange(range);

  const none = (): Keys => ({ count: 0, first: '', last: '' });
  const keys = { dropped: none(), lacking: none(), young: none(), attachment: none() };
  const note = (key: string, outcome: KeyOutcome): void => {
    const { count, first } = keys[outcome];
    keys[outcome] = { count: count + 1, first: first || key, last: key };
  };
  const verb = range.dryRun === true ? 'would drop' : 'dropped';
  const summary = (): string => `${verb} ${counted(keys.dropped.count, 'key')}`;
  const { dropped, kept, attachments = 0, young = 0 } = await drop(request, range, flags, note, summary);

  if (dropped > 0)
    printScope([`barista: ${summary()}, from ${quotedKey(keys.dropped.first)} to ${quotedKey(keys.dropped.last)}`]);
  const lines = [
    `${verb} ${dropped}`,
    `kept ${kept}`,
    ...(young > 0 ? [`young ${young}`] : []),
    ...(attachments > 0 ? [`attachments ${attachments}`] : []),
  ];
  await showLines(
    isJson
      ? [JSON.stringify({ dropped, kept, ...(young > 0 && { young }), attachments, dryRun: range.dryRun === true })]
      : lines,
  );

  const failures = [
    lackingFailure(keys.lacking),
    youngFailure(keys.young),
    range.attachments === undefined ? attachmentsFailure(keys.attachment) : null,
  ].filter((failure) => failure !== null);
  for (const failure of failures) printFailure({ code: 'ERR_HUB', ...failure });
  return Number(failures.length > 0);
}

async function drop(
  request: ClientRequest,
  range: DropOptions,
  flags: SiteFlags,
  note: (key: string, outcome: KeyOutcome) => void,
  summary: () => string,
): Promise<Dropped> {
  const options = await hubOf(flags);
  await using client = await libraryClient(request);
  const replica = new ReplicaConnection({ address: request.at[0] as Address, secure: secureDialer(request.tls) });
  let link: HubLink | undefined;
  try {
    if (options !== undefined) link = await directLink(replica, request, options);
    return await dropArchived(client, link ?? throughReplica(replica, request), range, note).catch((thrown) => {
      throw thrown instanceof BaristaError
        ? withExtraAdvice(thrown, `Before this failure, the command ${summary()}.`)
        : thrown;
    });
  } finally {
    link?.close();
    replica.close();
  }
}

type Failure = { readonly message: string; readonly advice: string } | null;

function lackingFailure({ count, first }: Keys): Failure {
  if (count === 0) return null;
  return {
    message: `the hub lacks the present values of ${counted(count, 'key')}, such as ${quotedKey(first)}`,
    advice: 'They stay at the site. Run this command again when `barista hub status` shows no backlog or problem.',
  };
}

function youngFailure({ count, first }: Keys): Failure {
  if (count === 0) return null;
  return {
    message: `the hub has only lately received the values of ${counted(count, 'key')}, such as ${quotedKey(first)}`,
    advice:
      "They stay at the site, because the hub's last backup may lack them. A later run drops them. If the disk is full, " +
      'add --min-age 0s.',
  };
}

function attachmentsFailure({ count, first }: Keys): Failure {
  if (count === 0) return null;
  return {
    message: `the hub lacks the content of ${counted(count, 'attachment')}, such as ${quotedKey(first)}`,
    advice:
      'They stay at the site, because a hub receives only their hashes. If that is intended, add --attachments keep. ' +
      'Once you have a copy elsewhere, --attachments discard deletes them.',
  };
}

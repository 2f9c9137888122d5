import type { Address } from '../../base/address.js';
import { BaristaError } from '../../base/errors.js';
import { withExtraAdvice } from '../../base/extra-advice.js';
import { promised } from '../../base/outcome.js';
import { HubLink } from '../../hub/site/link.js';
import type { Status } from '../../kv/core/messages/admin.js';
import { secureDialer } from '../../net/secure-dialer.js';
import { CredentialFiles } from '../../net/tls/credential-files.js';
import { ReplicaConnection } from '../../rpc/client.js';
import { checkRange, type DropOptions, dropArchived } from '../../server/drop-archived.js';
import { quotedKey } from '../continuations.js';
import type { ClientRequest } from '../kv/client-request.js';
import { libraryClient } from '../kv/library-client.js';
import { printFailure, showLines } from '../standard-streams.js';
import { counted, printScope } from './scope.js';
import { hubOf, type SiteFlags } from './site-options.js';

interface DropTask {
  readonly kind: 'drop';
  readonly range: DropOptions;
  readonly flags: SiteFlags;
}

/** Runs `barista drop`. Returns 1 if keys of the range stay. */
export async function handleDrop(request: ClientRequest, { range, flags }: DropTask): Promise<number> {
  checkRange(range);
  const options = await hubOf(flags);
  if (options === undefined) throw new BaristaError('ERR_OPTION', 'drop requires --hub');
  await using client = await libraryClient(request);
  const terms = await termsOf(request);
  const own = request.tls?.cert === undefined ? null : new CredentialFiles(request.tls);
  const hub = new HubLink(terms.cluster, options, own);

  const dropped = { count: 0, first: '', last: '' };
  let firstKept = '';
  const note = (key: string, isDropped: boolean): void => {
    if (isDropped) Object.assign(dropped, { count: dropped.count + 1, first: dropped.first || key, last: key });
    else firstKept ||= key;
  };
  const verb = range.dryRun === true ? 'would drop' : 'dropped';
  const summary = (): string => `${verb} ${counted(dropped.count, 'key')}`;
  const { kept } = await dropArchived(client, hub, range, note)
    .catch((thrown) => {
      throw thrown instanceof BaristaError
        ? withExtraAdvice(thrown, `Before this failure, the command ${summary()}.`)
        : thrown;
    })
    .finally(() => hub.close());

  if (dropped.count > 0)
    printScope([`barista: ${summary()}, from ${quotedKey(dropped.first)} to ${quotedKey(dropped.last)}`]);
  await showLines([`${verb} ${dropped.count}`, `kept ${kept}`]);
  if (kept === 0) return 0;
  printFailure({
    code: 'ERR_HUB',
    message: `the hub lacks the present values of ${counted(kept, 'key')}, such as ${quotedKey(firstKept)}`,
    advice: 'They stay at the site. Run this command again when `barista hub status` shows no backlog or problem.',
  });
  return 1;
}

async function termsOf({ at: [address], timeoutMs, tls }: ClientRequest): Promise<Status['terms']> {
  const replica = new ReplicaConnection({ address: address as Address, secure: secureDialer(tls) });
  const status = promised<Status>((done) => replica.status(timeoutMs, done));
  return (await status.finally(() => replica.close())).terms;
}

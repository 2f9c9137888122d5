import { createInterface } from 'node:readline';
import { type Address, formatAddress } from '../../base/address.js';
import { checkKey } from '../../base/checks.js';
import { BaristaError, toBaristaError } from '../../base/errors.js';
import { compareKeys, replicaIdOf } from '../../base/ids.js';
import { printable, quoted } from '../../base/printable.js';
import { type Connected, connectAll } from '../../client/connect-all.js';
import { retiredPeers } from '../../kv/core/membership/retired-peers.js';
import { secureDialer } from '../../net/secure-dialer.js';
import { ReplicaConnection } from '../../rpc/client.js';
import { describeFailure } from '../failure.js';
import type { ClientRequest } from '../kv/client-request.js';
import { showLines } from '../standard-streams.js';
import { shellWord } from './certs-run.js';
import { ErasingReplica, type Selection } from './erasing-replica.js';
import { Erasure } from './erasure.js';

const LISTED_KEYS_MAX = 20;

export interface EraseTask extends Selection {
  readonly kind: 'erase';
  readonly isConfirmed: boolean;
  readonly replicationTimeoutMs: number;
}

export async function handleErase(request: ClientRequest, task: EraseTask): Promise<number> {
  for (const key of task.prefix === null ? task.keys : [task.prefix]) {
    const wrong = checkKey(key);
    if (wrong !== null) throw wrong;
  }

  const secure = secureDialer(request.tls);
  const opened = new Map<ReplicaConnection, Address>();
  const open = (address: Address): ReplicaConnection => {
    const connection = new ReplicaConnection({ address, secure });
    opened.set(connection, address);
    return connection;
  };
  try {
    const skipped = new Map<string, BaristaError>();
    const reached = await connectAll(request.at, request.timeoutMs, open, (where, thrown) =>
      skipped.set(where.replace(/^replica /, ''), toBaristaError(thrown)),
    );
    const terms = reached[0]?.status.terms;
    if (terms === undefined) throw [...skipped.values()][0];

    const replicas = new Map<string, ErasingReplica>();
    for (const { direct, status } of reached) {
      if (status.terms.cluster !== terms.cluster)
        throw new BaristaError('ERR_OPTION', 'the replicas belong to different clusters', {
          advice: 'Nothing was changed.',
        });
      if (direct !== null)
        replicas.set(
          replicaIdOf(status.origin),
          new ErasingReplica(direct, opened.get(direct) as Address, request, task),
        );
    }

    const erasure = new Erasure(replicas, say);
    const keys = await erasure.keys();
    if (erasure.replicas.size > 0) {
      announce(keys, terms.cluster, [...erasure.replicas.keys()]);
      if (!task.isConfirmed && !(await confirm())) return 1;
      await erasure.run(keys, terms.retryWindowMs, task.replicationTimeoutMs);
    }

    // A member may have joined during the wait, and received the values.
    const atEnd = await connectAll(request.at, request.timeoutMs, open, () => undefined);
    return await report(
      task,
      [...reached, ...atEnd],
      [...erasure.replicas.keys()],
      new Map([...skipped, ...erasure.failures]),
    );
  } finally {
    for (const connection of opened.keys()) connection.close();
  }
}

function say(line: string): void {
  process.stderr.write(`${printable(line)}\n`);
}

function announce(keys: ReadonlySet<string>, cluster: string, ids: readonly string[]): void {
  say(`Keys to erase from cluster ${cluster}, with their history, conflicts and attachments: ${keys.size}`);
  for (const key of [...keys].sort(compareKeys).slice(0, LISTED_KEYS_MAX)) say(`  ${quoted(key)}`);
  if (keys.size > LISTED_KEYS_MAX) say(`  and ${keys.size - LISTED_KEYS_MAX} more`);
  if (keys.size === 0) say('No key matches, but the files may still have values that were deleted earlier.');
  say(`Replicas whose files will be rewritten: ${ids.join(', ')}`);
}

async function confirm(): Promise<boolean> {
  process.stderr.write('This cannot be undone. Erase? [y/N] ');
  const lines = createInterface({ input: process.stdin });
  const { value: answer = '' } = await lines[Symbol.asyncIterator]().next();
  lines.close();

  const isYes = /^y(?:es)?$/i.test(answer.trim());
  if (!isYes) say('Nothing was changed. To erase without this question, add --yes.');
  return isYes;
}

/** Prints the outcome for each member, including those to which no link leads. Returns the exit status. */
async function report(
  task: EraseTask,
  reached: readonly Connected[],
  erased: readonly string[],
  failures: ReadonlyMap<string, BaristaError>,
): Promise<number> {
  const statuses = reached.map(({ status }) => status);
  const origins = statuses.flatMap(({ origin, seen, waitsFor }) => [
    origin,
    ...waitsFor,
    ...seen.sorted().map(([it]) => it),
  ]);
  const retired: ReadonlySet<string> = retiredPeers(
    statuses.flatMap((status) => status.retired),
    origins,
  );
  const members = [...origins.map(replicaIdOf), ...statuses.flatMap(({ unmet }) => unmet)].filter(
    (id) => !retired.has(id),
  );
  const remaining = [...new Set([...members, ...failures.keys()])].filter((id) => !erased.includes(id));
  await showLines([...erased.map((id) => `erased ${id}`), ...remaining.map((id) => `remains ${id}`)].map(printable));

  const words = task.prefix === null ? ['--', ...task.keys] : ['--prefix', task.prefix];
  for (const id of remaining) {
    const advice = 'An embedded replica needs the option `listen`. If the replica is gone, retire it.';
    const error = failures.get(id) ?? new BaristaError('ERR_CONN', 'it was not reached from here', { advice });
    const advised =
      error.code === 'ERR_UNKNOWN_METHOD' ? error.advised('It runs an earlier version. Upgrade it.') : error;
    process.stderr.write(describeFailure(`barista: replica ${printable(id)}: `, advised));

    const own = reached.find(({ direct, status }) => direct !== null && replicaIdOf(status.origin) === id);
    const link = statuses.flatMap(({ links }) => links).find(({ peer }) => peer === id);
    const at = own?.where ?? (link?.address.port ? formatAddress(link.address) : 'HOST:PORT');
    say(`  Then run there: barista erase --at ${[at, ...words].map(shellWord).join(' ')}`);
  }
  for (const id of retired)
    if (!erased.includes(id)) say(`Replica ${id} is retired. If its disk still exists, wipe it.`);
  if (remaining.length > 0) return 1;

  say('Next: call device.purge() on devices, run `barista hub erase` at a hub, and then replace the backups.');
  return 0;
}

import { type Command, Option } from 'commander';
import { addCommand, handle, PRINTING_HELP, type Run, SILENT_HELP } from '../kv/client-command.js';
import { duration, id, singlePeer } from '../option-values.js';
import { addThrottleCommand } from './throttle-command.js';

const DATE_HELP = `
If a wrong clock has moved TIME away from the time of day, the line ends with
"; written DATE", in UTC.
`;

const LOG_HELP = `
Prints one line per write: TIME@ID#INCARNATION CLIENT:CLIENT_TIME OPERATION.
OPERATION is one of:
  put KEY:VALUE           put KEY:VALUE for 90000ms
  delete KEY              putIfAbsent KEY:VALUE
  increment KEY:NUMBER    merge KEY:VALUE with PROCEDURE
  append KEY:VALUE        total KEY:VALUE (the result of compacted operations)
  setAdd KEY:MEMBER       setRemove KEY:MEMBER
`;

const handlers = () => import('./replica-run.js');

function addVerify(program: Command, run: Run): void {
  const verify = addCommand(program, 'verify', 'each', [30_000, '30s'])
    .summary('check that replicas have the same data')
    .description(
      'Compares all keys and values of the given replicas and all replicas linked with them, while they stay online.',
    )
    .addOption(
      new Option(
        '--replication-timeout <duration>',
        'how long to wait for each replica to receive the writes that existed at the start',
      )
        .argParser(duration)
        .default(10_000, '10s'),
    )
    .option('--json', 'print JSON')
    .addHelpText(
      'after',
      `
Replicas send digests, not values. Prints one fact per line:
  replica ID#INCARNATION  one line per compared replica
  lacks ID#INCARNATION ORIGIN after TIME
                          later writes of ORIGIN did not reach this replica
                          within --replication-timeout
  unclaimed ID#INCARNATION ORIGIN
                          this replica shows writes of ORIGIN from a sync that
                          did not finish within --replication-timeout, and does
                          not pass them on; the result is unknown
  moving NUMBER           keys skipped because writes on them are still
                          replicating
  keys NUMBER             keys at the first replica
  traffic NUMBER          bytes sent and received
  attachments NUMBER      attachments at the first replica, if there are any;
                          each replica checks their content against its hash
  no-content ID#INCARNATION KEY
                          the content is absent or corrupt, and did not arrive
                          within --replication-timeout; the result is different
Then, unless the result is unknown:
  equal up to TIME        no key differs, and all replicas have all writes up to
                          TIME
  equal but for what some lack
                          no key differs where the replicas have the same writes
or the first key that differs, and its last write at each replica:
  different KEY
  shown ID#INCARNATION TIME@ID#INCARNATION|absent

With --json:
  {"result": "equal" | "different" | "unknown", "replicas": [string],
   "upTo": number | null,
   "lacks": [{"replica": string, "origin": string, "after": number}],
   "unclaimed"?: [{"replica": string, "origin": string}],
   "moving": number, "keys": number,
   "sent": number, "received": number,
   "attachments"?: number, "noContent"?: [{"replica": string, "key": string}],
   "different": {"key": string, "shown": [{"replica": string,
    "stamp": {"time": number, "id": string,
    "incarnation": number} | null}]} | null}

Exit status:
  0  equal
  1  different
  2  unknown: a replica is unreachable, is installing
     a snapshot or has an unfinished sync; every key is moving; or an invalid
     option

Example:
  barista verify --at 127.0.0.1:7070`,
    );
  handle(verify, run, async () => (await import('./verify-run.js')).handleVerify);
}

export function addOperatorCommands(program: Command, run: Run): void {
  const status = addCommand(program, 'status', 'each')
    .summary('show the state and links of replicas')
    .description('Shows the identity, settings, replication progress and links of replicas.')
    .option('--json', 'print one JSON line per replica')
    .addHelpText(
      'after',
      `
Prints one fact per line, with a blank line between replicas:
  replica ID#INCARNATION
  cluster NAME
  protocol VERSION
  tie-break higher|lower
  clock logical|hybrid
  retry-window DURATION     how long a client may retry an operation
  history pruned|whole      log retention; see barista server --history
  horizon DURATION|never    how long compaction waits for absent members; see
                            barista server --horizon
  writes NUMBER             live writes in the log
  base TIME                 writes up to TIME are compacted; 0 if none are
  stable TIME               every member is known to have all writes up to TIME;
                            0 if unknown
  unsent NUMBER             about how many writes and attachments of this
                            replica no peer has; they are lost with this machine
  waits-for ID#INCARNATION  each member that holds back the stable time
  unmet PEER                each peer, by ID or address, that was never reached;
                            until it is, no write is stable unless some are
                            already compacted
  retired ID#INCARNATION    each retired replica
  lacks NAME@VERSION        each missing merge procedure that blocks writes; see
                            barista server --procedures
  seen ID#INCARNATION:TIME  the latest known write of each member
  link ID=HOST:PORT CODE    each link, with the error of its last pull or "-"
  failing ID receive|send STEP: TEXT
                            the step that fails on a link, and what to try:
                            lookup, connection, proxy, tls, admission, transfer
  one-way ID out|in         each link that only this replica (out) or the peer
                            (in) can open; it carries writes both ways
  progress ID DONE of TOTAL writes, NUMBER/s
                            each multi-batch pull in progress
  backlog ID NUMBER left, NUMBER hidden, last arrival TIME
                            each peer whose writes have not all arrived: about
                            how many are left, and how many are stored but not
                            shown yet. TIME is "-" if none arrived in this run
  drift ID ID#INCARNATION MS
                            each peer whose writes are refused for now, the
                            replica whose timestamp exceeds the drift limit,
                            and how far that is ahead of the time of day; see
                            barista server --max-drift
  throttle ID RATE, paused  each link that is limited or paused at this replica
  throttled-by ID RATE      each link that is limited at the peer
  paused-by ID              each link that is paused at the peer
  traffic ID NUMBER bytes sent, NUMBER received
                            what each peer has cost since this replica started,
                            with TLS and an estimate of the packets' headers
  hub-traffic NUMBER bytes sent, NUMBER received
                            the same for the hub
  storage memory, ...       the replica has no data directory
  copy under a new ID, ...  it syncs only with the peers that an operator names
  access anyone             the replica is exposed without TLS: anyone who can
                            reach it may read and write
  certificates-end TIME     the earliest expiry of its certificates
  notice TEXT               why writes do not replicate, or which clock is
                            wrong, and what to do

With --json:
  {"id": string, "incarnation": number, "cluster": string, "protocol": number,
   "tieBreak": "higher" | "lower", "clock": "logical" | "hybrid",
   "retryWindowMs": number, "history": "pruned" | "whole",
   "horizonMs": number | null, "writes": number, "base": number,
   "stable": number, "unsent": number,
   "waitsFor": [{"id": string, "incarnation": number}], "unmet": [string],
   "retired": [{"id": string, "incarnation": number}], "lacks": [string],
   "seen": [{"id": string, "incarnation": number, "time": number}],
   "unclaimed": [{"id": string, "incarnation": number, "time": number}],
   "clocks": {"own": number | null, "agreed": number | null,
     "peers": [{"id": string, "time": number | null}]},
   "links": [{"id": string, "host": string, "port": number,
     "lastError": string | null, "oneWay": "out" | "in", "retired": true,
     "drift": {"id": string, "incarnation": number, "aheadMs": number} | null,
     "progress": {"done": number, "total": number, "perSecond": number} | null,
     "backlog": {"left": number, "hidden": number, "arrivedAt": number | null,
       "stalledMs": number},
     "failures": [{"direction": string, "step": string, "text": string}],
     "traffic": {"sentBytes": number, "receivedBytes": number}
   }], "hubTraffic": {"sentBytes": number, "receivedBytes": number},
   "notices": [string], "web": string, "devices": number, "open": true,
   "inMemory": true, "isCopy": true,
   "certificatesEnd": number, "noticeCodes": [string, one for each notice]}
A link's "oneWay", "retired", "failures" and "traffic", "hubTraffic", "unsent",
"unclaimed", "clocks", "notices", "web", "devices", "open" (access anyone),
"inMemory", "isCopy" and "certificatesEnd" (in Unix milliseconds) are omitted
when they do not apply.
  unclaimed  the last write of each member that the replica shows but does not
             pass on yet, because its sync is unfinished
  clocks     in Unix milliseconds; null for a clock that is not set, and for
             "agreed" if the replica knows too few clocks
${PRINTING_HELP}
Examples:
  barista status --at 127.0.0.1:7070 --at 127.0.0.1:7071
  barista status --json --at 127.0.0.1:7070`,
    );
  handle(status, run, async () => (await handlers()).handleStatus);

  addVerify(program, run);

  const link = addCommand(program, 'link', 'one')
    .summary('link two replicas so that they sync')
    .description(
      'Links two replicas so that they sync in both directions, or changes the address of a link. Run it at ' +
        'either replica. Only one of them needs to be able to connect to the other.',
    )
    .argument('<ID=HOST:PORT>', 'the other replica', singlePeer)
    .addHelpText(
      'after',
      `
The link is stored in the replica's data directory until "barista unlink". If
the replica at the address has another ID, no link is created. If nothing
responds there yet, the command prints a warning and exits with status 0;
syncing starts when the other replica does.
${SILENT_HELP}
Example:
  barista link depot=127.0.0.1:7071 --at 127.0.0.1:7070`,
    );
  handle(link, run, async () => (await handlers()).handleLink);

  const unlink = addCommand(program, 'unlink', 'one')
    .summary('remove the link between two replicas')
    .description('Removes the link between two replicas, until "barista link". A missing link is not an error.')
    .argument('<ID>', 'the other replica', id)
    .addHelpText('after', `${SILENT_HELP}\nExample:\n  barista unlink depot --at 127.0.0.1:7070`);
  handle(unlink, run, async () => (await handlers()).handleUnlink);
  addThrottleCommand(program, run);

  const retire = addCommand(program, 'retire', 'one')
    .summary('permanently remove a replica from the cluster')
    .description(
      'Marks a replica as permanently gone. The other replicas stop waiting for it, and compact the writes ' +
        'that they retained for it.',
    )
    .argument('<ID>', 'the ID of the replica to retire', id)
    .option('--force', 'give up the writes and attachments that only it has')
    .addHelpText(
      'after',
      `
Without this command, the other replicas stop waiting after the server's
--horizon. If the replica returns, it takes a new incarnation and sends the
writes that only it has. They keep their timestamps, so they do not overwrite
later writes.

The command fails with ERR_UNSENT if it knows of writes or attachments that have
not arrived from that replica.

The member that the ID matches, and the outcome, go to standard error.
${SILENT_HELP}
Example:
  barista retire till-7 --at 127.0.0.1:7070`,
    );
  handle(retire, run, async () => (await import('./retire-run.js')).handleRetire);

  const compact = addCommand(program, 'compact', 'one')
    .summary('compact the write log of a replica')
    .description('Compacts the log of a replica: moves the writes that every member has into its snapshot.')
    .option('--purge', 'then rewrite its files, to erase the bytes of compacted values')
    .addHelpText(
      'after',
      `
Replicas compact automatically every ten seconds. A write stays in the log while
a client may retry it (the server's --retry-window), and while a member is
missing it, up to the --horizon. "barista status" lists such members. A replica
that has never had a peer waits for the horizon, or for this command. Prints:
  base BEFORE AFTER     writes up to this timestamp are compacted
  writes BEFORE AFTER   live writes in the log
${PRINTING_HELP}
Example:
  barista compact --at 127.0.0.1:7070`,
    );
  handle(compact, run, async () => (await handlers()).handleCompact);

  const log = addCommand(program, 'log', 'one')
    .summary('print the write log of a replica')
    .description('Prints the write log of a replica, in global write order.')
    .addHelpText(
      'after',
      `${LOG_HELP}${DATE_HELP}${PRINTING_HELP}\nExample:\n  barista log --at 127.0.0.1:7070 | tail`,
    );
  handle(log, run, async () => (await handlers()).handleLog);
}

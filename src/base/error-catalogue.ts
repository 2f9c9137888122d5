interface Entry {
  /** The situation in which a failure has this code. */
  readonly when: string;
  /** Advice that holds for every failure with this code. Advice for one case is given where the failure is found. */
  readonly advice: string;
  /**
   * True if the code has several causes with different remedies, so that every place that reports it gives its own
   * advice.
   */
  readonly several?: true;
}

/**
 * Every failure that a caller or the world can cause. Outcomes that the protocol expects (an absent key, a replica that
 * lacks what a session needs) are values, not errors, and our own mistakes are assertions. `npm run gen` writes
 * docs/reference/errors.md from this catalogue.
 */
export const CATALOGUE = {
  ERR_DEP: {
    when: 'No reachable replica has the writes that the session depends on.',
    advice: 'Retry shortly, or connect to another replica. The missing writes replicate in the background.',
  },
  ERR_CONN: {
    when: 'The connection was refused, or was lost before the response arrived.',
    advice:
      'Check the address and that a replica is running there. If the connection was lost, a write may have ' +
      'been applied: check before you retry one that is not idempotent.',
  },
  ERR_TLS: {
    when: 'Only one side of the connection uses TLS, or a certificate was rejected.',
    advice:
      'Check the certificates and clocks on both sides. docs/start/deployment.md explains which certificate goes where.',
  },
  ERR_TIMEOUT: {
    when: 'The request timed out.',
    advice:
      'The replica is busy, stalled or unreachable. A write may have been applied: check before you retry ' +
      'one that is not idempotent.',
  },
  ERR_INVALID_ID: {
    when: 'A replica ID, client ID or cluster name is empty, too long, not UTF-8, or contains a control character.',
    advice: 'IDs are 1 to 256 bytes of UTF-8 without control characters.',
  },
  ERR_INVALID_KEY: {
    when: 'A key is empty, too long or not UTF-8.',
    advice: 'Keys are 1 to 4,096 bytes of UTF-8.',
  },
  ERR_INVALID_VALUE: {
    when: 'A value is too long or is invalid for the operation or codec, or the codec cannot decode the stored value.',
    advice: 'Write a value that is valid for the operation, of at most 1,048,576 bytes.',
    several: true,
  },
  ERR_INVALID_TIME: {
    when: 'A timestamp, client sequence number or incarnation is out of range.',
    advice: 'Timestamps and sequence numbers are integers from 0 to 9,007,199,254,740,991. Incarnations start at 1.',
  },
  ERR_BATCH: {
    when: 'A batch is empty, has too many writes, writes a key twice, or is too large.',
    advice: 'A batch writes 1 to 128 keys, each once, in at most 1,048,576 bytes.',
    several: true,
  },
  ERR_CLIENT_TIME: {
    when: 'A client reused a sequence number for a different operation, or retried a write after a later write of its session.',
    advice:
      'If this was a retry, the later write wins and no action is needed. A client that lost its sequence ' +
      'number needs a new ID.',
  },
  ERR_CLOCK_EXHAUSTED: {
    when: 'The replica cannot assign a timestamp: its clock reached the largest safe integer.',
    advice: 'Create a new cluster, and find the machine whose clock was so far ahead.',
  },
  ERR_CLOCK_DRIFT: {
    when: 'A timestamp of a peer or session is further ahead of the time of day than the drift limit allows, or a replica that has never known the time cannot start a time to live.',
    advice:
      'Run `barista status`, and set each clock that it names to the true UTC time. Never set a clock ahead to match ' +
      'a timestamp. A peer keeps its refused writes. If a session is refused, retry once the replica has synced.',
  },
  ERR_PROTOCOL: {
    when: 'A message is malformed or inconsistent.',
    advice:
      'Check that the address belongs to a replica, and the versions on both sides. The protocol is framed, ' +
      'binary, multiplexed Thrift; see barista.thrift.',
  },
  ERR_FRAME_TOO_LARGE: {
    when: 'A message exceeds the frame size limit, or the other side is not a replica.',
    advice:
      'Send or request less data at a time. If the request is already small, check that the address belongs to a replica.',
    several: true,
  },
  ERR_UNKNOWN_METHOD: {
    when: 'The replica does not implement the requested method.',
    advice: 'Upgrade the replica. Method names have the form Service:method; see barista.thrift.',
  },
  ERR_OVERLOADED: {
    when: 'A queue is full, or a limit on connections, calls, links or origins was reached.',
    advice: 'Retry shortly.',
  },
  ERR_CLUSTER_MISMATCH: {
    when: 'A replica, bundle, client or data directory belongs to another cluster, or has unrelated data under the same name.',
    advice: 'Check the address. Replicas of one cluster need the same --cluster.',
  },
  ERR_VERSION_MISMATCH: {
    when: 'A replica, device or site runs a release that is too old for its peer, for a file, or for a new form of write.',
    advice: 'Upgrade the one with the older release.',
  },
  ERR_TIE_BREAK_MISMATCH: {
    when: 'Two replicas, or a replica and its data, have different tie-break rules.',
    advice: 'Start every replica of the cluster with the same --tie-break.',
  },
  ERR_CLOCK_MISMATCH: {
    when: 'Two replicas, or a replica and its data, have different clock types.',
    advice: 'Start every replica of the cluster with the same --clock.',
  },
  ERR_HISTORY_MISMATCH: {
    when: 'Two replicas, or a replica and its data, have different log retention settings.',
    advice: 'Start every replica of the cluster with the same --history.',
  },
  ERR_RETRY_WINDOW_MISMATCH: {
    when: 'Two replicas, or a replica and its data, have different retry windows.',
    advice: 'Start every replica of the cluster with the same --retry-window.',
  },
  ERR_IDENTITY: {
    when: 'The replica, or the owner of the data or bundle, is not the expected replica.',
    advice: 'Use the ID of the replica at that address, or the address of the intended replica.',
    several: true,
  },
  ERR_FORGED_STAMPS: {
    when: "A peer has writes under this replica's ID that this replica never accepted: a copy of its data is or was in use.",
    advice:
      'The replica switches to a new incarnation automatically. Stop the copy, or start it with ' +
      '--new-incarnation and its own ID.',
  },
  ERR_DENIED: {
    when: 'The user or replica does not have the required permission.',
    advice:
      'Authenticate as a user who has the permission (--tls-cert, --token-file), or grant it with barista ' +
      'user add or barista user change.',
  },
  ERR_GROUP: {
    when: 'The replica is not a member of this group, or cannot execute the request in its current role.',
    advice:
      'Connect to members of the group; `barista group status` lists them. For SQL, start every member with --sql.',
    several: true,
  },
  ERR_NO_MAJORITY: {
    when: 'The group has no quorum: no leader is reachable, or the leader cannot reach a majority.',
    advice:
      'Start the unavailable members; barista group status lists them. A write that failed with this error ' +
      'may have been applied.',
  },
  ERR_NODE: {
    when: 'A precondition failed: the node or key already exists, does not exist, or has another version.',
    advice: 'Nothing was changed. Read the current state before you retry.',
  },
  ERR_SESSION: {
    when: 'The group session expired because it missed its heartbeats.',
    advice:
      "The session's ephemeral nodes were deleted. Stop any work that relied on its locks, then open a new session.",
  },
  ERR_SQL: {
    when: 'SQLite rejected the statement. `errcode` and the message come from SQLite.',
    advice: 'The statement had no effect. Correct it and retry.',
  },
  ERR_SQL_BUSY: {
    when: "The statement is blocked by another client's transaction, or exceeded its time limit.",
    advice: 'Retry shortly, or increase timeoutMs.',
  },
  ERR_TRANSACTION: {
    when: 'The transaction was aborted: the leader changed, or the client was idle for too long.',
    advice: 'The transaction was rolled back. Retry it from its first statement.',
  },
  ERR_OUTCOME: {
    when: 'A write to a group or with `retryAt` was not acknowledged, or a device cannot tell whether a server accepted it.',
    advice: 'Check whether it was applied before you retry it.',
  },
  ERR_RETIRED: {
    when: 'The requesting replica was retired: its peers no longer wait for it.',
    advice: 'It switches to a new incarnation and replicates its writes automatically. If it does not, restart it.',
  },
  ERR_BEHIND: {
    when: 'A replica is catching up: its first sync is unfinished, or it is installing a snapshot.',
    advice: 'It catches up automatically while it is linked with its peers. Meanwhile, use another replica.',
  },
  ERR_PARTIAL: {
    when: 'All keys of a range were requested from a replica whose first sync is unfinished.',
    advice: 'Use another replica, or restore its link. To read only what has arrived, add --partial.',
  },
  ERR_UNSENT: {
    when: 'The replica to retire may have the only copy of some writes or attachments.',
    advice: 'Let it finish its upload. If its machine is gone, add --force.',
  },
  ERR_NOT_LINKED: {
    when: 'The two replicas are not linked.',
    advice: 'Link the two replicas first.',
  },
  ERR_PORT_IN_USE: {
    when: 'Another process is listening on the port.',
    advice: 'Choose another port, or 0 for a free one. cleanup-ports.sh stops replicas left by an earlier run.',
  },
  ERR_START: {
    when: 'A replica process exited or stalled before it started listening.',
    advice: "Fix the error shown in the replica's output, then restart it.",
  },
  ERR_DIED: {
    when: 'A replica process exited unexpectedly.',
    advice: 'See its output on standard error, then restart it.',
  },
  ERR_CLOSED: {
    when: 'A connection, replica or cluster was closed before or during the call, or the only member of a group that was reached is out of service.',
    advice: 'Open it again, or remove the cause that the message names. A write may still have been applied.',
  },
  ERR_ABORTED: {
    when: 'The call was aborted by its AbortSignal.',
    advice: 'A write may still have been applied.',
  },
  ERR_SNAPSHOT: {
    when:
      'The snapshot of a scan expired. It is kept for a minute after each page, unless too much changes or ' +
      'the replica restarts.',
    advice: "Resume from the scan's cursor, or scan without a snapshot.",
  },
  ERR_FOLDED: {
    when:
      'A watch cannot resume: changes after its cursor may no longer be on record, such as deletes whose tombstones ' +
      'were dropped, or the replica lost its data.',
    advice: "Restart the watch from 'start', which reports every key and then the changes, or from 'now'.",
  },
  ERR_PRUNED: {
    when: 'A merge reads other keys, but the cluster does not retain their history.',
    advice: 'Merge without reading other keys, or create a cluster whose replicas are started with --history whole.',
  },
  ERR_PROCEDURE: {
    when:
      'A write or read requires a merge procedure that the replica does not have. In a simulation: a merge ' +
      'procedure is not deterministic.',
    advice:
      'Check its name and version, or register it with barista server --procedures or ' +
      'replica.procedures.register. Blocked operations then resume automatically.',
  },
  ERR_GONE: {
    when:
      'The write to restore or dismiss is in neither the log nor the conflict list: it was not made on that ' +
      'key, the same client overwrote it, or it was compacted. Or the kept history does not cover a time.',
    advice:
      'For a time, choose a later one, or keep history with `barista history --keep`. For a write, put its value again; it needs no dismissal.',
  },
  ERR_NOT_LOADED: {
    when: 'A device was asked for keys that it does not follow, or has not downloaded yet.',
    advice: 'Follow a prefix of the keys, and connect to a server once.',
  },
  ERR_CONFLICT: {
    when: 'A write of a device lost to another write, or did not apply to the value. It is listed in `device.problems`.',
    advice: 'Compare it with the current value, and then retry or dismiss it.',
  },
  ERR_TOKEN: {
    when: 'A session token or cursor is corrupt, or belongs to another version or cluster.',
    advice: 'Copy the complete token or cursor, or start without it.',
  },
  ERR_UNKNOWN_COMMAND: {
    when: 'A script contains an unknown command.',
    advice: '`barista help script-commands` lists the commands.',
  },
  ERR_SYNTAX: {
    when: 'A line of a script or batch has the wrong number of arguments or an invalid argument, or is not text.',
    advice: '`barista help script-commands` lists the arguments of each command.',
    several: true,
  },
  ERR_EXPECT: {
    when: 'The output of a command in a script differs from the `expect` lines after it.',
    advice: 'Correct the script, or accept the output with `barista test --update`.',
    several: true,
  },
  ERR_UNKNOWN_ID: {
    when: 'A command refers to a replica or client that does not exist.',
    advice: 'Check the ID.',
    several: true,
  },
  ERR_DUPLICATE_ID: {
    when: 'A command adds an ID that already exists.',
    advice: 'Choose another ID. Servers and clients share one namespace.',
  },
  ERR_INVALID_LINK: {
    when: 'A command links an ID with itself, or links two clients.',
    advice: 'Link two different replicas, or a client and a replica.',
  },
  ERR_PAUSED: {
    when: 'A command was sent to a paused replica.',
    advice: 'Resume it first.',
  },
  ERR_OPTION: {
    when: 'A command-line or library option is invalid.',
    advice: 'Nothing was done. Correct the option: see docs/guide for the library, or --help for a command.',
  },
  ERR_HISTORY: {
    when: 'A recorded history is empty, or has a truncated or invalid line.',
    advice: 'Record it again, or fix the line. The format is in docs/internals/formats/recorded-history.md.',
    several: true,
  },
  ERR_NO_CONTENT: {
    when: "No reachable replica has an attachment's content, although its reference has arrived.",
    advice:
      'Retry later: content replicates after its reference. If the replica or device that had it is lost, put ' +
      'the attachment again.',
  },
  ERR_CONTENT_MISMATCH: {
    when: "The transferred bytes do not match an attachment's hash. They were discarded.",
    advice: 'Retry, and do not change a file while it is being uploaded.',
  },
  ERR_NO_ROOM: {
    when: "There is no room for an attachment's content, or for a peer's snapshot.",
    advice:
      'Free some space, then put the attachment again; a snapshot continues by itself. No key has changed, and other writes continue.',
  },
  ERR_OUTPUT: {
    when: 'The output cannot be written to standard output or to the output file.',
    advice: 'Write the output to another location.',
    several: true,
  },
  ERR_STORAGE: {
    when: 'The storage of a replica cannot be read or written.',
    advice:
      "Free space on the replica's disk, or repair it; the replica retries automatically. A rejected write " +
      'may still be applied.',
  },
  ERR_CORRUPT: {
    when: 'A file in the data directory is corrupt.',
    advice:
      'Run `barista repair DIR` to see the damage. With --apply it keeps the data before the damage, and ' +
      'the replica fetches the rest from its peers.',
  },
  ERR_COPIED: {
    when: 'The data directory is a copy or a restored backup. Starting from it would lose later writes and reuse their IDs.',
    advice:
      'Start it with --new-incarnation (openReplica: newIncarnation), which keeps its data. A group member ' +
      'then needs barista group init or replace. If the original is still in use, also give the copy ' +
      'another ID: it then syncs only with the peers that you name.',
  },
  ERR_LOCKED: {
    when: 'Another process is using the data directory.',
    advice: 'Connect to the other process as a client (connect), stop it, or choose another directory.',
  },
  ERR_BUNDLE: {
    when: 'The file is not a bundle, is corrupt, truncated or unreadable, or does not have the required signature.',
    advice: 'Nothing was imported. Copy the bundle again, or export another.',
    several: true,
  },
  ERR_BUNDLE_GAP: {
    when: 'The bundle is incremental, and depends on writes that this replica does not have.',
    advice: 'Nothing was imported. Import the earlier bundles first, or export a full bundle without --since.',
  },
  ERR_ENGINE: {
    when: 'The database behind a hub is unreachable, or rejected a statement.',
    advice: 'Check the database and the URL in --engine. Sites keep their changes, and send them when it is back.',
  },
  ERR_HUB: {
    when: 'A hub is not initialized, has no such site or feed, or holds writes that a replica is missing.',
    advice: '`barista hub status` lists the sites, their feeds and their problems.',
    several: true,
  },
  ERR_INTERNAL: {
    when: 'An internal invariant was violated.',
    advice: 'This is a bug in Barista; please report it with this message.',
  },
} as const satisfies Readonly<Record<string, Entry>>;

/** Distinguishes causes that share an error code. Programs decide by code and reason, never by the message. */
export const REASONS = {
  'not-bootstrapped': '`ERR_GROUP`: the replica is configured for a group that has not been initialized yet.',
  'still-executing': '`ERR_SQL_BUSY`: the query was still executing when its time limit expired.',
  'result-lost': '`ERR_OUTCOME`: the write was applied once, but its result was not kept for a retry.',
  forgotten:
    '`ERR_OUTCOME`: a group no longer remembers whether it has executed the write. It does not execute a retry, so read the data.',
  'limit-reached':
    '`ERR_OVERLOADED`: the limit on databases or links is reached. Retrying does not help until one is removed.',
  paused: '`ERR_NOT_LINKED`: an operator has paused the link, with `barista throttle`.',
  locked: '`ERR_SQL_BUSY`: a transaction of another process holds the write lock.',
  'locked-by-caller': '`ERR_SQL_BUSY`: a transaction of the calling process holds the write lock.',
  'closed-by-caller': '`ERR_CLOSED`: the program closed its own client or replica.',
  'writes-lost': '`ERR_DEP`: the writes were lost with the replica that accepted them, so waiting does not help.',
  downloading: '`ERR_NOT_LOADED`: the device follows the keys, and waits for their first download.',
  'invalid-line': 'A line of an input file is invalid. The message starts with its number.',
  'line-too-long': '`ERR_SYNTAX`: a line of input exceeds the length limit.',
  'not-utf8': '`ERR_SYNTAX`: a line of input is not valid UTF-8.',
  'unmarked-utf16': '`ERR_SYNTAX`: the input looks like UTF-16 without a byte-order mark.',
} as const satisfies Readonly<Record<string, string>>;

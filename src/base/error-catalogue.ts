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
    when: 'No replica in reach holds what the session has seen or written elsewhere, and needs for this read or write.',
    advice: 'Try again in a moment, or reach another replica: they pass writes on by themselves.',
  },
  ERR_CONN: {
    when: 'There is no connection: nobody listens at the address, or it broke before the answer came.',
    advice:
      'Check the address, and that a replica runs there. A write may have taken effect if the connection broke: look before you repeat one that adds to what is there.',
  },
  ERR_TLS: {
    when: 'One side of a connection speaks TLS and the other does not, or one refuses the certificate of the other.',
    advice:
      'Check the certificates and the clocks on both sides: docs/operate/clusters.md says which certificate goes where.',
  },
  ERR_TIMEOUT: {
    when: 'No answer came in time.',
    advice:
      'The replica is busy, hangs or is out of reach. A write may have taken effect: look before you repeat one that adds to what is there.',
  },
  ERR_INVALID_ID: {
    when: 'The id of a replica or client, or the name of a cluster, is empty, too long, not UTF-8 or holds a control character.',
    advice: 'Ids are 1 to 256 bytes of UTF-8 without control characters.',
  },
  ERR_INVALID_KEY: {
    when: 'A key is empty, too long or not UTF-8.',
    advice: 'Keys are 1 to 4,096 bytes of UTF-8.',
  },
  ERR_INVALID_VALUE: {
    when: 'A value is too long, or not what the operation or the codec of the session takes, or the codec cannot read what is stored.',
    advice: 'Write a value that the operation takes, of at most 1,048,576 bytes.',
    several: true,
  },
  ERR_INVALID_TIME: {
    when: 'An accept time, a client time or an incarnation is out of range.',
    advice: 'Times are whole numbers from 0 to 9,007,199,254,740,991; incarnations start at 1.',
  },
  ERR_BATCH: {
    when: 'A batch has no writes or too many, writes a key twice, or takes too many bytes.',
    advice: 'A batch writes 1 to 128 keys, each once, in at most 1,048,576 bytes.',
    several: true,
  },
  ERR_CLIENT_TIME: {
    when: 'A client sent another operation under a client time that it had used, or repeated a write after a later one of its session.',
    advice:
      'If it was a repeat, the later write stands and nothing is to be done. A client that lost its counter needs a new id.',
  },
  ERR_CLOCK_EXHAUSTED: {
    when: 'The replica has no accept time left to give: one reached the largest exact integer.',
    advice: 'Found a new cluster, and find the machine whose clock was so far ahead.',
  },
  ERR_CLOCK_DRIFT: {
    when: "A write, or a client's session, is stamped further ahead of the replica's wall clock than the replica allows.",
    advice:
      'Set the clocks of the machines right; what waits goes on by itself. To take it at once, start the replica with --max-drift off (openReplica: maxDriftMs null).',
  },
  ERR_PROTOCOL: {
    when: 'A message is malformed, or says what cannot be.',
    advice:
      'Check that the address is that of a replica, and the versions on both sides. Messages are framed, binary and multiplexed, as barista.thrift describes.',
  },
  ERR_FRAME_TOO_LARGE: {
    when: 'A message is larger than a frame may be, or comes from something else than a replica.',
    advice: 'Send, or ask for, less at a time. If it is little already, no replica listens at that address.',
    several: true,
  },
  ERR_UNKNOWN_METHOD: {
    when: 'A call names a method that the replica does not have.',
    advice: 'Upgrade the replica. Methods are called Service:method, as in barista.thrift.',
  },
  ERR_OVERLOADED: {
    when: 'A queue, or the number of connections, calls, links or origins, is at its limit.',
    advice: 'Wait a moment and try again.',
  },
  ERR_CLUSTER_MISMATCH: {
    when: 'A replica, bundle, client or data directory is of another cluster.',
    advice: 'Only replicas of one cluster exchange writes: start them with the same --cluster.',
  },
  ERR_VERSION_MISMATCH: {
    when: 'Two replicas, or a replica and a bundle, have different protocol versions.',
    advice: 'Upgrade the replica with the older version.',
  },
  ERR_TIE_BREAK_MISMATCH: {
    when: 'Two replicas, or a replica and its data, break ties differently.',
    advice: 'Start every replica of the cluster with the same --tie-break.',
  },
  ERR_CLOCK_MISMATCH: {
    when: 'Two replicas, or a replica and its data, have clocks of different kinds.',
    advice: 'Start every replica of the cluster with the same --clock.',
  },
  ERR_HISTORY_MISMATCH: {
    when: 'Two replicas, or a replica and its data, differ in whether they keep their history whole.',
    advice: 'Start every replica of the cluster with the same --history.',
  },
  ERR_RETRY_WINDOW_MISMATCH: {
    when: 'Two replicas, or a replica and its data, have different retry windows.',
    advice: 'Start every replica of the cluster with the same --retry-window.',
  },
  ERR_IDENTITY: {
    when: 'The replica that asks or answers, or whose data or bundle it is, is not the one that was meant.',
    advice: 'Name the replica that is there, or go to the address of the one that you mean.',
    several: true,
  },
  ERR_FORGED_STAMPS: {
    when: 'A peer claims, or sends, writes of this replica that it never accepted: a copy of its data is or was in use.',
    advice:
      'The replica goes on under another incarnation by itself. End the copy, or start it with --new-incarnation and an id of its own.',
  },
  ERR_DENIED: {
    when: 'The caller, or a replica, has no right to what it asks for or brings.',
    advice:
      'Call as a user who has the right (--tls-cert, --token-file), or have it given: barista user add, or change.',
  },
  ERR_GROUP: {
    when: 'A replica takes part in no group, in another one, or cannot do there what it was asked.',
    advice:
      'Ask members of the group, all of which were started to keep SQL databases if you need some: `barista group status` names them.',
    several: true,
  },
  ERR_NO_MAJORITY: {
    when: 'A group has no leader in reach, or that hears no majority of the members.',
    advice:
      'Start the members that are away: barista group status names them. A change that failed so may have taken effect.',
  },
  ERR_NODE: {
    when: 'A change of a group cannot be made: a node or key is there already, is absent, or has another version.',
    advice: 'Nothing was changed. Read it again, and decide anew.',
  },
  ERR_SESSION: {
    when: 'A session of a group has ended: its client was silent for too long.',
    advice: 'Its nodes are gone. Stop what rested on them, and begin another session.',
  },
  ERR_SQL: {
    when: 'SQLite refuses a statement. `errcode` is its own code, and the message its own.',
    advice: 'Nothing of the statement took effect. Correct it, and send it again.',
  },
  ERR_SQL_BUSY: {
    when: 'A statement waits for the transaction of another client, or takes longer than its time limit.',
    advice: 'Try again in a moment, or give it more time: timeoutMs.',
  },
  ERR_TRANSACTION: {
    when: 'A transaction is over: the leader changed, or its client was silent for too long.',
    advice: 'Nothing of it took effect. Begin again from its first statement.',
  },
  ERR_OUTCOME: {
    when: 'A change was sent to the group, and no answer came back: it may have taken effect, or may yet.',
    advice: 'Look whether it is there before you repeat it.',
  },
  ERR_RETIRED: {
    when: 'The replica that asks was retired: the others no longer wait for it.',
    advice: 'It takes a new incarnation by itself, and hands on its writes. If it does not, restart it.',
  },
  ERR_BEHIND: {
    when: 'The replica that asks, or answers, must first take over what the other has folded.',
    advice:
      'Wait: it catches up by itself while it is linked with the others. To read several keys meanwhile, ask another replica, or one key at a time.',
  },
  ERR_NOT_LINKED: {
    when: 'One of two replicas has no link to the other, or it was cut.',
    advice: 'Link the two replicas first.',
  },
  ERR_PORT_IN_USE: {
    when: 'Another process listens on the port.',
    advice:
      'Choose another port, or 0 for one that is free; cleanup-ports.sh ends replicas that an earlier run left behind.',
  },
  ERR_START: {
    when: 'A replica process ended, or said nothing, before it listened.',
    advice: 'Mend what its last words say, and start it again.',
  },
  ERR_DIED: {
    when: 'A replica process ended without having been told to.',
    advice: 'Its last words are on standard error. Start it again.',
  },
  ERR_CLOSED: {
    when: 'A connection, replica or cluster was used after it was closed, or closed while a call was under way.',
    advice: 'Open it again.',
  },
  ERR_ABORTED: {
    when: "A call's AbortSignal fired before it was answered.",
    advice: 'A write may have taken effect all the same.',
  },
  ERR_SNAPSHOT: {
    when: 'The state that a scan began in is not held any more: for a minute after a page, unless too much changes or the replica restarts.',
    advice: 'Go on from the cursor of the scan, or scan without a snapshot.',
  },
  ERR_FOLDED: {
    when: 'A watch was away for longer than two retry windows, so changes that it had not heard of may have left the log; or the replica that told it lost its data.',
    advice: "Begin the watch again: from 'start', which reports every key and then the changes, or from now.",
  },
  ERR_PRUNED: {
    when: 'A merge reads other keys, in a cluster that does not keep what stood under them.',
    advice:
      'Merge without reading other keys, or found a cluster that keeps its history: start its replicas with --history whole.',
  },
  ERR_PROCEDURE: {
    when: 'A write, or what a read would show, needs a merge procedure that the replica does not have. In a simulation: a merge procedure is not a function of the conflict alone.',
    advice:
      'Check its name and version, or register it at the replica: barista server --procedures, or replica.procedures.register. Everything that waits for it then goes on by itself.',
  },
  ERR_GONE: {
    when: 'A write that is to be restored or dismissed is neither in the log nor a conflict that is kept: it was never made on that key, its own client overwrote it, or it was compacted.',
    advice: 'To restore it, put the value again. A conflict that is gone needs no dismissal.',
  },
  ERR_TOKEN: {
    when: 'A session token, or the cursor of a scan, a watch or conflicts, is damaged, of another version or of another cluster.',
    advice: 'Copy it whole from where it was made, or begin without it.',
  },
  ERR_UNKNOWN_COMMAND: {
    when: 'A script has a command that does not exist.',
    advice: '`barista master --help` lists the commands.',
  },
  ERR_SYNTAX: {
    when: 'A line of a script or batch has the wrong number of words, a word that does not fit, or is not text.',
    advice: '`barista master --help` says what each command takes.',
    several: true,
  },
  ERR_UNKNOWN_ID: {
    when: 'A command names a replica or client that is not there.',
    advice: 'Check the id.',
    several: true,
  },
  ERR_DUPLICATE_ID: {
    when: 'A command joins an id that is there already.',
    advice: 'Choose another id: servers and clients share them.',
  },
  ERR_INVALID_LINK: {
    when: 'A command links an id with itself, or two clients.',
    advice: 'Link two different replicas, or a client and a replica.',
  },
  ERR_PAUSED: {
    when: 'A command asks something of a replica that is paused.',
    advice: 'Resume it first.',
  },
  ERR_OPTION: {
    when: 'An option, of the command line or of the library, is wrong.',
    advice: 'Nothing was done. Correct the option: docs/guide has those of the library, --help those of a command.',
  },
  ERR_HISTORY: {
    when: 'A recorded history cannot be read: it is empty, or a line is cut off or not what it should be.',
    advice: 'Record it again, or mend the line: docs/reference/formats/recorded-history.md says what each holds.',
    several: true,
  },
  ERR_OUTPUT: {
    when: 'Results cannot be written to standard output, or to the file they were to go to.',
    advice: 'Write them to another place.',
    several: true,
  },
  ERR_STORAGE: {
    when: 'The storage of a replica cannot be read or written.',
    advice:
      'Make room on the disk of the replica, or mend it; the replica tries again by itself. A write that was refused may take effect all the same.',
  },
  ERR_CORRUPT: {
    when: 'A file of the data directory is not what was written there.',
    advice:
      '`barista repair DIR` says what is damaged, and with --apply keeps what is before the damage; the replica then fetches from its peers what they hold.',
  },
  ERR_COPIED: {
    when: 'The data directory is a copy, or was restored from a backup: what the replica wrote since would be forgotten, and its stamps given twice.',
    advice:
      'Start it with --new-incarnation (openReplica: newIncarnation), which keeps its data; a member of a group then needs barista group found or replace. If the original is still in use, give this one another id too.',
  },
  ERR_LOCKED: {
    when: 'Another process uses the data directory.',
    advice: 'Speak to the other process as a client (connect), end it, or choose another directory.',
  },
  ERR_BUNDLE: {
    when: 'A file is no bundle, is damaged or cut off, is not signed as demanded, or cannot be read.',
    advice: 'Nothing was taken from it. Copy the bundle again, or export another.',
    several: true,
  },
  ERR_BUNDLE_GAP: {
    when: 'A bundle was made for replicas that hold more than this one.',
    advice:
      'Nothing was taken from it. Import the bundles that came before it first, or export one without --since, which any replica can import.',
  },
  ERR_INTERNAL: {
    when: 'Something that should be impossible happened.',
    advice: 'This is a bug in Barista; please report it with this message.',
  },
} as const satisfies Readonly<Record<string, Entry>>;

/** Distinguishes causes that share an error code. Programs decide by code and reason, never by the message. */
export const REASONS = {
  'not-bootstrapped': '`ERR_GROUP`: the replica is configured for a group that has not been founded yet.',
  'still-executing': '`ERR_SQL_BUSY`: the query was still executing when its time limit expired.',
  locked: '`ERR_SQL_BUSY`: a transaction of another process holds the write lock.',
  'locked-by-caller': '`ERR_SQL_BUSY`: a transaction of the calling process holds the write lock.',
  'closed-by-caller': '`ERR_CLOSED`: the program closed its own client or replica.',
  'invalid-line': 'A line of an input file is invalid. The message starts with its number.',
  'line-too-long': '`ERR_SYNTAX`: a line of input exceeds the length limit.',
  'not-utf8': '`ERR_SYNTAX`: a line of input is not valid UTF-8.',
  'unmarked-utf16': '`ERR_SYNTAX`: the input looks like UTF-16 without a byte-order mark.',
} as const satisfies Readonly<Record<string, string>>;

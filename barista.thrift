/**
 * Barista on the wire: Apache Thrift, framed transport, binary protocol, the three services multiplexed on one port under their own names
 * ("KeyValue:get"). A stock Thrift client in any language can talk to a replica.
 *
 * Every method takes one request and returns one reply, so that both can grow by optional fields. Times are whole numbers from 0 to 2^53 -
 * 1. Strings are UTF-8. A failed call answers with `Failure`. Outcomes that the protocol expects (an absent key, a replica that lacks
 * something the session needs) are part of the reply. A frame is at most 16 MiB, a list at most 65,536 elements. Ids and cluster names are
 * 1 to 256 bytes without control characters; hosts 1 to 255 bytes.
 */
namespace * barista

/** A replica in one life of its storage. */
struct Origin {
  /** The operator's name for the replica: 1 to 256 bytes. */
  1: required string id
  /** From 1; never repeats for that id, fixed when the replica's storage is created. */
  2: required i64 incarnation
}

/** Orders a write the same everywhere: by accept time, then by origin. */
struct AcceptStamp {
  /** The origin's clock reading given to the write; strictly increasing per origin. */
  1: required i64 acceptTime
  2: required Origin origin
}

/** One entry of a version vector. */
struct VectorEntry {
  1: required Origin origin
  /** The highest accept time known of it; 0 if it has no writes yet. */
  2: required i64 acceptTime
}

/**
 * Origin -> highest accept time; no origin twice.
 *
 * Replicas send long vectors, and the lists of a Report, as deltas in `pull`, `news`, `beginImport` and `importBatch`. Other clients can
 * ignore this: deltas are negotiated for each TCP connection, by flags in the third byte of a message, which Thrift leaves unused.
 *
 *  - Flag 4 of a call: the caller accepts deltas. The server may then send them. The client may send them once it has received some.
 *  - Flag 8 of a call or reply: the frame ends with a trailer, after the message. It consists of the deltas, their length in bytes (i32),
 *    and their Compression (1 byte). The receiver applies it even if it ignores the message. An invalid trailer ends the connection.
 *
 * A trailer yields 1 to 8 tables. In the message, a list<i32> with the index of a table, from 0, replaces the list that the table holds.
 * No table is used twice. A table has at most 16,384 rows, each with a distinct origin and with columns of whole numbers. Each direction
 * of a connection has six slots, which are empty at first, and keep the last table stored in them:
 *
 *  - 0 to 3: a VersionVector. Its column is `acceptTime`.
 *  - 4: `Report.attestations`. Its columns are `clock`, `held`, `view`, and `edition` + 1, or 0 if that is absent.
 *  - 5: `Report.retired`, without columns.
 *
 * The first trailer of the server also initializes the client's direction, with the same slots. Uncompressed, the deltas are the number of
 * tables, and then for each table, with numbers and strings as in PackedWrites:
 *
 *  - the slot in which to store it
 *  - its base: 0 for an empty table, or 1 + a slot of the same kind
 *  - the number of rows to remove from the base; for each, the number of rows kept since the last removed one
 *  - the number of rows to append, which hold zeros; for each, the id as a string and the incarnation
 *  - for each column: the number of changed rows; for each, twice the number of unchanged rows since the last changed one, plus 1 if its
 *    value decreases; then for each, the amount of the change
 */
typedef list<VectorEntry> VersionVector

/** Sets the key to a value. */
struct PutOperation {
  /** At most 1 MiB; may be empty. */
  1: required binary value
}

/** Makes the key absent. */
struct DeleteOperation {
}

/**
 * Adds to a number: a value of decimal digits, a minus before them if it is less than 0, no zeros before the first digit.
 * An absent key counts as 0. Takes no effect if the value is no such number, or the sum would not be within 2^53 - 1.
 */
struct IncrementOperation {
  /** Within 2^53 - 1. */
  1: required i64 by
}

/** Puts bytes after those of the value; an absent key counts as empty. Takes no effect if that came to more than 1 MiB. */
struct AppendOperation {
  /** At most 1 MiB. */
  1: required binary bytes
}

/**
 * Adds a member to a set: a value that is a JSON array of strings, in UTF-8. It is written without spaces, each member once,
 * ascending by code point, and read in any order and spacing. An absent key counts as empty. Takes no effect if the member is
 * there, the value is no such array, or would come to more than 1 MiB.
 */
struct SetAddOperation {
  /** At most 4 KiB; may be empty. */
  1: required string member
}

/** Removes a member from a set. Takes no effect if it is not there. */
struct SetRemoveOperation {
  1: required string member
}

/** Sets the key to a value, if it is absent. */
struct PutIfAbsentOperation {
  1: required binary value
}

/** Sets the key to a value that stays for a time, or until something else is written. */
struct PutForOperation {
  /** At most 1 MiB; may be empty. */
  1: required binary value
  /** For how many milliseconds it stays: from 1 to ten years (315,360,000,000). */
  2: required i64 ttlMs
  /**
   * The accept time from which on the value is gone, everywhere: `ttlMs` after the operation's first accept time. Replicas set it as they
   * accept the write; no client sends it. With a hybrid clock it is milliseconds since 1970 times 2,048.
   */
  3: optional i64 expires
}

/** Does the same if the key is absent, or its value has expired. */
struct PutIfAbsentForOperation {
  1: required binary value
  2: required i64 ttlMs
  3: optional i64 expires
}

/**
 * Sets the key to a value if the writer finds there what it expects. Else a merge procedure makes a value of both, or leaves the key as it
 * is. If neither `expected` nor `expectsAbsent` is set the procedure always decides. A replica that lacks the procedure refuses the write
 * (ERR_PROCEDURE). See docs/reference/guarantees.md, "Merge procedures".
 */
struct MergeOperation {
  /** `name@version`: lower-case letters, digits and hyphens, and a whole number from 1. */
  1: required string procedure
  /** At most 1 MiB, together with `expected` and the name. */
  2: required binary value
  3: optional binary expected
  /** True if the key is expected to be absent; then `expected` is not set. */
  4: optional bool expectsAbsent
  /**
   * Other keys, 1 to 16, each once. The procedure is given their values where the write stands. Only in clusters whose history is WHOLE
   * (else ERR_PRUNED). The keys count towards the size of the value.
   */
  5: optional list<string> reads
}

/** Sets the key to the result of operations that were folded. Only replicas make it. */
struct TotalOperation {
  1: required binary value
}

/** Does the same with a value that expires at an accept time. */
struct TotalUntilOperation {
  1: required binary value
  2: required i64 expires
}

/**
 * Says what a write does to its key; exactly one field is set. All but `put`, `putFor`, `remove` and the totals read the value where the
 * write has its place in the order. So they do the same at every replica.
 */
union Operation {
  1: PutOperation put
  /** `delete` is a reserved word. */
  2: DeleteOperation remove
  3: IncrementOperation increment
  4: AppendOperation append
  5: SetAddOperation setAdd
  6: SetRemoveOperation setRemove
  7: PutIfAbsentOperation putIfAbsent
  8: TotalOperation total
  9: MergeOperation merge
  10: PutForOperation putFor
  11: PutIfAbsentForOperation putIfAbsentFor
  12: TotalUntilOperation totalUntil
}

/** A call that failed, with a code of docs/reference/errors.md. */
exception Failure {
  /** Stable; for programs. */
  1: required string code
  /** Says what was wrong; for people. */
  2: required string message
  /** Says what to do about it. */
  3: required string advice
  /** The specific cause, for programs: a reason of docs/reference/errors.md. Clients ignore values that they do not know. */
  4: optional string reason
}

// ---------------------------------------------------------------------------------------------------- for clients

/** Sets a key. */
struct PutRequest {
  /** The client's id: 1 to 256 bytes. A client that loses its counter takes a new id. */
  1: required string client
  /** The client's own counter. (client, clientTime) names the write: a retry carries the same pair and takes effect once. */
  2: required i64 clientTime
  /** 1 byte to 4 KiB. */
  3: required string key
  /** At most 1 MiB; may be empty. */
  4: required binary value
  /** The highest accept time the session has read or written; the new write is stamped after it. Absent: 0. */
  5: optional i64 after
  /** The writes that the replica must hold before it may take this one (writes-follow-reads, monotonic-writes). */
  6: optional VersionVector needs
}

/** Makes a key absent. The fields are those of PutRequest. */
struct DeleteRequest {
  1: required string client
  2: required i64 clientTime
  3: required string key
  4: optional i64 after
  5: optional VersionVector needs
}

/** Any operation on a key, but `total`. The other fields are those of PutRequest. */
struct WriteRequest {
  1: required string client
  2: required i64 clientTime
  3: required string key
  4: required Operation operation
  5: optional i64 after
  6: optional VersionVector needs
}

/** One operation of a batch. */
struct BatchPart {
  1: required string key
  /** Any but `total`. */
  2: required Operation operation
}

/**
 * Writes several keys as one atomic write. It has one stamp, so reads of several keys show all of it or nothing, at every replica. A batch
 * that breaks a limit is refused with ERR_BATCH. The other fields are those of PutRequest.
 */
struct BatchRequest {
  1: required string client
  2: required i64 clientTime
  /** 1 to 128 parts, each on a key of its own. Keys and operations take at most 1 MiB together. */
  3: required list<BatchPart> parts
  4: optional i64 after
  5: optional VersionVector needs
}

/** ERR_DEP: the replica lacks something the session needs. */
struct MissingReply {
  1: required VersionVector missing
}

/** Exactly one field is set. */
union WriteReply {
  /** Accepted here; the stamp goes into the session. */
  1: AcceptStamp accepted
  /** ERR_DEP: the part of `needs` that the replica lacks. Nothing was written. */
  2: MissingReply missing
}

/** Reads a key. */
struct GetRequest {
  /** 1 byte to 4 KiB. */
  1: required string key
  /** The writes that the session needs for this key (read-your-writes, monotonic-reads). */
  2: optional VersionVector needs
  /**
   * The highest `expired` that the session was told (monotonic-reads). Values that expire by then are gone for the session, also if the
   * replica's clock is behind. Absent: none.
   */
  3: optional i64 asOf
}

/** A value and the write it comes from. */
struct FoundReply {
  1: required binary value
  /** The stamp of the last write that changed the value. Goes into the session. */
  2: required AcceptStamp stamp
  /**
   * Set if the value rests on more writes than that one: the last of them of each origin. Goes into the session, beside the key's earlier
   * needs.
   */
  3: optional VersionVector basis
  /** The accept time from which on the key is absent, unless something is written before. */
  4: optional i64 expires
  /**
   * The time that the replica's wall clock will show at `expires`, as an accept time. Absent if it is the same, since the replica's clock
   * is not ahead.
   */
  5: optional i64 endsAt
}

/** ERR_KEY: the key is absent. */
struct AbsentReply {
  /**
   * Set if a value expired: the accept time at which it did. Goes into the session, which writes after that time, and reads as of no
   * earlier.
   */
  1: optional i64 expired
}

/** Exactly one field is set. `missing` is tested before `absent`. */
union GetReply {
  1: FoundReply found
  2: AbsentReply absent
  3: MissingReply missing
}

/**
 * Reads several keys as they are in one state, with all of a batch or nothing of it. A replica that takes over another's base
 * store, key by key, refuses with ERR_BEHIND meanwhile, unless it is one key.
 */
struct GetManyRequest {
  /** At most 1,024. */
  1: required list<string> keys
  /** The writes that the session needs for all of these keys. */
  2: optional VersionVector needs
  /** As of a GetRequest. */
  3: optional i64 asOf
}

/** Exactly one field is set. */
union Lookup {
  1: FoundReply found
  2: AbsentReply absent
}

struct Lookups {
  /** One for each key, in the order of the request. */
  1: required list<Lookup> lookups
  /** The highest `expired` of all absent keys; their AbsentReply has none here. */
  2: optional i64 expired
}

/** Exactly one field is set. Values of more than 8 MiB together are refused with ERR_FRAME_TOO_LARGE. */
union GetManyReply {
  1: Lookups values
  2: MissingReply missing
}

/** Asks for the next page of a range of keys, by their UTF-8 bytes. Refused with ERR_BEHIND as GetManyRequest is. */
struct ScanRequest {
  /** Absent: from the first key there is. */
  1: optional string atLeast
  /** Absent: to the last key there is. */
  2: optional string below
  /** True: from the last key of the range on. */
  3: required bool reverse
  /** `upTo` of the page before; absent for the first page. */
  4: optional string after
  /** At most so many entries, from 1 (more than 4,096 means 4,096); a page also ends at about 1 MiB. */
  5: required i32 entriesMax
  /** True to have the pages that follow show the state that this one does. */
  6: required bool hold
  /** `snapshot` of the page before: the state to go on in. Refused with ERR_SNAPSHOT if it is not held any more. */
  7: optional i64 snapshot
  /** The writes that the session needs for the range; ignored with a snapshot. */
  8: optional VersionVector needs
  /** As in a GetRequest; ignored with a snapshot. */
  9: optional i64 asOf
}

struct ScanEntry {
  1: required string key
  2: required binary value
  3: required AcceptStamp stamp
  /** As of a FoundReply. */
  4: optional VersionVector basis
  5: optional i64 expires
  6: optional i64 endsAt
}

/** All of one state. */
struct ScanPage {
  /** In the order that was asked for. There may be none, though keys are left. */
  1: required list<ScanEntry> entries
  /** The last key the page speaks for; absent if no key is left. */
  2: optional string upTo
  /** Names the state, which is held for a minute, if that was asked for and keys are left. */
  3: optional i64 snapshot
  /** As of an AbsentReply: the highest of the keys that the page leaves out. */
  4: optional i64 expired
}

/** Exactly one field is set. */
union ScanReply {
  1: ScanPage page
  2: MissingReply missing
}

/** Asks whether the replica holds something, and to wait until it does. */
struct HoldsRequest {
  1: required VersionVector needs
  /** The answer waits for about so many milliseconds for the rest to come, at most 30,000; 0: it does not. */
  2: required i32 budgetMs
}

struct HoldsReply {
  /** The writes that the replica still lacks; absent if there are none. */
  1: optional VersionVector missing
  /**
   * The accept time that it is at the replica; set if `needs` is empty. A session that writes after that time (`after`) allows replicas to
   * drop the values that it overwrites.
   */
  2: optional i64 now
}

/** Asks how far a write has come, and to wait until it has come further. */
struct WriteStateRequest {
  1: required AcceptStamp stamp
  /** Answer once so many replicas are known to hold the write; 0: do not wait for that. */
  2: required i32 holders
  /** True: answer once the write is stable. */
  3: required bool stable
  /** The answer waits for about so many milliseconds, at most 30,000; 0: it does not. */
  4: required i32 budgetMs
}

/** How far a write has come, as far as the replica knows. */
struct WriteStateReply {
  /** The replicas that hold it on disk. */
  1: required list<Origin> holders
  /** The members that are not known to hold it. */
  2: required list<Origin> waitsFor
  /** True if every member holds it. */
  3: required bool stable
}

/** The place of a watch. The client keeps it; a replica keeps nothing of a watch. */
struct WatchCursor {
  /** Per origin, the accept time up to which its writes were told, or were there when the watch began. */
  1: required VersionVector told
  /**
   * The watch goes on only at a replica that holds all of this. If both are empty nothing was told, and the watch begins with all that is
   * there.
   */
  2: required VersionVector target
  /** Set while a base store is told: the highest accept time that is folded into it. */
  3: optional i64 base
  /** The last key of the base store that was told; absent if none was. */
  4: optional string after
}

/** Begins with the writes that the replica does not claim to hold yet. */
struct FromNow {
}

/** Exactly one field is set. */
union WatchFrom {
  1: FromNow now
  /** Begins with the writes after this one, and those that the replica does not claim to hold yet, wherever they will stand. */
  2: AcceptStamp stamp
  /** On from there. */
  3: WatchCursor cursor
}

/** Asks for the next changes. */
struct WatchRequest {
  /** The keys to watch begin so; absent: all keys. */
  1: optional string prefix
  2: required WatchFrom position
  /** The writes that the session needs of those keys. */
  3: optional VersionVector needs
  /**
   * The most changes of a reply, 1 to 4,096; a higher number means 4,096. A reply also ends at about 1 MiB. But all parts of an atomic
   * batch come in one reply, next to each other.
   */
  4: required i32 changesMax
  /** With a cursor, how many milliseconds the answer may wait for a change: 0 to 30,000. */
  5: required i32 budgetMs
  /** Names the watch, 1 to 256 bytes. The next request under that name ends one that still waits. */
  6: optional string name
}

/** A write that takes effect. It is told once. */
struct WatchChange {
  1: required string key
  2: required AcceptStamp stamp
  /** The client that wrote. */
  3: required string client
  /** The value of the key now; absent if the key is. */
  4: optional binary value
  /** The write that the value comes from, or that deleted it. */
  5: required AcceptStamp standing
  /** True if the value rests on this write; false if one that stands after it overwrites it. */
  6: required bool stands
  /** True if it stands before a write on its key that was told of already, or was accepted anew under another stamp. */
  7: required bool reordered
  /** The value that the write set, if that does not stand. Absent if it does, or if the write deleted the key. */
  8: optional binary lost
  /** As of a FoundReply. */
  9: optional VersionVector basis
  /** The accept time from which on the value is gone. No change tells of that. */
  10: optional i64 expires
}

struct WatchChanges {
  /** In the order of their stamps; those of a base store, by key. There may be none, though more are left. */
  1: required list<WatchChange> changes
  /** The place of the watch after these changes. */
  2: required WatchCursor cursor
  /** True if more may be left: ask again at once. */
  3: required bool more
}

/** Exactly one field is set. */
union WatchReply {
  1: WatchChanges changes
  /** ERR_DEP: the part of the cursor's target, the stamp or `needs` that the replica lacks. */
  2: MissingReply missing
}

/** Asks for the writes on a key that the replica still holds. */
struct HistoryRequest {
  1: required string key
  /** The last write of the page before; the page begins after it. Absent: with the first write. */
  2: optional AcceptStamp after
  /** Only the write of this stamp. Absent: all. */
  3: optional AcceptStamp only
  /** The most writes of a page, 1 to 4,096; a higher number means 4,096. A page also ends at about 1 MiB. */
  4: required i32 writesMax
  /** The writes that the session needs for the key. */
  5: optional VersionVector needs
}

/** A write, and the client that wrote it. */
struct WriteName {
  1: required AcceptStamp stamp
  2: required string client
}

/** The write has a part in what is under its key. */
struct Stands {
}

/** The write took effect, and the one that is named, which stands after it, overwrote it. */
struct Overwritten {
  1: required WriteName by
}

/** Why a write changed nothing where it stands. */
enum NoEffectRule {
  /** The operation took effect already, under the stamp that is named. */
  REPEAT = 1
  /** It is a retry of an operation that its client has overwritten by the one that is named, which stands before it. */
  OUTDATED = 2
  /** A replica of edition 1 or 2 accepted it a second time, under the stamp that is named. */
  ANEW = 3
  /** The set is already as the operation wants it: the member is there, or is not. */
  MET = 4
  /** It does not apply to the value that it finds, which the named write left; or its procedure leaves that value. */
  INAPPLICABLE = 5
}

/** The write changed nothing where it stands. */
struct NoEffect {
  1: required NoEffectRule rule
  /** Absent where nothing was written before. */
  2: optional WriteName by
}

/** The fate cannot be told here: the write is, or rests on, a merge whose procedure the replica lacks. */
struct UnknownFate {
  /** The procedure. */
  1: required string lacks
}

/** The write took effect, and its value has expired since. */
struct Expired {
}

/** The fate of a write among all that the replica holds of its key; exactly one field is set. */
union Fate {
  1: Stands stands
  2: Overwritten overwritten
  3: NoEffect noEffect
  4: UnknownFate unknown
  5: Expired expired
}

/** How far a write has come, as far as the replica knows. */
enum Stage {
  /** A transfer that is under way has brought it. The replica does not claim it yet. */
  RECEIVED = 1
  /** Claimed: on disk here, and given to others. */
  ACCEPTED = 2
  /** Every member holds it. */
  STABLE = 3
}

struct PastWrite {
  1: required AcceptStamp stamp
  2: required string client
  3: required Operation operation
  4: required Fate fate
  5: required Stage stage
  /** Set if a replica of edition 1 or 2 accepted it a second time. */
  6: optional bool resubmitted
  /** Set if a client that had seen the write has overwritten it, and its value is gone. `operation` then means nothing. */
  7: optional bool replaced
  /** Set in the answer to `only` if the write was applied after later, compacted writes. It still counts, and must not be restored. */
  8: optional bool late
}

/** The value of the folded writes on a key. */
struct PastBase {
  /** The stamp of the last folded write that has a part in the value. */
  1: required AcceptStamp stamp
  2: required string client
  /** Sets the value; `total` if several writes came to it. */
  3: required Operation operation
  4: required Fate fate
}

struct HistoryPage {
  /** Only on the first page; absent if nothing is folded there. */
  1: optional PastBase base
  /** In the total order. */
  2: required list<PastWrite> writes
  /** True if writes are left after these. */
  3: required bool more
}

/** Exactly one field is set. */
union HistoryReply {
  1: HistoryPage page
  /** ERR_DEP. */
  2: MissingReply missing
}

/** Says up to where conflicts were told. The client keeps it; a replica keeps nothing of it. */
struct ConflictCursor {
  /** All conflicts among the writes that this covers were told. */
  1: required VersionVector told
  /** Only a replica that holds all of this can go on. */
  2: required VersionVector target
  /** Set if some conflicts among the writes that `target` covers were told too: those whose loser stands at or before this write. */
  3: optional AcceptStamp after
}

/** Begins with all conflicts that are in the log. */
struct FromStart {
}

/** Exactly one field is set. */
union ConflictsFrom {
  1: FromStart start
  /** Skips the conflicts that are there. The reply says where to go on from. */
  2: FromNow now
  /** Begins with conflicts of writes after this one, and of writes that the replica does not claim to hold yet. */
  3: AcceptStamp stamp
  /** Goes on from there. The cursor of a watch of the same prefix will do, too. */
  4: ConflictCursor cursor
}

/** Asks for the next conflicts. */
struct ConflictsRequest {
  /** The keys to look at begin so; absent: all keys. */
  1: optional string prefix
  2: required ConflictsFrom position
  /** The writes that the session needs of those keys. */
  3: optional VersionVector needs
  /** The most conflicts of a reply, 1 to 4,096; a higher number means 4,096. A reply also ends at about 1 MiB. */
  4: required i32 conflictsMax
}

/** The rule by which a write lost. */
enum LossRule {
  /** A put or a delete of another client, which stands after it, took its effect away. */
  OVERWRITTEN = 1
  /** It does not apply to what it finds where it stands. */
  INAPPLICABLE = 2
}

/** Whether two writes were made apart. */
enum Concurrent {
  /** The one that stands later was accepted by a replica that did not show the other, or did not claim it. */
  YES = 1
  /** It had accepted it itself. */
  NO = 2
  UNKNOWN = 3
}

/** A write that lost, and the write that it lost to. */
struct Conflict {
  1: required string key
  2: required WriteName lost
  3: required Operation operation
  4: required LossRule rule
  /** Absent only where an operation does not apply to a key that nobody ever wrote. */
  5: optional WriteName winner
  6: required Concurrent concurrent
  /** Set if the write arrived after later ones were compacted, and was applied after them. `rule` is then INAPPLICABLE. */
  7: optional bool late
}

struct Conflicts {
  /** In the order of the losers' stamps. There may be none, though more are left; there is none unless it goes on from a cursor. */
  1: required list<Conflict> conflicts
  /** The place after these conflicts. */
  2: required ConflictCursor cursor
  /** True if more may be left: ask again at once. */
  3: required bool more
}

/** Exactly one field is set. */
union ConflictsReply {
  1: Conflicts conflicts
  /** ERR_DEP: the part of the cursor's target, the stamp or `needs` that the replica lacks. */
  2: MissingReply missing
}

/** Says who calls, on a connection that is secured with TLS and has shown no certificate. */
struct AuthenticateRequest {
  /** As `barista user add` prints it: the user's name, a colon and a secret. At most 512 bytes. */
  1: required string token
}

struct AuthenticateReply {
  /** The user whose token it is. */
  1: required string user
}

/** The methods for clients. */
service KeyValue {
  WriteReply put(1: PutRequest request) throws (1: Failure failure)
  /** Deletes a key (`delete` is a reserved word). Deleting what is absent is a write like any other. */
  WriteReply remove(1: DeleteRequest request) throws (1: Failure failure)
  /** Does any operation, also those of `put` and `remove`. */
  WriteReply write(1: WriteRequest request) throws (1: Failure failure)
  /** Writes several keys as one atomic write. */
  WriteReply batch(1: BatchRequest request) throws (1: Failure failure)
  GetReply get(1: GetRequest request) throws (1: Failure failure)
  GetManyReply getMany(1: GetManyRequest request) throws (1: Failure failure)
  ScanReply scan(1: ScanRequest request) throws (1: Failure failure)
  /** Answers when the replica holds what is needed, or when the budget is spent. */
  HoldsReply holds(1: HoldsRequest request) throws (1: Failure failure)
  /** Answers when the write has come as far as is asked, or when the budget is spent. */
  WriteStateReply writeState(1: WriteStateRequest request) throws (1: Failure failure)
  /** Answers when there is a change, or when the budget is spent. ERR_FOLDED if the watch cannot go on from its cursor. */
  WatchReply watch(1: WatchRequest request) throws (1: Failure failure)
  HistoryReply history(1: HistoryRequest request) throws (1: Failure failure)
  /** ERR_BEHIND while the replica takes over a base store. Editions 1 and 2 answer ERR_FOLDED for an old cursor. */
  ConflictsReply conflicts(1: ConflictsRequest request) throws (1: Failure failure)
  /** All further calls of the connection are those of the token's user. ERR_DENIED if the token is not valid. */
  AuthenticateReply authenticate(1: AuthenticateRequest request) throws (1: Failure failure)
}

// ------------------------------------------------------------------------------------------------ between replicas

/** Nothing to say. Not named `Empty`, as that is a reserved word in PHP. */
struct EmptyMessage {
}

/** On equal accept times, which origin stands later in the total order and so wins. */
enum TieBreak {
  HIGHER = 1
  LOWER = 2
}

/** How accept times are made. */
enum ClockKind {
  /** A counter. */
  LOGICAL = 1
  /** A hybrid logical clock: wall-clock milliseconds * 2048 + a counter. */
  HYBRID = 2
}

/** Whether a write may leave the log before it is folded. */
enum HistoryKind {
  /** Writes that their own client has overwritten may leave the log. */
  PRUNED = 1
  /** No write may, so that operations can read other keys than the one they change. */
  WHOLE = 2
}

/** The terms that all replicas of a cluster share. Peers with other terms refuse each other. */
struct ClusterTerms {
  1: required i32 protocol
  2: required string cluster
  3: required TieBreak tieBreak
  4: required ClockKind clock
  /**
   * For how long after it first sent an operation a client may send it again and have it take effect once. In
   * milliseconds; with a logical clock, in accept times.
   */
  5: required i64 retryWindowMs
  /** Absent: PRUNED. */
  6: optional HistoryKind history
}

/** Where an interrupted transfer stands. */
struct Resume {
  /** Per origin, the accept time up to which batches were received. */
  1: required VersionVector received
  /** The responder's `seen` of the last batch; `received` is meaningful only where this is dominated. */
  2: required VersionVector target
}

/** Where the transfer of a base store stands. */
struct StoreCursor {
  /** Names the base store: the highest accept time that is folded into it. */
  1: required i64 time
  /** The last key that was taken; absent if none was. */
  2: optional string after
}

/** Asks for the digest of the next `keysMax` keys after `after`, or from the first. */
struct CompareRequest {
  1: optional string after
  2: required i32 keysMax
}

/** One step of anti-entropy: the requester says what it has, the responder keeps nothing between two steps. */
struct PullRequest {
  1: required ClusterTerms terms
  /** The replica that asks. */
  2: required Origin sender
  /** The id of the replica that is meant. */
  3: required string recipient
  /** The writes that the requester may claim to hold. */
  4: required VersionVector seen
  5: optional Resume resume
  /** Set while the base store of a responder is being taken. */
  6: optional StoreCursor store
  /** True to ask for the members' attestations. */
  7: required bool report
  /** The requester stamps nothing at or below this accept time any more; 0 if it does not say. */
  8: required i64 clock
  /** Grows with each start of the requester's process: two that take turns run on copies of one storage. */
  9: required i64 life
  /**
   * From 1. The responder stops at whichever of the two comes first, and sends at least one write if any is left; of a batch, all
   * parts.
   */
  10: required i32 writesMax
  /** Counted before the writes are packed. */
  11: required i32 bytesMax
  /** Set by editions 1 and 2 while they rejoin under a new incarnation. */
  12: required bool outside
  /** True if the requester can read Compression.DEFLATE. Absent: it cannot. */
  13: optional bool inflates
  /** Over how many more replicas to pass on the question of `report`, 1 to 16, since somebody waits for the answer. Absent: none. */
  14: optional i32 reportHops
  /** The edition of the protocol that the requester runs. Edition 2 adds exact merges and PackedWrites.known, 3 late writes. Absent: 1. */
  15: optional i32 edition
  /**
   * True to ask for the batch after the last one that was sent over this link, before that has arrived. All other fields but the limits are
   * ignored. Refused with ERR_BEHIND if no batch follows. Only for responders that number their batches.
   */
  16: optional bool ahead
  /** The requester has compacted every write up to this accept time that it claims. Absent: 0. */
  17: optional i64 compacted
  18: optional CompareRequest compare
}

/** How bytes stand in a message. */
enum Compression {
  /** As they are. */
  NONE = 1
  /** As one raw deflate stream (RFC 1951), with nothing before or after it. */
  DEFLATE = 2
}

/**
 * Writes, packed. Uncompressed, the bytes are the format's version (one byte, 4), the number of writes (at most 65,536), and the
 * writes, with nothing between or after them.
 *
 *  - A `number` is 0 to 2^53 - 1: 7 bits a byte, lowest first, the high bit set in each byte but the last (unsigned LEB128).
 *  - A `difference` d is the number 2d if d >= 0, and -2d - 1 if d < 0 (zigzag). It takes up to 54 bits.
 *  - A `string` is a number, its length in bytes, and so many bytes of UTF-8.
 *
 * A write is, in this order:
 *
 *  - its origin, a number: four times the origin's place; 1 more if edition 1 or 2 accepted the write a second time; 2 more if it is
 *    a part of a batch. Places are given from 0 in the order in which origins first come. A new origin has the next place, and follows: the id
 *    as a string, the incarnation as a number. The parts of a batch have the same stamp, client and client time, and follow each other,
 *    ascending by the keys' UTF-8 bytes.
 *  - its client, a number: the client's place, likewise. The id of a new one follows as a string.
 *  - the accept time, from 1: the difference to that of the write before, or to 0.
 *  - the client time: the difference to that of the client's write before, or to 0.
 *  - the key: how many bytes it shares with the beginning of the key before, a number; how many bytes follow, a number; those bytes.
 *  - the operation, a number: 0 makes the key absent; n + 2 sets it to the n bytes that follow; 1 is another operation: its kind, a
 *    number, how many bytes follow, a number, and those bytes.
 *
 * The bytes of another operation, by kind (all fixed sizes are big-endian):
 *
 *  -  3 increment: the digits
 *  -  4 append, 5 setAdd, 6 setRemove, 7 putIfAbsent, 8 total: the bytes, the member or the value
 *  -  9 merge: the length of the procedure's name (1 byte) and the name; what it expects (1 byte: 0 nothing in particular, 1 an absent key,
 *       2 a value, whose length follows in 4 bytes, and then it); its value
 *  - 10 putFor, 11 putIfAbsentFor: the time to live in milliseconds (8 bytes), the accept time at which it expires (8 bytes), the value
 *  - 12 totalUntil: the accept time at which it expires (8 bytes), the value
 *  - 13 a merge that reads other keys: how many (1 byte), each with its length (2 bytes), and then the bytes of a merge
 *
 * An exact merge has 9 for the version in its procedure's name: json-merge-patch@9 stands for json-merge-patch@1, and so do highest@9,
 * lowest@9, add-to-list@9 and first-free-slot@9. It is applied without rounding numbers. Under version 1 each is applied as by a
 * replica of edition 1, in floating-point numbers. A replica that knows of a member of edition 1 accepts no exact merge.
 *
 * Ids, keys, values and times have the same limits as elsewhere. Keys and values together, each key in full, take at most 16 MiB.
 */
struct PackedWrites {
  /** DEFLATE only where the requester can read it. */
  1: required Compression compression
  2: required binary bytes
  /**
   * Says which others on their keys the writes had seen; never compressed, absent if no write says anything. For each write that does, in
   * their order, with numbers as above: how many writes without it come before; 1 if it has an `after`, 2 more if an `over`, 4 more if it
   * is `replaced`, 8 more if an `overToo`; then these, in this order.
   *
   *  - `after`: wherever the operation is accepted, and every later one of its client, it stands behind this accept time. How much less
   *    that is than the write's, a number.
   *  - `over`: the blind write that stood on the key when this blind write was accepted, as far as the replica claimed it. If it was of the
   *    same client: the write that it was written over. The place of its origin, as among the writes, of a new one its id and incarnation;
   *    how much less its accept time is than the write's, a number.
   *  - `overToo`: the last write of each origin that had changed the value since. How many there are, a number; each as an `over`.
   *  - `replaced`: a client that had seen the write has overwritten it for good, and its value is gone. The operation above is not carried
   *    out; only retries yield to it, as to a delete. It is a delete, or a putFor with an empty value and the end of the value that is gone:
   *    a receiver that has another copy of the operation shows its value up to that end until the overwriting write comes. A replica that
   *    cannot read this carries it out, and the overwriting write stands behind it. If the write was accepted anew, the operation above is
   *    the removal of the member U+0000 from a set, which changes nothing.
   */
  3: optional binary known
  /**
   * Only in the entries of a StorePage: says which writes a base includes. For each entry that has a summary: how many without one come
   * before; its marks (0 to 3 for no operations since the anchor, increments, additions to a set, or any; 4 more if a putIfAbsent began
   * the value; 8 more if a write came too late for its place; 16 more if it has an anchor); the accept time of the total of edition 1 or
   * 2 that the value began with, or 0; the anchor, which is the last put or delete; the number of shares, and each; the number of retries
   * that take no effect, and their stamps. A stamp is an origin as in `known`, and an accept time. A share is the stamp of an origin's last
   * operation since the anchor, how much less the accept time of its first is, the magnitude of their sum, and unless that is 0, 1 if the
   * sum is negative and else 0.
   */
  4: optional binary summaries
}

/** Tells a replica and a peer that do not know each other which of them joins the other. */
struct Standing {
  /** Writes up to this accept time are folded into the responder's base store; 0 if none are. */
  1: required i64 base
  /** From an origin it does not know, the responder takes writes only above this accept time. */
  2: required i64 floor
  /** The responder stamps nothing at or below this accept time any more. */
  3: required i64 clock
  /** How many members the responder knows, itself among them. */
  4: required i32 members
}

/** The next keys of a base store. It speaks for every key after `after` up to `upTo`. */
struct StorePage {
  /** Names the base store: the highest accept time that is folded into it. */
  1: required i64 time
  /** For each origin, the highest accept time that is folded into the base store. */
  2: required VersionVector vector
  /** The key the page comes after; absent if it is the first page. */
  3: optional string after
  /** The bases and tombstones, ascending by the key's UTF-8 bytes. Those that the requester has compacted may be left out. */
  4: required PackedWrites entries
  /** The last key the page speaks for; absent if it speaks for all that are left. */
  5: optional string upTo
  /** Covers the deletes whose tombstones are gone. A requester that lacks one of them is sent every entry. Absent: `vector`. */
  6: optional VersionVector forgotten
  /** The conflicts on these keys that have left the log. */
  7: optional list<Conflict> lost
}

/** How long a write waits for absent members before it is compacted. The setting that was made last prevails. */
struct Horizon {
  /** Absent: for ever. */
  1: optional i64 ms
  /** The Unix time, in milliseconds, at which it was set; 1 in a cluster that edition 1 or 2 founded. */
  2: required i64 setAt
}

/** Says that the accept times of `origin` after `after`, up to `upTo`, came from a wrong clock. Its writes there have new stamps. */
struct Correction {
  1: required Origin origin
  2: required i64 after
  3: required i64 upTo
  /** The wrong clock showed no lower accept time. Absent: 0. */
  4: optional i64 least
}

/** The digest of the values in a range of keys. */
struct Comparison {
  /** The last key of the range; absent if it reaches to the end. */
  1: optional string upTo
  /** Absent if the responder cannot compute a value in the range. */
  2: optional i64 digest
  /** Values that expire by this accept time do not count. */
  3: required i64 asOf
  /** The bases and the writes of the range. Set if one key was asked for. */
  4: optional StorePage page
  5: optional PackedWrites writes
}

/** A member's report of itself, which others pass on. The one with the higher `clock` is newer. */
struct Attestation {
  1: required Origin origin
  /** The member stamps nothing at or below this accept time any more. */
  2: required i64 clock
  /** The member holds every write of every member up to this accept time, and always will; 0 if it cannot tell. */
  3: required i64 held
  /** Names the members it counted. */
  4: required i64 view
  /** The member's edition, as in PullRequest. */
  5: optional i32 edition
}

/** All that a replica knows of the members beside their writes. */
struct Report {
  1: required list<Attestation> attestations
  /** The origins that were retired. */
  2: required list<Origin> retired
}

/** The next writes the requester lacks. */
struct PullBatch {
  /** The replica that answers. */
  1: required Origin sender
  /** True if the batch goes on from `resume.received`, false if it starts from `seen`. */
  2: required bool resumed
  /** In stamp order; all of a batch, or nothing of it. */
  3: required PackedWrites writes
  /** The responder's `seen`, fixed in the same step as `writes`. */
  4: required VersionVector seen
  /** True if writes are left after these. */
  5: required bool more
  6: required Standing standing
  /** A part of the base store, which the requester lacks: there are no writes then, and more is left. */
  7: optional StorePage store
  /** About how many writes, and keys of the base store, are left after this batch; absent unless a transfer begins. */
  8: optional i64 left
  /** Set if it was asked for. */
  9: optional Report report
  /**
   * For each origin, up to where its writes were claimed before some of them were given other stamps. A replica that covers
   * this serves sessions that need those writes. Goes with `seen`.
   */
  10: optional VersionVector replaced
  /** The responder's edition, as in PullRequest. */
  11: optional i32 edition
  /** Numbers the batch, if `ahead` may ask for the one that follows. */
  12: optional i64 number
  /** The number of the batch that this one follows, if that was asked for so. */
  13: optional i64 follows
  /** Absent: 30 days, or for ever if the responder runs edition 1 or 2. */
  14: optional Horizon horizon
  15: optional list<Correction> corrections
  /** Set if the requester's clock is far ahead of the responder's wall clock. */
  16: optional bool isAhead
  /** The answer to `compare`, with the last batch. A busy responder leaves it out. */
  17: optional Comparison comparison
}

/** Asks every replica which of some writes it holds, since somebody waits to know. Neighbours pass it on. */
struct Survey {
  /** Names it. */
  1: required i64 id
  /** The writes that are asked about: the last of each origin. */
  2: required VersionVector writes
  /** All that the asker holds; set if somebody waits until a write is stable. */
  3: optional VersionVector whole
}

/** A replica's answer to a survey. It goes back the way on which the survey came. */
struct SurveyAnswer {
  /** The `id` of the survey. */
  1: required i64 survey
  2: required Origin member
  /** The `writes` that the member holds on disk. */
  3: required VersionVector holds
  /** Set once the member holds the whole: the writes that it holds beyond that, and members without writes that are not in it. */
  4: optional VersionVector beyond
}

/** A replica tells a neighbour that it holds something new. */
struct NewsRequest {
  1: required ClusterTerms terms
  /** The replica that tells. */
  2: required Origin sender
  /** The id of the replica that is meant. */
  3: required string recipient
  /** The entries of the sender's `seen` that, as far as it knows, the recipient does not cover. */
  4: required VersionVector fresh
  /**
   * The other neighbours that the sender notifies. The recipient need not tell them the same. Absent: none, or too many to name. A
   * neighbour that was named before and is not any more may lack what was told since.
   */
  5: optional list<string> told
  /** Surveys that the recipient may not know. */
  6: optional list<Survey> surveys
  /** Answers to surveys that the recipient has passed on, or began. */
  7: optional list<SurveyAnswer> surveyAnswers
  /**
   * Makes the request a heartbeat, without other content. The recipient holds its answer for this many milliseconds, or until the
   * sender should pull. A recipient that does not hold heartbeats answers at once.
   */
  8: optional i32 budgetMs
}

/** The methods that replicas call on each other. */
service Replication {
  /** Gives the next batch of writes that the requester lacks. */
  PullBatch pull(1: PullRequest request) throws (1: Failure failure)
  /** Has the recipient pull from the sender, over its own link, if it lacks any of it. Answers before it has pulled. */
  EmptyMessage news(1: NewsRequest request) throws (1: Failure failure)
}

// --------------------------------------------------------------------------------- for operators and for the master

/** The side that asks for a link. */
enum LinkAsker {
  /** A person. The replica asks for the name at the address first, and refuses a wrong one (ERR_IDENTITY). */
  OPERATOR = 1
  /** The peer itself, so that writes go both ways. A link that works stays as it is; one that an operator cut is refused (ERR_NOT_LINKED). */
  PEER = 2
}

/** Links this replica to a peer, or moves the link to another address. */
struct LinkRequest {
  1: required string peer
  2: required string host
  3: required i32 port
  /** The peer's incarnation, where it is known. */
  4: optional i64 incarnation
  /** Absent: the link is made at once, without a look at the name. */
  5: optional LinkAsker by
}

/** Cuts the link to a peer: nothing is asked of it and nothing answered to it. Idempotent. */
struct UnlinkRequest {
  1: required string peer
}

/** Says that a replica will not return under its present incarnation, so that nobody waits for it any more. */
struct RetireRequest {
  1: required string id
}

/** An accept time that is further ahead of the replica's wall clock than it takes from others. */
struct Drift {
  /** The replica that stamped it. */
  1: required Origin origin
  /** By how many milliseconds it was ahead at the last pull. */
  2: required i64 aheadMs
}

/** How far a pull is. */
struct Progress {
  /** Writes, and keys of a base store, that were taken. */
  1: required i64 done
  /** About how many there are in all. */
  2: required i64 total
  /** How many were taken a second, since the pull began; rounded. */
  3: required i64 perSecond
}

/** Which of two linked replicas connects to the other, if only one can. */
enum OneWay {
  /** This replica does: it fetches the peer's writes, and brings its own. */
  OUT = 1
  /** The peer does. */
  IN = 2
}

/** A link as this replica sees it. */
struct LinkStatus {
  1: required string peer
  2: required string host
  3: required i32 port
  /** The code of the last pull's failure; absent if it succeeded or none was tried. */
  4: optional string lastError
  /** Set while the transfer from the peer waits for time to catch up. */
  5: optional Drift drift
  /** Set while a pull of more than one batch is under way. */
  6: optional Progress progress
  /** Absent if each connects to the other, or that is not known yet. */
  7: optional OneWay oneWay
}

/** A replica's account of itself. */
struct StatusReply {
  1: required Origin origin
  2: required ClusterTerms terms
  /** The writes that it may claim to hold. */
  3: required VersionVector seen
  /** Live writes in the log. */
  4: required i64 writes
  /** Writes up to this accept time are folded into the base store and left the log; 0 if none are. */
  5: required i64 base
  /** Every member holds every write up to this accept time, as far as this replica knows; 0 if it cannot tell. */
  6: required i64 stable
  /** The members whose report keeps writes from being stable: those that hold least, or were not heard from. */
  7: required list<Origin> waitsFor
  /** The origins that were retired. */
  8: required list<Origin> retired
  9: required list<LinkStatus> links
  /** The merge procedures that writes here need and this replica lacks. Absent: none. */
  10: optional list<string> lacks
  /**
   * Linked peers that it has never heard from: by id, or by address if the id is not known. Absent: none. A replica that has folded nothing
   * yet waits for them, too.
   */
  11: optional list<string> unmet
  /** Texts for the operator: why writes that this replica has accepted do not reach others, and what to do. Absent: none. */
  12: optional list<string> notices
  /** True if it listens beyond its machine without certificates, so that anyone who reaches it may read and write. Absent: it does not. */
  13: optional bool open
  /** The Unix time, in milliseconds, at which the first of its certificates ends. Absent: it has none. */
  14: optional i64 certificatesEnd
  /** Absent if the replica runs edition 1 or 2. */
  15: optional Horizon horizon
}

/** Pulls until nothing is left, from several neighbours at once. */
struct StabilizeRequest {
  /** The neighbours to pull from; absent: all that are linked. */
  1: optional list<string> peers
  /** Answer after about this many milliseconds, finished or not. */
  2: required i32 budgetMs
  /** True to ask for the members' attestations, and then fold stable writes. */
  3: required bool compact
}

/** How the pull from one neighbour ended. */
struct PullOutcome {
  1: required string peer
  /** True if the neighbour had nothing left to give. */
  2: required bool done
  /** Set if it failed. */
  3: optional string errorCode
  4: optional string errorMessage
}

struct StabilizeReply {
  1: required list<PullOutcome> outcomes
  /** The writes that the replica may claim to hold afterwards. */
  2: required VersionVector seen
}

/** A page of the store. */
struct StoreRequest {
  /** Keys after this one; absent: from the first. */
  1: optional string after
  /** At most so many entries, from 1 (more than 65,536 means 65,536); a page also ends at about 1 MiB. */
  2: required i32 entriesMax
}

struct StoreEntry {
  1: required string key
  2: required binary value
}

struct StoreReply {
  /** Ascending by the key's UTF-8 bytes. */
  1: required list<StoreEntry> entries
  /** True if entries are left after these. */
  2: required bool more
}

/** A page of the write log. */
struct LogRequest {
  /** Writes after this stamp; absent: from the first. */
  1: optional AcceptStamp after
  /**
   * At most so many writes, from 1 (more than 65,536 means 65,536); a page also ends at about 1 MiB. But it ends with all the
   * parts of a batch.
   */
  2: required i32 writesMax
}

/** A write with everything the log knows of it. */
struct LogEntry {
  1: required AcceptStamp stamp
  2: required string client
  3: required i64 clientTime
  4: required string key
  5: required Operation operation
  /** Set if a replica of edition 1 or 2 accepted the write a second time. */
  6: optional bool resubmitted
  /** Set if it is a part of a batch: the parts of one have one stamp. */
  7: optional bool part
  /** Set if a client that had seen the write has overwritten it, and its value is gone. `operation` then means nothing. */
  8: optional bool replaced
}

struct LogReply {
  /** In the total order. */
  1: required list<LogEntry> entries
  /** True if writes are left after these. */
  2: required bool more
}

/** One step of an export. It says all that the replica needs, which keeps nothing between two steps. */
struct ExportRequest {
  /** The writes that an importing replica must hold; empty: none. */
  1: required VersionVector since
  /** After the first part: `since` with what the parts so far hold, and the `seen` of the last. */
  2: optional Resume resume
  /** Set while parts of the base store come. */
  3: optional StoreCursor store
  4: required i32 writesMax
  /** Counted before the writes are packed. */
  5: required i32 bytesMax
  /** True if the caller can read Compression.DEFLATE. Absent: it cannot. */
  6: optional bool inflates
}

struct ExportReply {
  1: required ClusterTerms terms
  /** The next part of the bundle, with a report; it is the last if it says that nothing is left. */
  2: required PullBatch batch
}

/** Begins to give a bundle to a replica. */
struct ImportRequest {
  1: required ClusterTerms terms
  /** The replica that made the bundle. */
  2: required Origin sender
  /** The writes that the importing replica must hold: `BundleHead.since`. */
  3: required VersionVector since
  /** The writes that the bundle's maker could claim: `BundleEnd.seen`. */
  4: required VersionVector seen
  /**
   * True if a replica brings its own writes, since it cannot be asked for them, and not a bundle. Its parts may take long, and an import
   * that it began before ends.
   */
  5: optional bool live
}

/** Answers the last request of an import: with a batch, or with the reason why there is none. */
struct ImportBatch {
  1: required i64 number
  2: optional PullBatch batch
  3: optional Failure failure
}

struct ImportReply {
  /** Names the import. */
  1: required i64 number
  /** The replica's next request, as to a peer. Absent: the import is complete and durable. */
  2: optional PullRequest request
}

/** The first block of a bundle (docs/internals/protocol/bundles.md). */
struct BundleHead {
  1: required ClusterTerms terms
  /** The replica that made it. */
  2: required Origin sender
  /** The writes that an importing replica must hold. */
  3: required VersionVector since
}

/** Says who made a bundle (docs/internals/protocol/bundles.md). */
struct BundleSignature {
  /** The certificate of the signer, then those between it and the authority, as DER. */
  1: required list<binary> certificates
  2: required binary signature
}

/** A chunk of a named section of a backup (docs/reference/formats/backup.md). */
struct SectionChunk {
  1: required string name
  /** The size of the whole section in bytes. A streamed section has 0 until its last chunk. */
  2: required i64 length
  3: required i64 offset
  4: required binary bytes
}

/** Writes, in stamp order, that no part before it covers; or a part of the base store. */
struct BundlePart {
  1: required PackedWrites writes
  2: optional StorePage store
  /** Set in the last part of a signed bundle, which has nothing else. */
  3: optional BundleSignature signature
  /** Set in the parts of a backup that follow the writes, which have nothing else. */
  4: optional SectionChunk chunk
}

/** The last block of a bundle: the claims and the knowledge of its maker when the last part was cut. */
struct BundleEnd {
  1: required VersionVector seen
  2: required Standing standing
  3: required Report report
  /** Writes, and keys of the base store, in all parts. */
  4: required i64 entries
  /** As of a PullBatch. */
  5: optional VersionVector replaced
  6: optional i32 edition
  7: optional Horizon horizon
  8: optional list<Correction> corrections
}

/**
 * Asks for digests of what the replica shows, range of keys by range, to compare it with another replica. Each range begins after the end
 * of the one before. Values are not sent. A replica of release 0.1.0 does not know the method.
 */
struct DigestRequest {
  /** The first range begins after this key. Absent: with the first key there is. */
  1: optional string after
  /** The last key of the last range. Absent: the last key there is. */
  2: optional string upTo
  /** The last keys of the ranges before, ascending, at most 1,023. Empty: the replica ends a range after `keysMax` stored keys. */
  3: required list<string> ends
  4: required i32 keysMax
  /** Values must not have expired by this accept time, or by the replica's own if that is higher. */
  5: required i64 asOf
  /** True to have `only` set where `keysMax` is 1. */
  6: optional bool details
}

/** The value and stamp at one key. */
struct StoredKey {
  /** The last write that changed the value. Absent: the key is. */
  1: optional AcceptStamp stamp
  /** For each origin, the last of the writes that the replica has there. */
  2: required VersionVector writes
}

struct RangeDigest {
  /** The last key of the range. Absent: no key is left after it. */
  1: optional string last
  /** The number of keys that hold a value. */
  2: required i64 keys
  /** Equal for equal keys, values and ends of times to live; from 0 to 2^53 - 1. Replicas of one version can be compared. */
  3: required i64 digest
  /** Set if that was asked for and something is stored at the key `last`. */
  4: optional StoredKey only
}

struct DigestReply {
  /** In the order of the keys. They may be fewer than was asked for, and the last one may end early: ask again from there. */
  1: required list<RangeDigest> ranges
  /** The writes that the replica could claim before it looked. */
  2: required VersionVector seen
  3: required i64 asOf
}

/** The methods for operators. Bind them to a trusted network: they can cut links and end the replica. */
service Admin {
  StatusReply status(1: EmptyMessage request) throws (1: Failure failure)
  EmptyMessage link(1: LinkRequest request) throws (1: Failure failure)
  EmptyMessage unlink(1: UnlinkRequest request) throws (1: Failure failure)
  StabilizeReply stabilize(1: StabilizeRequest request) throws (1: Failure failure)
  StoreReply store(1: StoreRequest request) throws (1: Failure failure)
  LogReply log(1: LogRequest request) throws (1: Failure failure)
  /** Retires a replica's present incarnation. */
  EmptyMessage retire(1: RetireRequest request) throws (1: Failure failure)
  /** ERR_BEHIND while the replica takes over a base store, ERR_PROCEDURE if it lacks one that a value needs. */
  DigestReply digest(1: DigestRequest request) throws (1: Failure failure)
  /** Gives the next part of a bundle. */
  ExportReply exportBatch(1: ExportRequest request) throws (1: Failure failure)
  /** Begins an import. The replica asks for parts in its replies, as it would ask a peer. */
  ImportReply beginImport(1: ImportRequest request) throws (1: Failure failure)
  /** Answers the last request of an import. The replica gives up an import if nothing of its next part arrives for 30 seconds. */
  ImportReply importBatch(1: ImportBatch request) throws (1: Failure failure)
  /** Ends the replica in order, after it answered. */
  EmptyMessage shutdown(1: EmptyMessage request) throws (1: Failure failure)
}

/*
 * Groups: data that a majority agrees on before it counts. Any member takes any call, and passes it on to the leader where
 * that must decide.
 */

/** A space of nodes: a tree, in which a node has a parent, or a table of keys. */
enum Space {
  TREE = 1
  KEYS = 2
}

/** Creates a node. */
struct CreateNode {
  1: required string path
  2: required binary value
  /** The node ends with the client's session. Absent: it stays. */
  3: optional bool ephemeral
  /** The next number of the parent is put behind the path. */
  4: optional bool numbered
}

struct WriteNode {
  1: required string path
  2: required binary value
  /** The version that the node must have; 0: it must be absent. Absent: any will do. */
  3: optional i64 version
}

/** Puts a key that the group removes after a time. A later write replaces or clears the time to live. */
struct ExpiringKey {
  1: required string path
  2: required binary value
  /** As in WriteNode. */
  3: optional i64 version
  /** The time to live in milliseconds, at least 1. The key never expires earlier. */
  4: required i64 ttlMs
}

struct RemoveNode {
  1: required string path
  2: optional i64 version
}

/** Changes nothing, and has the other changes fail if the node has another version. */
struct CheckNode {
  1: required string path
  2: required i64 version
}

union NodeChange {
  1: CreateNode create
  /** Sets the value of a node that is there. */
  2: WriteNode update
  /** Sets the value, and creates the node if it is absent. */
  3: WriteNode put
  4: RemoveNode remove
  5: CheckNode check
  /** Only in the space KEYS, and only after all members were upgraded to 0.2.0 (else ERR_GROUP or ERR_PROTOCOL). */
  6: ExpiringKey putExpiring
}

/** All changes take effect, or none does. */
struct ChangeRequest {
  1: required string client
  /** Names the request for good: sent again, it counts once. Each request of a client has a higher one. */
  2: required i64 clientTime
  /** The client has the answers to all requests below this client time. */
  3: required i64 answered
  4: required Space space
  /** 1 to 128. */
  5: required list<NodeChange> changes
  /** Milliseconds that the group may take. */
  6: required i32 budgetMs
}

struct ChangedNode {
  /** With its number, if it is numbered. */
  1: required string path
  /** 0 if it was removed. */
  2: required i64 version
}

enum NodeFault {
  EXISTS = 1
  ABSENT = 2
  NO_PARENT = 3
  HAS_CHILDREN = 4
  VERSION = 5
  PARENT_IS_EPHEMERAL = 6
  NO_SESSION = 7
  /** The group holds as much as it may. */
  FULL = 8
  /** The group no longer knows what became of this request: the client has made 1,024 since. */
  FORGOTTEN = 9
}

/** The first change that cannot be made. */
struct FaultyChange {
  1: required NodeFault fault
  /** The position of the change, from 0. */
  2: required i32 at
  /** The version of its node; 0 if that is absent. */
  3: required i64 version
}

struct ChangeReply {
  /** The place in the group's log. Every later change has a higher one, so it can serve as a fencing number. */
  1: required i64 index
  /** One for each change. */
  2: required list<ChangedNode> nodes
  /** Set if nothing was changed. */
  3: optional FaultyChange fault
}

/** Begins a session, or changes its time-out. It ends when the client is silent for so long. */
struct SessionRequest {
  1: required string client
  2: required i64 clientTime
  3: required i64 answered
  4: required i32 timeoutMs
  5: required i32 budgetMs
}

/** Names the client of a session. */
struct SessionClient {
  1: required string client
  2: required i32 budgetMs
}

/** How new the answer to a read must be. */
enum ReadAt {
  /** As new as all that was answered before the read. */
  CURRENT = 1
  /** As new as the member that is asked has it. */
  HERE = 2
  /** As new as the leader has it, which does not make sure that it still leads. */
  LEADER = 3
}

struct NodeRequest {
  1: required Space space
  /** Empty to have the names of all keys. */
  2: required string path
  3: required ReadAt at
  4: required i32 budgetMs
  /** Leaves out the names of the children. */
  5: optional bool alone
  /** Lists only the names after this one. Members before 0.2.0 ignore this field and the next two. */
  6: optional string after
  /** The most names in the reply, which may have fewer. Absent: all names, or ERR_FRAME_TOO_LARGE. */
  7: optional i32 limit
  /** Also returns the listed nodes. */
  8: optional bool withValues
}

/** A listed node. The fields are those of NodeReply. */
struct ListedNode {
  1: required binary value
  2: required i64 version
  3: required i64 created
  4: required i64 changed
  5: optional string session
  6: optional i64 ttlMs
}

struct NodeReply {
  /** The place in the log up to which the answer holds, from which a watch may go on. */
  1: required i64 index
  /** Absent if there is no such node. */
  2: optional binary value
  /** 0 if there is no such node. */
  3: required i64 version
  4: required i64 created
  5: required i64 changed
  /** The client whose session it ends with. */
  6: optional string session
  /** The names of its children, ascending; with the space KEYS, the keys that begin with the path. */
  7: required list<string> children
  /** The remaining time to live in milliseconds. Absent: the node does not expire. */
  8: optional i64 ttlMs
  /** True if more names follow: send the last child as `after`. */
  9: optional bool more
  /** With `withValues`: one for each child. */
  10: optional list<ListedNode> nodes
}

struct WatchNodesRequest {
  1: required Space space
  2: required string path
  /** Also tells of all nodes below the path. */
  3: required bool deep
  /** The place in the log after which changes are told: that of an earlier answer, of any member. */
  4: required i64 after
  /** Milliseconds to wait for the first change. */
  5: required i32 budgetMs
  /**
   * The `skip` of the last reply, or 0: allows replies that end within the events of one log entry. Absent: an entry whose
   * events do not fit one reply is reported as `missed`.
   */
  6: optional i32 skip
}

struct NodeEvent {
  1: required string path
  /** 0 if the node was removed. */
  2: required i64 version
  3: required i64 index
}

struct WatchNodesReply {
  1: required list<NodeEvent> events
  /** Where the next request goes on. */
  2: required i64 upTo
  /** The member no longer has all changes after that place: read the nodes, and go on from `upTo`. */
  3: required bool missed
  /** Set if the reply ends within the entry after `upTo`. Send it with the next request. */
  4: optional i32 skip
}

service Tree {
  ChangeReply change(1: ChangeRequest request) throws (1: Failure failure)
  ChangeReply openSession(1: SessionRequest request) throws (1: Failure failure)
  /** Says that the client lives. */
  EmptyMessage keepSession(1: SessionClient request) throws (1: Failure failure)
  ChangeReply endSession(1: SessionClient request) throws (1: Failure failure)
  NodeReply read(1: NodeRequest request) throws (1: Failure failure)
  WatchNodesReply watch(1: WatchNodesRequest request) throws (1: Failure failure)
}

enum MemberPart {
  /** Holds the data, and may lead. */
  VOTER = 1
  /** Votes, and holds no data. */
  WITNESS = 2
  /** Holds the data, and is not counted. */
  LEARNER = 3
}

struct GroupMember {
  /** Given once: a member that lost its data comes back under another one. */
  1: required i64 number
  2: required MemberPart part
  /** The replica that takes part. */
  3: required string replica
  4: required string host
  5: required i32 port
}

enum PostgresRole {
  /** It leads, and answers clients. */
  SERVES = 1
  /** It is about to. */
  LEADS = 2
  /** It has what the primary has, or soon will. */
  FOLLOWS = 3
  PREPARES = 4
}

struct WalPosition {
  1: required i64 timeline
  /** In bytes. */
  2: required i64 lsn
}

struct PostgresState {
  /** The port that answers PostgreSQL's clients. */
  1: required i32 port
  /** The last change of the primary that the replica has heard of. */
  2: required i64 epoch
  3: required PostgresRole role
  /** The last epoch whose WAL it has taken, and the end of its WAL, in bytes; absent while they are not known. */
  4: optional i64 followed
  5: optional i64 position
  /** How far a standby is behind the primary, in bytes of WAL and in milliseconds; absent while it is not connected. */
  6: optional i64 behindBytes
  7: optional i64 behindMs
  /** The version of the failover protocol. Absent: 1. */
  8: optional i32 version
  /** The end of its WAL before a rewind that has not finished. */
  9: optional WalPosition formerPosition
  /** True if its data directory holds a database, usable or not. */
  10: optional bool hasData
  /** The port on which PostgreSQL itself serves clients; absent: there is none. */
  11: optional i32 directPort
  /** True while automatic failover is suspended. */
  12: optional bool isPaused
  /** The settings that take effect at the next restart of PostgreSQL. */
  13: optional list<string> pendingRestart
  /** A condition that needs an operator, and what to do about it. */
  14: optional string problem
  /** At a primary that serves: the numbers of the members whose majority acknowledges its commits. */
  15: optional list<i64> voters
}

enum PostgresAction {
  /** Asks the primary to hand over to the member, which must be a streaming voter. */
  SWITCHOVER = 1
  /** Cancels a switchover to the member, unless it has started. */
  WITHDRAW = 2
  /** Suspends automatic failover and automatic rebuilds. */
  PAUSE = 3
  RESUME = 4
  /** Restarts the PostgreSQL of the member in place. It must be sent to that member. */
  RESTART = 5
  /** Makes the data directory of the member the database of the group. */
  ADOPT = 6
}

struct PostgresCommand {
  1: required PostgresAction action
  /** The number of a member. Required, except for PAUSE and RESUME. */
  2: optional i64 member
}

/** The leader election protocol of a group. */
enum GroupOrder {
  RAFT = 1
  /** Viewstamped Replication. */
  VR = 2
  /** Multi-Paxos. */
  PAXOS = 3
}

struct GroupState {
  /** The name that the replica was started with. */
  1: required string group
  /** Absent: the replica waits to be founded with others, or added. */
  2: optional string id
  3: optional i64 number
  /** Absent: none is known. */
  4: optional i64 leader
  5: required list<GroupMember> members
  /** The place up to which the replica has applied the log. */
  6: required i64 applied
  /** At the leader: for each other member, the place up to which it holds the log. */
  7: required list<MemberProgress> progress
  /** The last place in the replica's own log. The group may not have agreed on it. */
  8: optional i64 last
  /** The code of the error that its disk gave. Until the disk works the replica takes no part. */
  9: optional string fault
  /** The milliseconds that its disk has taken for the present flush, or took for the last one. */
  10: optional i32 flushMs
  /** The PostgreSQL beside the replica; absent: none. */
  11: optional PostgresState postgres
  /** The epoch of the leader that gave the last place. Of two logs the one with the later epoch holds more. */
  12: optional i64 lastEpoch
  /** The SQL databases that the replica has yet to copy from another one; absent: none. */
  13: optional list<string> copying
  /** Absent: RAFT. Before the replica is a member: the order that it was started with, if any. */
  14: optional GroupOrder order
  /** The newest group version that the replica reads. Absent: 1, which supports only RAFT. */
  15: optional i32 version
  /** The version that a replica must read to join this group. Absent: 1. */
  16: optional i32 requiredVersion
  /** Set if the replica is no member, and holds group data that was copied or restored. */
  17: optional DormantState dormant
}

/** Group data that was copied, or restored from a backup. It serves nobody until `Group.resume`. */
struct DormantState {
  /** The group that the data came from, and the number that the member had there. */
  1: required string id
  2: required i64 number
  /** True for a restored backup, false for a copy of a data directory. */
  3: required bool isBackup
  4: required list<GroupMember> members
  /** The index and the epoch of the last entry of the log. */
  5: required i64 last
  6: required i64 lastEpoch
  /** The highest epoch that the member has seen. */
  7: required i64 epoch
}

struct MemberProgress {
  1: required i64 number
  2: required i64 index
  /** The milliseconds since the leader last heard the member. */
  3: optional i32 silentMs
}

/** Makes the replica a member of a new group, or of one that has added it. */
struct FoundRequest {
  1: required string group
  2: required string id
  3: required i64 number
  /** All members of a new group. For a replica that is added: the present members, which it is to answer. */
  4: required list<GroupMember> members
  /** Absent: the order that the replica was started with, or else RAFT. */
  5: optional GroupOrder order
}

/** Replaces the members. A change adds or removes at most one that is counted. */
struct MembersRequest {
  1: required list<GroupMember> members
}

struct HandOverRequest {
  /** The voter that is to lead. */
  1: required i64 number
}

/** Has a member go on alone, with all that it holds, when a majority of the group is lost for good. */
struct RescueRequest {
  /** The id of the group that the member belongs to. */
  1: required string id
  /** The id of the group that it begins. Members of the old one are refused from then on. */
  2: required string newId
}

struct LeaveRequest {
  /** The id of the group that the member belongs to. */
  1: required string id
}

struct LogPlace {
  1: required i64 index
}

/** The address that a member announced after a move. */
struct MemberAddress {
  1: required string replica
  2: required string host
  3: required i32 port
  /** The address with the highest count is the current one. */
  4: required i32 moves
}

/** The state that members exchange periodically, with or without a leader. */
struct MemberProbe {
  /** The newest group version that the sender reads. */
  1: required i32 version
  2: required list<MemberAddress> addresses
  /** The numbers of the members to which the sender cannot connect. */
  3: required list<i64> unreachable
  /** In a request: the address that the sender dialed. */
  4: optional string dialedHost
  5: optional i32 dialedPort
}

/** Messages between members, in an encoding of their own: docs/internals/protocol/groups.md says how versions of it meet. */
struct TellRequest {
  1: required string id
  2: required i64 sender
  3: required i64 receiver
  4: required binary messages
  5: optional MemberProbe probe
}

struct TellReply {
  /** Messages back, in the same encoding; absent: there are none yet. */
  1: optional binary messages
  /** Answers a probe. A member of version 1 leaves it out. */
  2: optional MemberProbe probe
}

/** Makes dormant data a member of a new group (docs/internals/protocol/groups.md). */
struct ResumeRequest {
  /** The id of the group that the data came from. */
  1: required string id
  2: required string newId
  /** Higher than every epoch that the resuming members have seen. */
  3: required i64 epoch
  /** The new members, for the replica with the most recent log. Empty for the others. */
  4: required list<GroupMember> members
  /** The log of a restored backup continues after this index. */
  5: required i64 index
}

/** Requests a chunk of the group's data for a backup. */
struct BackupRequest {
  /** Absent: the snapshot of the tree and the keys. */
  1: optional string database
  /** The copy that the first request has begun; 0 to begin one. */
  2: required i64 copy
  3: required i64 offset
  /** True for the base backup of PostgreSQL instead: a tar archive, whose `length` is 0 until the last chunk. */
  4: optional bool isPostgres
}

struct BackupChunk {
  1: required i64 copy
  /** The copy includes all log entries up to this index. */
  2: required i64 index
  /** The size of the whole copy in bytes; 0 for a database that does not exist. */
  3: required i64 length
  4: required binary bytes
  /** For the snapshot and PostgreSQL: true if a quorum confirmed that it includes every acknowledged write. */
  5: optional bool isConfirmed
  /** Why PostgreSQL cannot be backed up. The chunk is then empty. */
  6: optional string omission
}

service Group {
  GroupState state(1: EmptyMessage request) throws (1: Failure failure)
  EmptyMessage found(1: FoundRequest request) throws (1: Failure failure)
  LogPlace changeMembers(1: MembersRequest request) throws (1: Failure failure)
  TellReply tell(1: TellRequest request) throws (1: Failure failure)
  /** Answers with the place up to which a read must see the log to be current. Only the leader knows it. */
  LogPlace confirm(1: EmptyMessage request) throws (1: Failure failure)
  /** Asks the leader to let another member lead, as soon as that one holds all that the leader does. */
  EmptyMessage handOver(1: HandOverRequest request) throws (1: Failure failure)
  EmptyMessage goOnAlone(1: RescueRequest request) throws (1: Failure failure)
  /** Has a member give its part up for good, such as one whose group went on without it. */
  EmptyMessage leave(1: LeaveRequest request) throws (1: Failure failure)
  EmptyMessage resume(1: ResumeRequest request) throws (1: Failure failure)
  BackupChunk backup(1: BackupRequest request) throws (1: Failure failure)
  /** Answers when the command is accepted. `state` shows its effect. */
  EmptyMessage controlPostgres(1: PostgresCommand request) throws (1: Failure failure)
}

/** A value as SQLite stores it. NULL has no field set. */
struct SqlValue {
  1: optional i64 integer
  2: optional double real
  3: optional string text
  4: optional binary blob
}

/** A value for a parameter of a statement: the next one in order, or the one with the name. */
struct SqlParameter {
  1: optional string name
  2: required SqlValue value
}

struct SqlColumn {
  1: required string name
  /** The declared type; absent for an expression. */
  2: optional string type
}

/** SQLite refuses a statement. */
struct SqlRefusal {
  /** The message of SQLite, its extended result code, and the general text for that. */
  1: required string message
  2: required i32 code
  3: required string description
  /** The place in a script, in UTF-16 units, at which the statement begins. */
  4: required i32 offset
}

enum SqlSessionStatus {
  /** The connection has only its counters. */
  PLAIN = 1
  /** It has temporary objects, attached databases or changed settings. All calls, also queries, must go to it as RUN or SCRIPT. */
  STATEFUL = 2
  /** It is gone, and the statement was not executed. */
  LOST = 3
}

struct SqlSessionState {
  1: required SqlSessionStatus status
  2: required i64 lastInsertRowid
}

/** Asks for a private connection at the leader, which keeps its state between calls. An empty SCRIPT closes it. */
struct SqlSessionCall {
  1: required string id
  /** Numbers the calls of the session. A request that is sent again has the same number. */
  2: required i64 sequence
  /** The value of last_insert_rowid(), in decimal, for a connection that is opened for this call. */
  3: required string lastInsertRowid
  /**
   * Present if the call must fail when the connection is gone. It replaces the text of the request, which is then a
   * statement that fails, so that a member without sessions executes nothing.
   */
  4: optional string text
}

struct SqlAnswer {
  1: required list<SqlColumn> columns
  2: required list<list<SqlValue>> rows
  /** The rows that were inserted, changed or deleted, and the rowid of the last one that was inserted. */
  3: required i64 changes
  4: required i64 lastInsertRowid
  5: optional SqlRefusal refusal
  /** Present after a call of a session that leaves no transaction open. */
  6: optional SqlSessionState session
}

enum SqlKind {
  /** One statement that changes nothing. Any member carries it out. */
  READ = 1
  /** One statement, or a text of several. The leader carries them out. */
  RUN = 2
  SCRIPT = 3
  /** A transaction over several requests, which name it. It ends 10 s after the last sign of its client. */
  BEGINNING = 4
  COMMIT = 5
  ROLLBACK = 6
  KEEP = 7
  /** The next piece of a file of SQLite, as the only parameter. The file replaces the database when the transaction commits. */
  REPLACE = 8
  /** Has the members compare the database. The rows name each member that differs, by its number, and its first table that does. */
  CHECK = 9
  /** Asks this member for the checksums of its tables at the place `after`, at which members compare them. */
  DIGEST = 10
  /** Ends the database. The next change begins another one of the same name. */
  DROP = 11
  /** The client needs no more pieces of the answer to its request with this client time. */
  RELEASE = 12
}

enum SqlReadAt {
  /** As new as all that was answered before, to anybody. */
  CURRENT = 1
  /** As the member has it that believes it leads. */
  LEADER = 2
  /** As the member has it that is asked. */
  HERE = 3
}

/**
 * A request about an SQL database of the group. Sent again under its client time, at any member, it takes effect once,
 * and gets the first answer.
 */
struct SqlRequest {
  1: required string database
  2: required SqlKind kind
  3: required string text
  4: required list<SqlParameter> parameters
  5: required string client
  /** Each request of a client has a higher one. */
  6: required i64 clientTime
  /** The client has the answers to all requests below this client time. */
  7: required i64 answered
  /** The client time of the BEGINNING whose transaction this belongs to; absent if it stands alone. */
  8: optional i64 transaction
  9: required i32 budgetMs
  /** For reads. Absent: CURRENT. */
  10: optional SqlReadAt at
  /** For reads: the place in the log that the rows must have, as a reply named it. */
  11: optional i64 after
  /** False to let changes break foreign keys. Absent: true. */
  12: optional bool foreignKeys
  /** True to take a text in double quotes that names nothing as a string. */
  13: optional bool looseQuotes
  /** True if the request was sent before, and nobody answered. Then the group remembers the answer also if nothing changed. */
  14: optional bool again
  /**
   * For READ, and for RUN in a transaction or session: the number of the wanted piece of a long answer, from 0. The others come from the
   * member that gave the first one, for the same client time. Absent: an answer of more than 15 MiB is refused.
   */
  15: optional i64 piece
  /** For RUN, SCRIPT and BEGINNING. Absent: the call executes on a connection that keeps nothing. */
  16: optional SqlSessionCall session
}

struct SqlReply {
  /** The place in the log of the group that the answer has. */
  1: required i64 index
  2: required SqlAnswer answer
  /** True if another piece follows. */
  3: optional bool isPart
  /** The id of the replica that leads, which answers the next change sooner; absent: this one does. */
  4: optional string leader
}

/** Asks a member for a piece of a copy of a database. */
struct SqlCopyRequest {
  1: required string database
  /** The copy that the first request has begun; 0 to begin one. */
  2: required i64 copy
  3: required i64 offset
}

struct SqlCopyPiece {
  1: required i64 copy
  /** The place in the log of the group up to which the copy has all changes. */
  2: required i64 index
  /** The bytes of the whole copy, which is a file of SQLite. */
  3: required i64 length
  4: required binary bytes
}

struct SqlDatabasesRequest {
  /** The names begin with this text; empty for all. */
  1: required string prefix
  2: required i32 budgetMs
}

struct SqlDatabaseState {
  1: required string name
  /** The bytes that its files take at the member that is asked. */
  2: required i64 bytes
}

struct SqlDatabases {
  1: required list<SqlDatabaseState> databases
}

/** The SQL databases of the group. Any member takes any request. */
service Sql {
  SqlReply carryOut(1: SqlRequest request) throws (1: Failure failure)
  SqlCopyPiece copy(1: SqlCopyRequest request) throws (1: Failure failure)
  SqlDatabases databases(1: SqlDatabasesRequest request) throws (1: Failure failure)
}

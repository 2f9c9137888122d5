const KIB = 1024;
const MIB = 1024 * KIB;

/** A page ends with the row that reaches this size. */
export const PAGE_BYTES_MAX = 256 * KIB;
/** On a link whose round trip holds more, pages grow up to this size. */
export const LONG_PAGE_BYTES_MAX = 6 * MIB;
/** A site shrinks its pages down to this size while they fail, or take longer than both PAGE_MS and PAGE_ROUND_TRIPS. */
export const PAGE_BYTES_MIN = 2 * KIB;
export const PAGE_MS = 3_000;
export const PAGE_ROUND_TRIPS = 12;
/** The first page of a feed or a recovery. */
export const FIRST_DOWNLOAD_BYTES = 8 * KIB;
/** A feed continues on a second connection once a page has taken this long, if this much is left. */
export const READ_AHEAD = { pageMsMin: 100, bytesMin: 32 * KIB };
/** The number of rows in a page that is read from the engine, and in one that a site sends. */
export const PAGE_ROWS_MAX = 1_000;
export const MESSAGE_ROWS_MAX = 8_192;

/** The size of a message between a site and a worker, before and after compression. */
export const MESSAGE_BYTES_MAX = 8 * MIB;

export const FEEDS_PER_SITE_MAX = 32;

export const PREFIXES_PER_SITE_MAX = 64;

/** A list changes a feed, and a site's keys, atomically up to this number of changed entries, and this size. */
export const LIST_ENTRIES_MAX = 100_000;
export const LIST_BYTES_MAX = 16 * MIB;
/** `barista hub load` holds the whole file in memory. These limit its entries. */
export const LOAD_ENTRIES_MAX = 5_000_000;
export const LOAD_BYTES_MAX = 1024 * MIB;

/** The trail in a row's state: of a counter, whose increments commute, and of other values. */
export const COUNTER_TRAIL_BYTES_MAX = 1 * KIB;
export const TRAIL_BYTES_MAX = 8 * KIB;
/** The size of a row's state. Its trail may begin with an earlier value. */
export const STATE_BYTES_MAX = 4 * MIB;

/** How long a site keeps an expired value that the hub lacks. */
export const EXPIRED_KEPT_MS = 30 * 86_400_000;

/** How long the hub keeps a value that was replaced or deleted, and how many replaced ones of a key in one hour. */
export const DISPLACED_KEPT_MS = 30 * 86_400_000;
export const DISPLACED_HOURLY_MAX = 8;

/** By default, a site drops a value once the hub has had it for this long. A backup of the hub then has it too. */
export const DROP_AGE_MS_DEFAULT = 7 * 86_400_000;

/** The number of replicas of one site that the status lists. The one with the oldest contact is dropped first. */
export const REPLICAS_PER_SITE_MAX = 64;

/** The number of refused clusters without a site that the status lists, and how often a worker records each. */
export const UNKNOWN_SITES_MAX = 100;
export const UNKNOWN_SITE_NOTED_MS = 60_000;

/** The size of the records about a site's revoked and restricted replicas. Beyond it, the hub drops the oldest. */
export const REVOCATION_BYTES_MAX = 512 * KIB;

/** The number of times at which the hub remembers what it had of a replica. Older ones lie further apart. */
export const RECEIPTS_MAX = 24;
/** The size of the record with which a replica shows that its revocation was lifted. It travels in an HTTP header. */
export const LIFT_BYTES_MAX = 4 * KIB;

/** The number of values about which a site asks at once before it drops them. It fits into one batch of checks. */
export const HELD_KEYS_MAX = 128;
/** The number of drops that wait for the hub at one replica. */
export const DROPS_WAITING_MAX = 16;

/** The length of the problem that a site reports. */
export const PROBLEM_LENGTH_MAX = 1_000;

/** The number of rows that one call examines when it removes or moves rows. */
export const SWEEP_ROWS_MAX = 1_000;

/** The nesting of a value that the engines also store as JSON. MongoDB allows 100 levels in all. */
export const JSON_DEPTH_MAX = 90;

/** The time limit of a statement in the engine. A worker waits half as long again for an engine that hangs. */
export const STATEMENT_MS_MAX = 20_000;
export const ENGINE_CALL_MS_MAX = 30_000;
/** How long a page waits for a lock in PostgreSQL. Its rows are then stored one by one, and locked ones set aside. */
export const LOCK_MS_MAX = 500;
export const ENGINE_CONNECT_MS_MAX = 10_000;
/** How long MongoDB's driver tries one address of a host before it abandons it for the next. */
export const ENGINE_ADDRESS_MS_MAX = 2_500;
export const ENGINE_CONNECTIONS_MAX = 16;

export const WORKER_CONNECTIONS_MAX = 10_000;
/** A further connection of the same site replaces its oldest, which a lost link may have left behind. */
export const SITE_CONNECTIONS_MAX = 32;
/** The size of the requests that wait for the engine in one worker. Further requests get ERR_OVERLOADED. */
export const WORKER_HELD_BYTES_MAX = 256 * MIB;
/** How often a worker looks for new entries in the feeds. */
export const FEED_POLL_MS = 1_000;
/** Every so many polls, a worker tests a write, and retries the rows that were locked. */
export const POLLS_PER_PROBE = 3;
/** How long a worker relies on the last check of a site's credentials and feeds. */
export const RECHECK_MS = 30_000;

/** Each side of a connection pings at this interval, and closes the connection after the timeout without a byte. */
export const PING_MS = 10_000;
export const SILENCE_MS_MAX = 30_000;
/** The timeout of a quiet connection between calls. */
export const QUIET_SILENCE_MS_MAX = 120_000;
/** How many reports in a row a replica omits if they say nothing new. Proxies close a connection after an idle minute. */
export const OMITTED_REPORTS_MAX = 4;
/** The same between the pages on a distant link, where each report idles the link for a round trip. */
export const COSTLY_OMITTED_REPORTS_MAX = 12;
/** How often a worker checks, on behalf of a quiet replica, whether its site has changed. */
export const QUIET_REVIEW_MS = 10_000;
/** While a worker refuses a replica, the pause between attempts is this part of the time so far, up to the maximum. */
export const REFUSED_FRACTION = 1 / 8;
export const REFUSED_RETRY_MS_MAX = 25 * 60_000;

/** The pace of a site's replica. Tests shorten it. */
export interface Pace {
  /** The interval of a replica's reports to the hub. */
  readonly reportMs: number;
  /** How long a replica leaves work to the others, and after how long it takes a silent one for absent. */
  readonly takeoverMs: number;
  /** How long new writes are gathered into one page. */
  readonly lingerMs: number;
  /** The pause between the pages of a site that writes steadily. The engine pays for each page as for many rows. */
  readonly intervalMs: number;
  /** The longest pause before a retry. */
  readonly retryMsMax: number;
}

export const DEFAULT_PACE: Pace = {
  reportMs: 10_000,
  takeoverMs: 15_000,
  lingerMs: 500,
  intervalMs: 5_000,
  retryMsMax: 15_000,
};

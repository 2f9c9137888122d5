import { BaristaError } from '../../base/errors.js';
import { LATEST_CLOCK_MS } from '../../base/limits.js';
import type { KeepHistoryReply, KeptHistory, UndoneKey, UndoReply } from '../../kv/core/messages/kept-history.js';
import { checkOptions } from './call-options.js';
import type { StateOptions } from './calls.js';
import { Deadline } from './deadline.js';
import { checkPrefix } from './key-checks.js';
import { kindName } from './kind-name.js';
import { TIMEOUT_MS } from './limits.js';
import type { Ask, Pin, Route } from './route.js';

/** Selects the writes to undo. The timeout applies to each page of keys. */
export interface UndoOptions extends StateOptions {
  readonly prefix: string;
  /** The inclusive bounds of the time at which the writes were made, as dates or Unix milliseconds. */
  readonly since: Date | number;
  readonly until?: Date | number;
  /** Default: the writes of all users, and those without a user. */
  readonly user?: string;
  /** True to report the outcomes, and change nothing. */
  readonly dryRun?: boolean;
  /** Called after each page, with its keys. */
  readonly onProgress?: (keys: readonly UndoneKey[]) => void;
}

/** Manages the kept history. See docs/guide/history.md. */
export interface Histories {
  /**
   * Keeps every write under `prefix` for `keepMs`, from a minute to seven years, in the whole cluster. 0 stops that, and
   * without `keepMs` nothing changes. Resolves to the settings that apply under the prefix. Requires the admin role.
   */
  keepHistory(prefix: string, keepMs?: number, options?: StateOptions): Promise<readonly KeptHistory[]>;
  /**
   * Gives each key the value that it would have without the selected writes, and resolves to the outcome of each. Later
   * writes stay in effect. After an error some keys may be undone, and the call can be repeated. Rejects with ERR_GONE if
   * the kept history does not reach back to `since`.
   */
  undo(options: UndoOptions): Promise<readonly UndoneKey[]>;
}

/** The longest user name, in UTF-16 code units. */
const USER_LENGTH_MAX = 256;

/** Converts the option `name` to Unix milliseconds. */
export function checkedTime(name: string, time: unknown): number {
  const ms = time instanceof Date ? time.getTime() : time;
  if (typeof ms === 'number' && ms >= 0 && ms <= LATEST_CLOCK_MS) return Math.floor(ms);
  const given = typeof ms === 'number' ? `${ms}` : kindName(time);
  throw new BaristaError('ERR_OPTION', `${name} must be a Date or Unix milliseconds, not ${given}`);
}

export function checkedUser(user: unknown): string {
  if (typeof user === 'string' && user !== '' && user.length <= USER_LENGTH_MAX && user.isWellFormed()) return user;
  throw new BaristaError('ERR_OPTION', `user must be a string of 1 to ${USER_LENGTH_MAX} characters`);
}

export async function keepHistoryThrough(
  route: Route,
  prefix: string,
  keepMs: number | undefined,
  options: StateOptions = {},
): Promise<readonly KeptHistory[]> {
  checkOptions(options, { timeoutMs: true, signal: true }, 'keepHistory');
  checkPrefix(prefix);
  if (keepMs !== undefined && !(Number.isSafeInteger(keepMs) && keepMs >= 0))
    throw new BaristaError('ERR_OPTION', 'keepMs must be a whole number of milliseconds, or 0 to stop');
  const ask: Ask<KeepHistoryReply> = (connection, timeoutMs, done) =>
    connection.keepHistory({ prefix, keepMs: keepMs ?? null }, timeoutMs, done);
  return (await route.ask(ask, { what: 'keepHistory', deadline: deadlineOf(options), isWrite: true })).kept;
}

export async function undoThrough(route: Route, options: UndoOptions): Promise<readonly UndoneKey[]> {
  const names = { prefix: true, since: true, until: true, user: true, dryRun: true, onProgress: true } as const;
  checkOptions(options, { ...names, timeoutMs: true, signal: true }, 'undo');
  const { prefix, since, until, user, dryRun = false, onProgress = () => undefined } = options;
  checkPrefix(prefix);
  if (typeof dryRun !== 'boolean' || typeof onProgress !== 'function')
    throw new BaristaError('ERR_OPTION', 'dryRun must be a boolean, and onProgress a function');
  const selection = {
    prefix,
    sinceMs: checkedTime('since', since),
    untilMs: until === undefined ? null : checkedTime('until', until),
    // A variable that is undefined by mistake must not select the writes of everybody.
    user: 'user' in options ? checkedUser(user) : null,
    dryRun,
  };

  const outcomes = new Map<string, UndoneKey>();
  // Another replica may lack the writes of the earlier pages.
  const pin: Pin = { to: null };
  let after: string | null = null;
  do {
    const request = { after, ...selection };
    const ask: Ask<UndoReply> = (connection, timeoutMs, done) => connection.undo(request, timeoutMs, done);
    const page: UndoReply = await route.ask(ask, { what: 'undo', deadline: deadlineOf(options), isWrite: true, pin });
    const keys = page.keys.filter(({ key }) => !outcomes.has(key));
    for (const undone of keys) outcomes.set(undone.key, undone);
    onProgress(keys);
    after = page.upTo;
    // An embedded replica may reply within the same turn, and must serve its other clients between two pages.
    if (after !== null) await new Promise(setImmediate);
  } while (after !== null);
  return [...outcomes.values()];
}

function deadlineOf({ timeoutMs = TIMEOUT_MS, signal }: StateOptions): Deadline {
  return new Deadline(timeoutMs, signal);
}

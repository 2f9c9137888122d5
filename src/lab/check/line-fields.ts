import { TIME_MAX } from '../../base/limits.js';
import type { DeviceEvent } from './device/events.js';
import { CHANGES, type InnerEvent } from './history.js';
import { carriedByMerge } from './merge.js';

/** A condition that a field must meet. `what` describes it in error messages. */
interface Field {
  readonly is: (value: unknown) => boolean;
  readonly what: string;
  /** True if the line may lack the field. */
  readonly isOptional?: true;
}

type Line = Readonly<Record<string, unknown>>;

export interface Fields {
  readonly fields: Readonly<Record<string, Field>>;
  /** Checks the fields together. Returns the error, or null. */
  readonly rule?: (line: Line) => string | null;
}

export type LineType =
  | 'history'
  | 'session'
  | 'write'
  | 'read'
  | 'state'
  | 'life'
  | 'fault'
  | 'unjudged'
  | 'groupChange'
  | 'groupRead'
  | 'transaction'
  | InnerEvent['type']
  | DeviceEvent['type'];

const GUARANTEES = ['read-your-writes', 'monotonic-reads', 'writes-follow-reads', 'monotonic-writes'];

const text: Field = { is: (value) => typeof value === 'string', what: 'a text' };
const name: Field = { is: (value) => typeof value === 'string' && value !== '', what: 'a text that is not empty' };
const flag: Field = { is: (value) => typeof value === 'boolean', what: 'true or false' };
const moment: Field = { is: Number.isFinite, what: 'a number of milliseconds' };
const time: Field = { is: isTime, what: `a whole number from 0 to ${TIME_MAX}` };
const stamp: Field = { is: isStamp, what: 'a stamp: [accept time, replica, incarnation]' };
const vector: Field = { is: isVector, what: 'a vector: a list of stamps' };
const reading: Field = { is: isReading, what: 'a reading: [least, most] accept time', isOptional: true };
const marked: Field = { is: (value) => value === true, what: 'true, or left out', isOptional: true };

const ofGroup = {
  client: name,
  space: oneOf('tree', 'keys'),
  begin: moment,
  end: orNull(moment),
  index: optional(time),
};
const operation = {
  client: name,
  key: name,
  begin: moment,
  end: orNull(moment),
  replica: orNull(name),
  line: optional(time),
};
const code = optional(name);
const texts = listOf(text.is, 'texts');
const entries = tuples('entries: [key, value]', name, text);

/** All fields of each type of line. */
export const LINES: Readonly<Record<LineType, Fields>> = {
  history: {
    fields: {
      version: { is: (value) => value === 1, what: '1' },
      script: marked,
      complete: marked,
      bases: marked,
      dated: marked,
      tieBreak: optional(oneOf('higher', 'lower')),
      retryWindow: optional(time),
      tombstonesMax: optional(time),
      aloneWritesMax: optional(time),
      trailBytesMax: optional(time),
    },
  },
  session: {
    fields: {
      client: name,
      guarantees: listOf((value) => GUARANTEES.includes(value as string), `guarantees: ${GUARANTEES.join(', ')}`),
    },
  },
  write: {
    fields: {
      ...operation,
      clientTime: time,
      value: orNull(text),
      change: optional(oneOf(...CHANGES)),
      ttl: optional(time),
      outcome: oneOf('accepted', 'missing', 'failed', 'unknown'),
      stamp: optional(stamp),
      code,
      repeated: marked,
      seen: optional(vector),
      part: marked,
    },
    rule: (line) =>
      wrongOperation(line) ??
      wrongChange(line) ??
      wrongTtl(line) ??
      wrongIfNot(line, 'stamp', line['outcome'] === 'accepted'),
  },
  read: {
    fields: {
      ...operation,
      outcome: oneOf('found', 'absent', 'missing', 'failed'),
      value: optional(text),
      stamp: optional(stamp),
      expires: optional(time),
      asOf: reading,
      seen: optional(vector),
      code,
      basis: optional(vector),
      together: optional(time),
    },
    rule: (line) => {
      const found = line['outcome'] === 'found';
      const wrong = wrongOperation(line) ?? wrongIfNot(line, 'stamp', found) ?? wrongIfNot(line, 'value', found);
      const mayExpire = found || line['outcome'] === 'absent' || line['expires'] === undefined;
      return wrong ?? (mayExpire ? null : wrongIfNot(line, 'expires', false));
    },
  },
  state: {
    fields: {
      at: moment,
      replica: name,
      incarnation: time,
      seen: vector,
      received: listOf(isVector, 'vectors'),
      base: time,
      stable: time,
      log: listOf(isLogged, 'writes'),
      store: listOf(isEntry, 'entries: [key, value, stamp], and when it expires'),
      asOf: reading,
      conflicts: optional(texts),
      doubtsClock: marked,
      final: flag,
    },
  },
  life: {
    fields: {
      at: moment,
      replica: name,
      incarnation: time,
      event: oneOf('start', 'end', 'retired', 'lost', 'absent'),
      disk: optional(name),
    },
  },
  fault: {
    fields: {
      at: moment,
      from: name,
      to: name,
      event: oneOf('cut', 'heal', 'slow', 'fast'),
      bytesPerSecond: optional(time),
      delayMs: optional(time),
    },
  },
  unjudged: { fields: { line: time, why: name } },
  accept: { fields: { at: moment, stamp, writes: listOf(isLogged, 'writes'), write: optional(name) } },
  compaction: { fields: { at: moment, replica: name, base: time, stable: time, seen: vector } },
  fold: { fields: { at: moment, replica: name, key: name, compacted: vector, trail: optional(stamp) } },
  drop: { fields: { at: moment, replica: name, key: name, upTo: time, seen: vector } },
  gap: { fields: { at: moment, replica: name, after: time, upTo: stamp, unclaimed: optional(flag) } },
  move: { fields: { at: moment, after: time, upTo: stamp, writes: listOf(isLogged, 'writes') } },
  loss: {
    fields: {
      at: moment,
      replica: name,
      incarnation: time,
      cause: oneOf('lost', 'retired', 'superseded'),
      kept: listOf(isVector, 'vectors'),
    },
  },
  revert: { fields: { at: moment, last: stamp } },
  skip: { fields: { at: moment, upTo: time } },
  fork: { fields: { at: moment, from: stamp, to: stamp } },
  groupChange: {
    fields: {
      ...ofGroup,
      parts: listOf(isPart, 'parts: each has a kind, a path, and what it needs'),
      outcome: oneOf('changed', 'refused', 'failed', 'unknown'),
      nodes: optional(listOf(isChangedNode, 'nodes: [path, version]')),
      fault: { is: isFault, what: 'why, which part, and the version there: [text, number, number]', isOptional: true },
    },
    rule: (line) => wrongOperation(line) ?? wrongIfNot(line, 'fault', line['outcome'] === 'refused'),
  },
  groupRead: {
    fields: {
      ...ofGroup,
      path: name,
      at: oneOf('current', 'leader', 'here'),
      outcome: oneOf('found', 'absent', 'failed'),
      value: optional(text),
      version: optional(time),
      below: optional(listOf((value) => typeof value === 'string', 'names')),
    },
    rule: (line) => wrongOperation(line) ?? (line['outcome'] === 'found' ? null : wrongIfNot(line, 'value', false)),
  },
  transaction: {
    fields: {
      client: name,
      begin: moment,
      end: orNull(moment),
      index: optional(time),
      at: oneOf('current', 'leader', 'here'),
      steps: listOf(isStep, 'steps: an item to append to a list, or the items that a read showed'),
      outcome: oneOf('done', 'failed', 'unknown'),
    },
    rule: wrongOperation,
  },
  deviceWrite: {
    fields: {
      at: moment,
      write: name,
      by: name,
      tab: optional(name),
      parts: tuples(
        'parts: [key, kind, value]',
        name,
        oneOf('put', 'delete', 'increment', 'append', 'merge', 'setAdd', 'setRemove'),
        text,
      ),
    },
  },
  deviceResult: { fields: { at: moment, write: name, outcome: oneOf('resolved', 'rejected') } },
  deviceMessage: {
    fields: {
      at: moment,
      device: name,
      replica: name,
      allowed: texts,
      writes: optional(texts),
      // Release 0.2.0 records the device's ID.
      id: optional(name),
      keys: optional(texts),
    },
  },
  deviceView: {
    fields: {
      at: moment,
      device: name,
      tab: name,
      loaded: texts,
      changes: tuples('changes: [key, value, pending]', name, orNull(text), flag),
      problems: optional(tuples('problems: [write, kind]', orNull(name), oneOf('refused', 'lost', 'unsure'))),
      final: optional(texts),
    },
  },
  deviceLife: {
    fields: {
      at: moment,
      device: name,
      event: oneOf('power', 'erase', 'backup', 'restore', 'copy', 'clock'),
      from: optional(name),
    },
  },
  deviceContent: {
    fields: {
      at: moment,
      by: name,
      state: oneOf('stored', 'received', 'aged', 'kept', 'held', 'listed', 'forbidden'),
      key: name,
      write: name,
    },
  },
  deviceStore: {
    fields: { at: moment, replica: name, entries, conflicts: orNull(entries), clockErrorMs: orNull(moment) },
  },
};

const APPEND: Fields = { fields: { append: name, item: name } };
const LIST_READ: Fields = { fields: { read: name, items: listOf((value) => typeof value === 'string', 'items') } };

const PART: Fields = {
  fields: {
    kind: oneOf('create', 'set', 'put', 'remove', 'check', 'open', 'end'),
    path: optional(name),
    value: optional(text),
    version: optional(time),
    ephemeral: marked,
    numbered: marked,
  },
  rule: ({ kind, path }) => {
    const isOfSession = kind === 'open' || kind === 'end';
    return (path === undefined) === isOfSession ? null : 'a path belongs to all kinds but open and end';
  },
};

const LOGGED: Fields = {
  fields: {
    stamp,
    client: name,
    clientTime: time,
    key: name,
    value: orNull(text),
    change: optional(oneOf(...CHANGES, 'total')),
    ttl: optional(time),
    expires: optional(time),
    date: optional(time),
    resubmitted: marked,
    part: marked,
    replaced: marked,
  },
  rule: (line) => wrongChange(line) ?? wrongTtl(line) ?? wrongEnd(line),
};

/** Returns the first error in a line, or in a part of it; null if there is none. */
export function wrongField(line: Line, { fields, rule }: Fields): string | null {
  for (const field in line) {
    if (field === 'type') continue;
    if (!Object.hasOwn(fields, field)) return `there is no field ${JSON.stringify(field)}`;
  }
  for (const field in fields) {
    const { is, what, isOptional } = fields[field] as Field;
    if (!Object.hasOwn(line, field)) {
      if (isOptional === true) continue;
      return `${field} is missing`;
    }
    if (!is(line[field])) return `${field} is not ${what}`;
  }
  return rule?.(line) ?? null;
}

function wrongChange({ change, value }: Line): string | null {
  if (change === undefined) return null;
  if (value === null) return 'value is null, and a change carries one';
  if (change === 'merge') return carriedByMerge(value as string) === null ? 'value is not the JSON of a merge' : null;
  return change !== 'increment' || isInteger(value as string) ? null : 'value is not the whole number of an increment';
}

/** Allows a time to live only for a put and a putIfAbsent. */
function wrongTtl({ ttl, value, change }: Line): string | null {
  if (ttl === undefined || (value !== null && (change === undefined || change === 'putIfAbsent'))) return null;
  return 'ttl is out of place: it is neither a put nor a putIfAbsent';
}

function wrongEnd({ ttl, expires, change }: Line): string | null {
  if (change === 'total' || (ttl === undefined) === (expires === undefined)) return null;
  return `expires is ${expires === undefined ? 'missing: there is a ttl' : 'out of place: there is no ttl'}`;
}

function isInteger(value: string): boolean {
  return /^(0|-?[1-9]\d*)$/.test(value) && Number.isSafeInteger(Number(value));
}

function wrongOperation({ begin, end, outcome }: Line): string | null {
  const isAnswered = ['accepted', 'found', 'absent', 'changed', 'refused', 'done'].includes(outcome as string);
  if (end === null) return isAnswered ? `it was answered (${outcome}), so end is not null` : null;
  return (end as number) < (begin as number) ? 'end is before begin' : null;
}

function wrongIfNot(line: Line, field: string, isExpected: boolean): string | null {
  if (Object.hasOwn(line, field) === isExpected) return null;
  return `${field} is ${isExpected ? 'missing' : 'out of place'}, as outcome is ${JSON.stringify(line['outcome'])}`;
}

function isTime(value: unknown): boolean {
  return Number.isSafeInteger(value) && (value as number) >= 0;
}

function isStamp(value: unknown): boolean {
  if (!Array.isArray(value) || value.length !== 3) return false;
  const [acceptTime, replica, incarnation] = value;
  return isTime(acceptTime) && typeof replica === 'string' && replica !== '' && isTime(incarnation);
}

function isReading(value: unknown): boolean {
  return Array.isArray(value) && value.length === 2 && value.every(isTime) && value[0] <= value[1];
}

function isVector(value: unknown): boolean {
  return Array.isArray(value) && value.every(isStamp);
}

function isLogged(value: unknown): boolean {
  return typeof value === 'object' && value !== null && wrongField(value as Line, LOGGED) === null;
}

function isEntry(value: unknown): boolean {
  if (!Array.isArray(value) || value.length < 3 || value.length > 4) return false;
  const [key, shown, at, expires = 0] = value;
  return typeof key === 'string' && key !== '' && typeof shown === 'string' && isStamp(at) && isTime(expires);
}

function isPart(value: unknown): boolean {
  return typeof value === 'object' && value !== null && wrongField(value as Line, PART) === null;
}

function isStep(value: unknown): boolean {
  if (typeof value !== 'object' || value === null) return false;
  return wrongField(value as Line, 'append' in value ? APPEND : LIST_READ) === null;
}

function isChangedNode(value: unknown): boolean {
  return Array.isArray(value) && value.length === 2 && typeof value[0] === 'string' && isTime(value[1]);
}

function isFault(value: unknown): boolean {
  return Array.isArray(value) && value.length === 3 && typeof value[0] === 'string' && value.slice(1).every(isTime);
}

function listOf(is: (value: unknown) => boolean, what: string): Field {
  return { is: (value) => Array.isArray(value) && value.every(is), what: `a list of ${what}` };
}

/** A list of arrays, each with these fields. */
function tuples(what: string, ...fields: readonly Field[]): Field {
  const isTuple = (value: unknown): boolean =>
    Array.isArray(value) && value.length === fields.length && fields.every(({ is }, i) => is(value[i]));
  return listOf(isTuple, what);
}

function oneOf(...words: readonly string[]): Field {
  return { is: (value) => words.includes(value as string), what: `one of ${words.join(', ')}` };
}

function orNull({ is, what }: Field): Field {
  return { is: (value) => value === null || is(value), what: `${what}, or null` };
}

function optional({ is, what }: Field): Field {
  return { is, what, isOptional: true };
}

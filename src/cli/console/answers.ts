import { BaristaError } from '../../base/errors.js';
import type { CallName, ReplyOf, RequestOf } from '../../console/calls.js';

/** The server side of the page's calls. `signal` fires when the page no longer waits for the reply. */
export type Answers<Names extends CallName = CallName> = {
  readonly [Name in Names]: (request: RequestOf<Name>, signal: AbortSignal) => Promise<ReplyOf<Name>>;
};

const IS = {
  string: (value: unknown) => typeof value === 'string',
  boolean: (value: unknown) => typeof value === 'boolean',
  count: (value: unknown) => Number.isSafeInteger(value) && (value as number) >= 0,
  list: (value: unknown) => Array.isArray(value) && value.every((one) => typeof one === 'string'),
};

/** A field with `?` may be absent. */
type FieldType = keyof typeof IS | `${keyof typeof IS}?`;

const LISTING = { at: 'string', prefix: 'string', from: 'string', folders: 'boolean', reverse: 'boolean?' } as const;

const FIELDS: { readonly [Name in CallName]: Readonly<Record<keyof RequestOf<Name>, FieldType>> } = {
  cluster: {},
  keys: LISTING,
  previousKeys: LISTING,
  keyCount: { at: 'string', prefix: 'string', isFull: 'boolean' },
  download: { at: 'string', key: 'string' },
  key: { at: 'string', key: 'string' },
  history: { at: 'string', key: 'string', from: 'string' },
  pastValue: { at: 'string', key: 'string', asOf: 'count' },
  copies: { key: 'string' },
  put: { at: 'string', key: 'string', text: 'string', isBase64: 'boolean?', ttlMs: 'count?', over: 'string' },
  increment: { at: 'string', key: 'string', by: 'string' },
  setMember: { at: 'string', key: 'string', member: 'string', isMember: 'boolean' },
  delete: { at: 'string', key: 'string', over: 'string' },
  conflicts: { at: 'string', prefix: 'string', from: 'string' },
  conflictCount: { at: 'string', prefix: 'string' },
  conflictTotal: {},
  restoreAll: { at: 'string', prefix: 'string', cursor: 'string' },
  dismissAll: { at: 'string', prefix: 'string', cursor: 'string' },
  restore: { at: 'string', key: 'string', stamp: 'string', over: 'string' },
  dismiss: { at: 'string', key: 'string', stamp: 'string', fields: 'list?' },
  tree: { path: 'string', from: 'string' },
  groupKeys: { prefix: 'string', from: 'string' },
  locks: { path: 'string' },
  databases: {},
  sqlRefusal: { database: 'string' },
  sql: { database: 'string', text: 'string', mayWrite: 'boolean' },
  sqlCsv: { database: 'string', text: 'string' },
  sites: { filter: 'string', offset: 'count' },
  setLinks: { id: 'string', peers: 'list', isCut: 'boolean' },
  setRunning: { id: 'string', isRunning: 'boolean' },
};

export function isCallName(name: string): name is CallName {
  return Object.hasOwn(FIELDS, name);
}

/** Checks the fields of a request, and answers it. */
export function answer(answers: Answers, name: CallName, request: object, signal: AbortSignal): Promise<unknown> {
  for (const [field, declared] of Object.entries<FieldType>(FIELDS[name])) {
    const [type, value] = [declared.replace('?', '') as keyof typeof IS, Reflect.get(request, field)];
    if (value === undefined && type !== declared) continue;
    if (!IS[type](value)) throw new BaristaError('ERR_OPTION', `${field} must be a ${type}`);
  }
  return answers[name](request as never, signal);
}

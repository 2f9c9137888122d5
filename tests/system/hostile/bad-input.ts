import { BaristaError } from '../../../src/base/errors.js';
import type { MethodName } from './values.js';

export type ServiceName = 'client' | 'replication' | 'admin';

/**
 * The server's reaction: it fails the call with a code and keeps serving; sends a code and closes the connection;
 * replies as to any call that changes nothing; or sends nothing and keeps serving.
 */
export type Expected =
  | { readonly kind: 'refused'; readonly code: string }
  | { readonly kind: 'last word'; readonly code: string }
  | { readonly kind: 'answered'; readonly value?: unknown }
  | { readonly kind: 'unanswered' };

/** Bytes that no client, peer or operator should send, and their expected outcome. */
export interface BadInput {
  readonly name: string;
  readonly service: ServiceName;
  /** The method as whose reply the response is decoded. */
  readonly method: MethodName;
  readonly bytes: () => Uint8Array;
  readonly expected: Expected;
}

export function refusedWith(code: string): Expected {
  return { kind: 'refused', code: knownCode(code) };
}

export function endedWith(code: string): Expected {
  return { kind: 'last word', code: knownCode(code) };
}

export function answered(value?: unknown): Expected {
  return value === undefined ? { kind: 'answered' } : { kind: 'answered', value };
}

export const UNANSWERED: Expected = { kind: 'unanswered' };

const SERVICES: Readonly<Record<MethodName, ServiceName>> = {
  put: 'client',
  remove: 'client',
  write: 'client',
  batch: 'client',
  get: 'client',
  checkedBatch: 'client',
  getMany: 'client',
  scan: 'client',
  holds: 'client',
  writeState: 'client',
  watch: 'client',
  history: 'client',
  getAsOf: 'client',
  undo: 'client',
  conflicts: 'client',
  authenticate: 'client',
  writeAttachment: 'client',
  readAttachment: 'client',
  missingAttachments: 'replication',
  checkAttachments: 'admin',
  recordBackup: 'admin',
  confirmDrop: 'admin',
  remains: 'admin',
  keepHistory: 'admin',
  inspect: 'admin',
  nextInspection: 'replication',
  pull: 'replication',
  news: 'replication',
  status: 'admin',
  link: 'admin',
  unlink: 'admin',
  throttle: 'admin',
  stabilize: 'admin',
  store: 'admin',
  log: 'admin',
  retire: 'admin',
  fleet: 'admin',
  digest: 'admin',
  exportBatch: 'admin',
  beginImport: 'admin',
  importBatch: 'admin',
  shutdown: 'admin',
  change: 'client',
  changeMany: 'client',
  openSession: 'client',
  endSession: 'client',
  keepSession: 'client',
  readNode: 'client',
  watchNodes: 'client',
  groupState: 'admin',
  found: 'admin',
  changeMembers: 'admin',
  tell: 'replication',
  confirm: 'replication',
  sql: 'client',
  copySql: 'replication',
  sqlDatabases: 'client',
  handOver: 'admin',
  controlPostgres: 'admin',
  rescue: 'admin',
  leave: 'admin',
  fence: 'admin',
  resume: 'admin',
  backup: 'admin',
};

export function badInput(method: MethodName, name: string, bytes: () => Uint8Array, expected: Expected): BadInput {
  return { name: `${method}: ${name}`, service: SERVICES[method], method, bytes, expected };
}

/** Only codes that docs/reference/errors.md has, which is held to the catalogue. */
function knownCode(code: string): string {
  if (new BaristaError(code as never, '').advice === undefined) throw new Error(`${code} is no code`);
  return code;
}

import { formatOperation as formatLogged, formatMember } from '../../../master/output/format.js';
import { printable } from '../../base/printable.js';
import type { Author, Dismissal, Fate, Loss, Operation, PastBase, PastWrite } from '../../client/library.js';
import { binary } from '../../client/session/binary-codec.js';
import { encodeOperation } from '../../client/session/operations.js';
import { exactFields } from '../../formats/entry-json.js';
import { dateFields, formatDate, stampFields, textOf } from './client-format.js';

/*
 * Formats the output of the commands that show the outcome of writes. Their --help documents it.
 */

type Write = PastWrite<Uint8Array>;

export function formatPastWrite(key: string, write: Write, json: boolean): string {
  const line = formatLoggedWrite(key, write, json);
  const { user, madeAt, acceptedAt, value } = write;
  if (madeAt === undefined || acceptedAt === undefined) return line;
  const result = 'value' in write ? (value === undefined ? null : textOf(value)) : undefined;
  if (json) return JSON.stringify({ ...JSON.parse(line), user: user ?? null, madeAt, acceptedAt, result });
  const outcome = result === undefined ? 'value unknown' : result === null ? 'absent' : `value ${printable(result)}`;
  const by = user === undefined ? 'no user' : `by ${printable(user)}`;
  return `${line}; ${by}; made ${madeAt.toISOString()}; accepted ${acceptedAt.toISOString()}; ${outcome}`;
}

function formatLoggedWrite(key: string, write: Write, json: boolean): string {
  const { operation, stage, resubmitted, replaced, fate } = write;
  if (operation.kind === 'dismiss') return formatDismissal(key, write, operation, json);
  const rest = { stage, resubmitted, ...outcomeFields(fate) };
  if (json) return jsonOf(key, write, operation, replaced === true ? { operation: 'put', replaced, ...rest } : rest);
  const what = replaced === true ? `put ${printable(key)} (its value is gone)` : formatOperation(key, operation);
  return `${formatName(write)} ${what}; ${stage}; ${formatOutcome(fate)}${formatDate(write)}`;
}

function formatDismissal(key: string, write: Write, { stamp: lost }: Dismissal, json: boolean): string {
  const { stamp, client, stage, resubmitted, fate } = write;
  if (!json) return `${formatName(write)} dismiss ${printable(key)}:${formatStamp(lost)}; ${stage}${formatDate(write)}`;
  const rest = { operation: 'dismiss', dismissed: stampFields(lost), stage, resubmitted, ...outcomeFields(fate) };
  return JSON.stringify({ key, ...stampFields(stamp), client, ...dateFields(write), ...rest });
}

export function formatPastBase(key: string, base: PastBase<Uint8Array>, json: boolean): string {
  const { value, fate } = base;
  const operation: Operation<Uint8Array> = value === undefined ? { kind: 'delete' } : { kind: 'put', value };
  if (json) return jsonOf(key, base, operation, { stage: 'base', resubmitted: false, ...outcomeFields(fate) });
  return `${formatName(base)} ${formatOperation(key, operation)}; base; ${formatOutcome(fate)}${formatDate(base)}`;
}

export function formatConflict(conflict: Loss<Uint8Array>): string {
  const { key, lost, operation, isTotal, winner, concurrent } = conflict;
  const what =
    isTotal === true && operation.kind === 'put'
      ? formatLogged(key, { kind: 'total', value: operation.value })
      : formatOperation(key, operation);
  const dates = formatDate(lost) + formatDate(winner ?? {}, 'winner written');
  return `${formatName(lost)} ${what}; ${formatRule(conflict)}; concurrent: ${concurrent}${dates}`;
}

function formatRule({ rule, winner }: Loss<Uint8Array>): string {
  if (winner === null) return rule;
  switch (rule) {
    case 'overwritten':
      return `overwritten by ${formatName(winner)}`;
    case 'inapplicable':
      return `inapplicable to what ${formatName(winner)} left`;
    case 'late':
      return `late, applied after ${formatName(winner)}`;
  }
}

export function formatConflictJson(conflict: Loss<Uint8Array>, cursor: string | null): string {
  const { key, lost, operation, isTotal, rule, winner, concurrent, fields } = conflict;
  const total = isTotal === true ? { operation: 'total' } : {};
  return jsonOf(key, lost, operation, { ...total, rule, winner: nameFields(winner), concurrent, fields, cursor });
}

function formatStamp({ acceptTime, origin }: Author['stamp']): string {
  return `${acceptTime}@${formatMember(origin)}`;
}

function formatName({ stamp, client }: Author): string {
  return `${formatStamp(stamp)} ${printable(client)}`;
}

/** Formats an operation as in the log. */
function formatOperation(key: string, operation: Operation<Uint8Array>): string {
  return formatLogged(key, encodeOperation(binary, operation));
}

function formatOutcome(fate: Fate): string {
  switch (fate.kind) {
    case 'stands':
      return 'stands';
    case 'expired':
      return 'expired';
    case 'overwritten':
      return `overwritten by ${formatName(fate.by)}`;
    case 'no-effect':
      return `no effect: ${fate.rule}${fate.by === null ? '' : ` ${formatName(fate.by)}`}`;
    case 'unknown':
      return `unknown: it takes ${fate.lacks}`;
  }
}

function jsonOf(key: string, name: Author, operation: Operation<Uint8Array>, rest: object): string {
  const { kind, ...carried } = operation;
  const expected = 'expects' in carried && carried.expects !== undefined ? { expects: textOf(carried.expects) } : {};
  const fields =
    'value' in carried
      ? { ...carried, value: textOf(carried.value), ...exactFields(carried.value), ...expected }
      : carried;
  return JSON.stringify({ key, ...nameFields(name), operation: kind, ...fields, ...rest });
}

function outcomeFields(fate: Fate): { readonly fate: string; readonly to: object | null } {
  if (fate.kind !== 'overwritten' && fate.kind !== 'no-effect') return { fate: fate.kind, to: null };
  return { fate: fate.kind === 'overwritten' ? 'overwritten' : fate.rule, to: nameFields(fate.by) };
}

function nameFields(name: Author | null): object | null {
  return name === null ? null : { ...stampFields(name.stamp), client: name.client, ...dateFields(name) };
}

import { randomBytes } from 'node:crypto';
import { type AccessRecord, FIELDS, type Field, isEmpty, NO_GRANTS } from './record.js';

/*
 * A change is made from the records that one replica has, and that replica may have missed other changes. So a record
 * says which removals it knew of, and when each of its fields was last set. Access then never returns by accident.
 */

const SALT_BYTES = 6;

/** Combines the records of one subject. Pass them in key order, so that all replicas break a tie alike. */
export function mergeRecords(records: readonly AccessRecord[]): AccessRecord {
  const newest = records.reduce((a, b) => (b.version >= a.version ? b : a));
  const removals = [...new Set(records.flatMap(removalsOf))].sort();
  const informed = records.filter((record) => removals.every((removal) => knows(record, removal)));
  // Two removals did not know of each other, and nothing has followed both.
  if (informed.length === 0) {
    const note = records.findLast(({ grants }) => isEmpty(grants))?.note ?? null;
    return {
      ...newest,
      grants: NO_GRANTS,
      token: null,
      expires: null,
      note,
      removals,
      setAt: allSetAt(newest.version),
    };
  }
  const [grants, token, expires, note] = FIELDS.map((field) =>
    informed.reduce((a, b) => (setAtOf(b, field) >= setAtOf(a, field) ? b : a)),
  ) as [AccessRecord, AccessRecord, AccessRecord, AccessRecord];
  return {
    ...newest,
    grants: grants.grants,
    token: token.token,
    expires: expires.expires,
    note: note.note,
    removals,
    setAt: {
      grants: setAtOf(grants, 'grants'),
      token: setAtOf(token, 'token'),
      expires: setAtOf(expires, 'expires'),
      note: setAtOf(note, 'note'),
    },
  };
}

/** The record that sets these fields, and leaves the others as they are. Without permissions before, it sets all. */
export function changedRecord(
  subject: Pick<AccessRecord, 'cluster' | 'kind' | 'name'>,
  before: AccessRecord | undefined,
  fields: Partial<Pick<AccessRecord, Field>>,
  now: number,
): AccessRecord {
  // Using the clock makes the later of two concurrent changes win.
  const version = Math.max(now, (before?.version ?? 0) + 1);
  const isRemoval = fields.grants !== undefined && isEmpty(fields.grants);
  // Two removals may have the same version.
  const own = isRemoval ? [`${version}-${randomBytes(SALT_BYTES).toString('hex')}`] : [];
  const removals = [...(before === undefined ? [] : removalsOf(before)), ...own];
  if (before === undefined || isEmpty(before.grants) || isRemoval) {
    const blank = { grants: NO_GRANTS, token: null, expires: null, note: null };
    return { ...subject, version, ...blank, ...fields, removals, setAt: allSetAt(version) };
  }
  const setAt = Object.fromEntries(FIELDS.map((field) => [field, field in fields ? version : setAtOf(before, field)]));
  return { ...before, ...subject, version, ...fields, removals, setAt: setAt as Record<Field, number> };
}

/** The removals that the record names. One of an earlier release names only itself, if it is one. */
function removalsOf({ removals, grants, version }: AccessRecord): readonly string[] {
  return removals ?? (isEmpty(grants) ? [`${version}`] : []);
}

/** A record of an earlier release counts as knowing all removals before it. */
function knows({ removals, version }: AccessRecord, removal: string): boolean {
  return removals?.includes(removal) ?? Number.parseInt(removal, 10) <= version;
}

function setAtOf({ setAt, version }: AccessRecord, field: Field): number {
  return setAt?.[field] ?? version;
}

function allSetAt(version: number): Readonly<Record<Field, number>> {
  return { grants: version, token: version, expires: version, note: version };
}

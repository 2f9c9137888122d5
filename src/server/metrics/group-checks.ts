import { promised } from '../../base/outcome.js';
import type { GroupService, GroupStatus, PostgresState } from '../../group/host/calls.js';
import { optionsOf } from '../../group/host/services.js';
import { describeSymptom, type Symptom } from '../../group/host/symptoms.js';
import type { RunningPostgres } from '../../group/postgres/postgres.js';

/** The lag in bytes up to which a standby counts as caught up, unless the request sets a limit. */
const CAUGHT_UP_BYTES = 16 * 2 ** 20;
const UNITS = ['b', 'kb', 'mb', 'gb', 'tb'];

type Postgres = Pick<RunningPostgres, 'state' | 'knowsLag'>;

/** Parses a number of bytes with an optional unit of PostgreSQL, such as `16MB`; null if it is invalid. */
export function parseLag(text: string): number | null {
  const [, amount, unit = 'b'] = /^(\d+(?:\.\d+)?) ?([kmgt]?b)?$/.exec(text.toLowerCase()) ?? [];
  return amount === undefined ? null : Number(amount) * 1024 ** UNITS.indexOf(unit);
}

/** Returns why clients that need this role should avoid the local PostgreSQL; null if they can use it. */
export function roleFailure(
  postgres: Postgres | null,
  wanted: PostgresState['role'],
  lagBytesMax: number | null,
): string | null {
  const state = postgres?.state() ?? null;
  if (postgres === null || state === null) return 'no PostgreSQL runs here';
  const { role, fault, lacksSpace, behind } = state;
  // The fault's message may quote PostgreSQL, and this port has no authentication.
  if (fault !== undefined)
    return `${role}, but ${lacksSpace === true ? 'cannot write to its disk' : 'accepts no new connections'}`;
  if (role !== wanted) return role;
  if (role !== 'follows' || lagBytesMax === null) return null;
  if (behind === undefined || !postgres.knowsLag()) return 'follows, but cannot reach the primary to measure its lag';
  return behind.bytes > lagBytesMax ? `follows, but is ${behind.bytes} bytes behind` : null;
}

/** Returns why the group cannot rely on this member while another one restarts; null if it can. */
export async function memberFailure(
  group: GroupService,
  postgres: Postgres | null,
  lagBytesMax: number | null,
): Promise<string | null> {
  const index = await promised<number>((done) => group.confirm(undefined, done)).catch(() => null);
  const status = await groupOf(group);
  if (status === null || !status.members.some(({ number }) => number === status.number))
    return 'it is not a member of a group';
  if (status.fault !== undefined) return 'its disk is full or failing';
  if (index === null) return 'it reaches no quorum, or has not caught up';
  if (status.missingServices !== undefined) return `it was started without ${optionsOf(status.missingServices)}`;
  if (status.copying !== undefined) return 'it is copying SQL databases';
  // The read has just shown that there is a leader.
  const symptom = status.symptoms?.find(({ kind }) => kind !== 'no-leader');
  if (symptom !== undefined) return failureOf(symptom);
  const isWitness = status.members.some(({ number, part }) => number === status.number && part === 'witness');
  if (status.postgres === undefined || status.postgres.role === 'serves' || isWitness) return null;
  const failure = roleFailure(postgres, 'follows', lagBytesMax ?? CAUGHT_UP_BYTES);
  return failure === null ? null : `its PostgreSQL ${failure}`;
}

/** Returns why this member is not ready; null if it is. The other symptoms are the group's, and leave the store working. */
export function groupFailure(status: GroupStatus | null): string | null {
  const symptom = status?.symptoms?.find(({ kind }) => kind === 'unreadable' || kind === 'damaged');
  return symptom === undefined ? null : failureOf(symptom);
}

/** This port has no authentication, so it names no database. */
function failureOf({ kind, ms }: Symptom): string {
  return `it ${describeSymptom({ kind, ms })}`;
}

/** Returns the replica's group status; null if it is not a member. */
export async function groupOf(group: GroupService): Promise<GroupStatus | null> {
  const state = await promised<GroupStatus>((done) => group.groupState(undefined, done)).catch(() => null);
  return state === null || state.id === null ? null : state;
}

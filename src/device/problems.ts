import { textOf } from '../base/byte-codec.js';
import { BaristaError } from '../base/errors.js';
import { hashText } from '../base/hash.js';
import { promised } from '../base/outcome.js';
import { decodeOperation } from '../client/session/operations.js';
import type { ValueCodec } from '../client/session/value-codec.js';
import { joinedPatch } from '../kv/machine/json-fields.js';
import { dismissal, PATCH_CREATING } from '../kv/machine/kv-conflicts.js';
import type { DeviceWrite, Problem } from './api.js';
import { writeWire } from './calls.js';
import type { DeviceCore } from './core/device-core.js';
import { isPlainPatch, type WirePatch } from './core/patch-context.js';
import { isLostOperation, type StoredProblem } from './core/problem-list.js';
import { fromWire, fromWireError, toWire } from './protocol/values.js';
import { type Loss, repeating, restoring } from './repeating.js';

const TEXT_OR_BYTES = { name: 'text', decode: (bytes) => textOf(bytes) ?? bytes } as ValueCodec<string | Uint8Array>;

/** The name under which a loss is written again only once. One that returns with other `fields` is a new loss. */
export function settling(id: string, fields: Loss['fields']): string {
  return fields === undefined ? id : `${id} ${hashText([...fields].sort().join())}`;
}

/** Dismisses a conflict at the servers, and removes it from the device's problems. */
export async function dismissConflict(
  core: DeviceCore,
  key: string,
  stamp: string,
  { fields }: Loss,
): Promise<DeviceWrite> {
  const write = await writeWire(core, [[key, toWire(dismissal(stamp))]], { covers: fields });
  await removeSeen(core, [{ id: `${stamp} ${key}`, fields }]);
  return write;
}

type Seen = Pick<StoredProblem, 'id' | 'fields'>;

/** Removes problems in one commit, after dismissing their conflicts at the servers. */
async function dismissProblems(core: DeviceCore, problems: readonly Seen[]): Promise<void> {
  // Another tab may have settled some.
  await promised((done) => core.refresh(done));
  const unique = new Map(problems.map(({ id, fields }) => [id, fields]));
  const dismissals = [...unique].flatMap(([id, covers]) => {
    const { stamp, parts: [part] = [] } = core.problems.get(id) ?? {};
    return stamp === undefined || part === undefined
      ? []
      : writeWire(core, [[part[0], toWire(dismissal(stamp))]], { covers });
  });
  await Promise.all(dismissals);
  await removeSeen(core, problems);
}

/** A problem stays if its write has lost a further field since the application got it. */
function removeSeen(core: DeviceCore, problems: readonly Seen[]): Promise<void> {
  const isSeen = ({ id, fields }: Seen): boolean =>
    fields === undefined || (core.problems.get(id)?.fields ?? []).every((it) => fields.includes(it));
  return promised((done) =>
    core.changeProblems(
      [],
      problems.filter(isSeen).map(({ id }) => id),
      done,
    ),
  );
}

/** Keeps the public form of a device's problems, in which the changes of one key that have one cause are one problem. */
export class Problems {
  readonly #core: DeviceCore;
  /** By cause, the stored problems, oldest first, and their public form once it was asked for. */
  #groups: Map<string, { readonly members: Set<StoredProblem>; shown: Problem | null }> | null = null;
  #list: readonly Problem[] | null = null;
  readonly #membersOf = new WeakMap<Problem, readonly StoredProblem[]>();

  constructor(core: DeviceCore) {
    this.#core = core;
    core.problems.listeners.add((stored, isAdded) => this.#note(stored, isAdded));
  }

  /** The same array until it changes. */
  get list(): readonly Problem[] {
    if (this.#groups === null) {
      this.#groups = new Map();
      for (const stored of this.#core.problems.all()) this.#note(stored, true);
    }
    this.#list ??= Array.from(this.#groups.values(), (group) => {
      if (group.shown !== null) return group.shown;
      const members = [...group.members].sort((a, b) => orderOf(a) - orderOf(b));
      group.shown = problemOf(this.#core, members);
      this.#membersOf.set(group.shown, members);
      return group.shown;
    });
    return this.#list;
  }

  /** The application may pass a copy of a problem, which stands for the listed one with its ID. */
  dismiss(problems: readonly Problem[]): Promise<void> {
    const membersOf = (it: Problem): readonly Seen[] =>
      this.#membersOf.get(it) ?? this.#membersOf.get(this.list.find(({ id }) => id === it.id) ?? it) ?? [it];
    return dismissProblems(this.#core, problems.flatMap(membersOf));
  }

  #note(stored: StoredProblem, isAdded: boolean): void {
    this.#list = null;
    if (this.#groups === null) return;
    const cause = causeOf(stored);
    const members = this.#groups.get(cause)?.members ?? new Set();
    if (isAdded) members.add(stored);
    else members.delete(stored);
    if (members.size > 0) this.#groups.set(cause, { members, shown: null });
    else this.#groups.delete(cause);
  }
}

/** Changes of one key share a cause if they have lost to one write, found no record, or were made on one state and lack the permission. */
function causeOf(problem: StoredProblem): string {
  const { id, parts, message, rule, wonAt, after } = problem;
  if (isLostOperation(problem)) return JSON.stringify([parts[0]?.[0], rule, wonAt, 'operations']);

  // A hook judges each write by itself, whereas a permission is for the whole key.
  const time = message.includes('may not write') ? after : (wonAt ?? rule);
  const [first, second] = parts;
  return time === undefined || second || !isPlainPatch(first?.[1]) ? id : JSON.stringify([first?.[0], time, message]);
}

/** The order in which the writes of one cause were made. */
function orderOf({ number, stamp = '' }: StoredProblem): number {
  return number ?? Number.parseInt(stamp, 10);
}

/** The patches or increments of one cause, shown as one. An application that reads only the first write of a problem then misses nothing. */
function partsOf(members: readonly StoredProblem[]): StoredProblem['parts'] {
  const parts = members.flatMap((it) => it.parts);
  const [first] = parts;
  if (!members[1] || !first) return parts;
  if (isLostOperation(members[1])) {
    const by = parts.reduce((sum, [, it]) => (it.kind === 'increment' ? sum + it.by : Number.NaN), 0);
    return Number.isSafeInteger(by) ? [[first[0], { kind: 'increment', by }]] : parts;
  }
  return [[first[0], parts.map(([, it]) => it as WirePatch).reduce(joined)]];
}

function joined(earlier: WirePatch, later: WirePatch): WirePatch {
  const value = joinedPatch(earlier.value, later.value);
  const edited = later.form?.edited ?? (earlier.form && joinedPatch(earlier.form.edited, later.value));
  const whole = [...new Set([earlier, later].flatMap(({ form }) => form?.whole ?? []))];
  const mayCreate = [earlier, later].some((it) => it.context?.mayCreate || it.procedure === PATCH_CREATING);
  const sizes = { ...earlier.context?.sizes, ...later.context?.sizes };
  return { ...earlier, value, form: edited ? { edited, whole } : undefined, context: { mayCreate, sizes } };
}

/** Writes the `parts` of a problem again. `last` is its latest member. */
async function writeAgain(
  core: DeviceCore,
  parts: StoredProblem['parts'],
  last: StoredProblem,
  fields: Loss['fields'],
): Promise<{ readonly write: DeviceWrite; readonly isPartial: boolean }> {
  const again = await Promise.all(
    parts.map(async ([key, wire]) => {
      // A put-if-absent that has lost some fields had created its record.
      const hadApplied = wire.kind === 'putIfAbsent' && last.rule === 'overwritten' && fields !== undefined;
      return {
        key,
        ...(await repeating(core, key, hadApplied ? restoring(wire) : wire, { fields, wonAt: last.wonAt })),
      };
    }),
  );
  const isPartial = again.some(({ fragment }) => fragment !== undefined);
  const operations = again.map(({ key, operation }) => [key, operation] as const);
  const notes = isPartial ? {} : { settles: settling(last.id, fields), sawUpTo: again[0]?.sawUpTo };
  // The parts of a batch apply together or not at all.
  if (isPartial && parts.length > 1)
    throw new BaristaError('ERR_GONE', 'the batch changes a part of an object that has been removed', {
      advice: 'Write the whole object, and dismiss the problem.',
    });
  return { write: await writeWire(core, operations, notes), isPartial };
}

function problemOf(core: DeviceCore, members: readonly StoredProblem[]): Problem {
  const stored = members[0] as StoredProblem;
  const { id, kind, wonBy = null } = stored;
  const parts = partsOf(members);
  const fields = members.every((it) => it.fields) && [...new Set(members.flatMap((it) => it.fields ?? []))];
  const dismiss = (): Promise<void> => dismissProblems(core, members);
  const retry = async (): Promise<DeviceWrite> => {
    // Another tab may have settled the problem.
    await promised((done) => core.refresh(done));
    const open = members.filter((it) => core.problems.has(it.id));
    if (parts.length === 0 || open.length === 0) {
      const why = parts.length === 0 ? 'the device no longer has the writes' : 'the problem was retried or dismissed';
      throw new BaristaError('ERR_GONE', why, { advice: 'Check the current values.' });
    }
    // The write comes first, so that an interruption loses nothing. It keeps its condition, or a failed booking would
    // take the room from its guest.
    // Each operation is repeated by itself, so that it counts once even if someone else restores some of them.
    const written = await Promise.all(
      isLostOperation(stored)
        ? open.map((it) => writeAgain(core, it.parts, it, undefined))
        : [writeAgain(core, partsOf(open), open.at(-1) as StoredProblem, fields || undefined)],
    );
    const { write, isPartial } = written.at(-1) as (typeof written)[number];
    if (!isPartial) await dismiss();
    return write;
  };
  let retried: Promise<DeviceWrite> | null = null;
  return {
    id,
    kind,
    writes: parts.map(([key, operation]) => ({ key, ...decodeOperation(TEXT_OR_BYTES, key, fromWire(operation)) })),
    error: fromWireError(stored),
    wonBy,
    ...(fields && { fields }),
    // A double click must not write twice.
    retry: () => {
      retried ??= retry().finally(() => {
        retried = null;
      });
      return retried;
    },
    dismiss,
  };
}

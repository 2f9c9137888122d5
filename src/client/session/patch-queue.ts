import { bytesOf, textOf } from '../../base/byte-codec.js';
import { succeed } from '../../base/outcome.js';
import type { BatchPart } from '../../kv/core/messages/messages.js';
import { objectIn, valuesAt } from '../../kv/machine/json-fields.js';
import { fittedPatch, overwrittenSince } from '../../kv/machine/json-forms.js';
import { checkOperation, digestOf, type KvOperation } from '../../kv/machine/kv.js';
import { checkParts } from '../../kv/machine/kv-batch.js';
import { fieldsIn } from '../../kv/machine/kv-fields.js';
import { fitOfForm } from '../../kv/machine/kv-fitting.js';
import { KvFolding } from '../../kv/machine/kv-folding.js';
import { Procedures } from '../../kv/machine/procedures.js';
import type { Deadline } from './deadline.js';
import { PATCH_VALIDATORS, SAVED_FORMS, type SavedForm } from './operations.js';
import { checkPatched } from './patch-check.js';

const BUILT_IN = new Procedures();

/** The value of a key: undefined if it is absent, and null if it is not known. */
export type Seen = Uint8Array | undefined | null;

type Parts = readonly BatchPart<KvOperation>[];

/** Maps the patch of a saved form to the values that it overwrites, and that the form did not open with. They form a patch. */
export const OVERWRITTEN = new WeakMap<KvOperation, Uint8Array>();

/**
 * Validates a session's patches, and fits saved forms to their records. A patch must first read its key, so the later writes on that key wait
 * for it, and are sent in the order of their calls. Waiting patches share one read.
 */
export class PatchQueue {
  /** For each key with a waiting write: its value after the last one, once that has been sent or refused. */
  readonly #turns = new Map<string, Promise<Seen>>();

  /** False if the write can be sent at once. */
  delays(parts: Parts): boolean {
    return parts.some(
      ({ key, operation }) => PATCH_VALIDATORS.has(operation) || SAVED_FORMS.has(operation) || this.#turns.has(key),
    );
  }

  /** Calls `send` in the write's turn. Rejects with ERR_INVALID_VALUE if a patch would make a value invalid. */
  async inTurn<T>(
    what: string,
    parts: Parts,
    deadline: Deadline,
    read: (key: string) => Promise<Seen>,
    send: (parts: Parts) => Promise<T>,
  ): Promise<T> {
    const earlier = Promise.all(parts.map(({ key }) => this.#turns.get(key) ?? null));
    const sent = deadline
      .run<Seen[]>(what, (done) => void earlier.then((values) => done(succeed(values))))
      .then((values) => Promise.all(parts.map((part, i) => resultOf(part, values[i], read))))
      .then((results) => {
        deadline.check(what);
        return {
          results: results.map(({ after }) => after),
          reply: send(withinLimits(results.map(({ part }) => part))),
        };
      });
    const values = sent.then(
      ({ results }) => results,
      () => earlier,
    );
    for (const [i, { key }] of parts.entries()) {
      const turn: Promise<Seen> = values.then((all) => {
        if (this.#turns.get(key) === turn) this.#turns.delete(key);
        return all[i];
      });
      this.#turns.set(key, turn);
    }
    return (await sent).reply;
  }
}

/** Returns the part to send. `after` is the value after a patch that has a validator or a form, and otherwise null. */
async function resultOf(
  part: Parts[number],
  known: Seen,
  read: (key: string) => Promise<Seen>,
): Promise<{ readonly part: Parts[number]; readonly after: Seen }> {
  const { key, operation: given } = part;
  const codec = PATCH_VALIDATORS.get(given);
  const saved = SAVED_FORMS.get(given);
  if (codec === undefined && saved === undefined) return { part, after: null };
  const before = known === null ? await read(key) : known;
  const operation = saved === undefined ? given : withForm(given, saved, before);
  if (before === null) return { part: { key, operation }, after: null };

  noteOverwritten(given, before);
  const folding = new KvFolding(before, null, BUILT_IN);
  folding.apply(operation, 0);
  const after = folding.value();
  if (codec !== undefined) checkPatched(codec, { key, operation }, after, () => before);
  return { part: { key, operation }, after };
}

/**
 * Adds its form to a patch, and asks the replica to report any other value than the one that was `read`. A replica drops the
 * form while a member could not read it, so the patch is also fitted to that value here.
 */
function withForm(patch: KvOperation, { form, opened }: SavedForm, read: Seen): KvOperation {
  if (patch.kind !== 'merge') return patch;
  const value = fittedPatch(patch.value, form, read ?? undefined);
  const fit = fitOfForm(value, form);
  const formTime = opened.changedAt(read ?? undefined);
  const plain = {
    ...patch,
    value,
    ...(read !== null && { read: read === undefined ? 0 : digestOf(read) }),
    ...(formTime > 0 && { formTime }),
  };
  return fit !== undefined && checkOperation({ ...plain, fit }) === null ? { ...plain, fit } : plain;
}

/** Returns the parts without their forms if those make the batch too large. */
function withinLimits(parts: Parts): Parts {
  if (parts.length === 1 || checkParts(parts) === null) return parts;
  return parts.map(({ key, operation }) => {
    if (operation.kind !== 'merge') return { key, operation };
    const { fit: _, ...plain } = operation;
    return { key, operation: plain };
  });
}

/** Notes what a saved form has overwritten in the value to which its patch was applied. */
export function noteOverwritten(patch: KvOperation, record: Seen): void {
  const saved = SAVED_FORMS.get(patch);
  if (saved === undefined || patch.kind !== 'merge' || !record) return;
  // Usually nobody has changed the record since its form opened.
  const current = textOf(record) === saved.opened.json ? undefined : objectIn(record);
  if (current === undefined) return void OVERWRITTEN.delete(patch);
  const paths = overwrittenSince(saved.opened, fieldsIn(fittedPatch(patch.value, saved.form, record)), record);
  if (paths.length > 0) OVERWRITTEN.set(patch, bytesOf(valuesAt(current, paths)));
  else OVERWRITTEN.delete(patch);
}

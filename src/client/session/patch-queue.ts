import { succeed } from '../../base/outcome.js';
import type { BatchPart } from '../../kv/core/messages/messages.js';
import type { KvOperation } from '../../kv/machine/kv.js';
import { KvFolding } from '../../kv/machine/kv-folding.js';
import { Procedures } from '../../kv/machine/procedures.js';
import { type Deadline, PATCH_VALIDATORS } from './arguments.js';
import { checkPatched } from './patch-check.js';

const BUILT_IN = new Procedures();

/** The value of a key: undefined if it is absent, and null if it is not known. */
export type Seen = Uint8Array | undefined | null;

type Parts = readonly BatchPart<KvOperation>[];

/**
 * Validates the results of a session's patches. A patch must first read its key, so the later writes on that key wait
 * for it, and are sent in the order of their calls. Waiting patches share one read.
 */
export class PatchQueue {
  /** For each key with a waiting write: its value after the last one, once that has been sent or refused. */
  readonly #turns = new Map<string, Promise<Seen>>();

  /** False if the write can be sent at once. */
  delays(parts: Parts): boolean {
    return parts.some(({ key, operation }) => PATCH_VALIDATORS.has(operation) || this.#turns.has(key));
  }

  /** Calls `send` in the write's turn. Rejects with ERR_INVALID_VALUE if a patch would make a value invalid. */
  async inTurn<T>(
    what: string,
    parts: Parts,
    deadline: Deadline,
    read: (key: string) => Promise<Seen>,
    send: () => Promise<T>,
  ): Promise<T> {
    const earlier = Promise.all(parts.map(({ key }) => this.#turns.get(key) ?? null));
    const sent = deadline
      .run<Seen[]>(what, (done) => void earlier.then((values) => done(succeed(values))))
      .then((values) => Promise.all(parts.map((part, i) => resultOf(part, values[i], read))))
      .then((results) => {
        deadline.check(what);
        return { results, reply: send() };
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

/** Returns the value after a patch that has a validator, and null for any other operation. */
async function resultOf(
  { key, operation }: Parts[number],
  known: Seen,
  read: (key: string) => Promise<Seen>,
): Promise<Seen> {
  const codec = PATCH_VALIDATORS.get(operation);
  if (codec === undefined) return null;
  const before = known === null ? await read(key) : known;
  if (before === null) return null;
  const folding = new KvFolding(before, null, BUILT_IN);
  folding.apply(operation, 0);
  const after = folding.value();
  checkPatched(codec, { key, operation }, after, () => before);
  return after;
}

import { createHash } from 'node:crypto';
import { BaristaError } from '../../base/errors.js';
import { type Done, fail } from '../../base/outcome.js';
import type { ChangeManyRequest, GroupCallName } from '../../group/host/calls.js';
import type { WriteReply } from '../../kv/core/messages/messages.js';
import type { User } from './refusals.js';

/* Users choose their client IDs, so one user's request may look like a retry of another's. */

/** The characters of the hash that stands for a user in the group's log. */
const TAG_LENGTH = 12;
/** The users of at least this many recent writes to the store are remembered. */
const WRITES_MAX = 50_000;

const tags = new WeakMap<User, string>();

/** Returns the request of a group call with its user, by which the leader keeps clients apart. */
export function withUser(name: GroupCallName, request: unknown, principal: User): unknown {
  if (name === 'changeMany') {
    const { commands, budgetMs } = request as ChangeManyRequest;
    return { commands: commands.map((command) => withUser('agree', command, principal)), budgetMs };
  }
  if (name !== 'agree' && name !== 'keepSession' && name !== 'sql') return request;

  const user =
    tags.get(principal) ?? createHash('sha256').update(principal.name).digest('base64url').slice(0, TAG_LENGTH);
  tags.set(principal, user);
  return { ...(request as object), user };
}

/**
 * The users of recent writes to the store. The store takes a write for a retry only if its key and operation are the same
 * too, and then replies with the first stamp. Two users' increments would so count as one.
 */
export class WriteOwners {
  /** By accept time. */
  #recent = new Map<number, { readonly origin: string; readonly name: string }>();
  #older = new Map(this.#recent);

  /** Returns a `done` that fails if the reply has the stamp of another user's write. */
  checking({ name }: User, done: Done<WriteReply>): Done<WriteReply> {
    return (outcome) => {
      if (!outcome.ok || outcome.value.kind !== 'accepted') return done(outcome);
      const { origin, acceptTime } = outcome.value.stamp;
      const first = this.#recent.get(acceptTime) ?? this.#older.get(acceptTime);
      if (first?.origin === origin && first.name !== name) {
        const message = 'another user has written this key with the same client ID and client time';
        return done(fail(new BaristaError('ERR_CLIENT_TIME', message, { advice: 'Use a random client ID.' })));
      }

      if (this.#recent.size >= WRITES_MAX) [this.#older, this.#recent] = [this.#recent, new Map()];
      this.#recent.set(acceptTime, { origin, name });
      done(outcome);
    };
  }
}

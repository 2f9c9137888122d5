import { BaristaError } from '../../base/errors.js';
import { type Done, fail, succeed } from '../../base/outcome.js';
import type { Timers } from '../../base/time.js';
import type { MemberNumber } from '../raft/entry.js';
import type { SqlCopyChunk, SqlCopyRequest, SqlReply, SqlRequest } from './calls.js';
import type { GroupHost } from './host.js';
import { callWithLivenessCheck } from './long-call.js';
import { type MemberNetwork, unlinkedError } from './member-network.js';
import type { DatabaseHost } from './ports.js';

/** The time that a member may take to prepare a copy of a large database, in milliseconds. */
const COPY_MS = 600_000;

interface DatabasePeersParts {
  /** The member's current network, which a restart replaces. */
  readonly network: () => MemberNetwork;
  readonly timers: Timers;
  readonly silenceMs: number;
}

/** Makes the calls of a member's SQL databases to the other members that hold data. */
export class DatabasePeers {
  readonly #parts: DatabasePeersParts;
  /** The members whose last attempt to supply a database copy failed. */
  readonly #withoutCopy = new Set<MemberNumber>();

  constructor(parts: DatabasePeersParts) {
    this.#parts = parts;
  }

  askOthers(host: GroupHost, request: SqlRequest, done: Parameters<DatabaseHost['askOthers']>[1]): void {
    const others = [...host.members].filter(([number, { part }]) => number !== host.self && part !== 'witness');
    const answers: { readonly member: MemberNumber; readonly reply: SqlReply | null }[] = [];
    if (others.length === 0) return done(answers);
    for (const [number, member] of others) {
      this.#parts.network().call('sql', member, request, request.budgetMs, (outcome) => {
        answers.push({ member: number, reply: outcome.ok ? outcome.value : null });
        if (answers.length === others.length) done(answers);
      });
    }
  }

  /**
   * Asks the members in turn until one supplies a copy. The leader is busy, so it is asked after all but those that
   * failed last time. A copy that member `from` has started must continue there, over a new connection if necessary,
   * because the copies of two members differ in their bytes.
   */
  copyFromOthers(
    host: GroupHost,
    request: SqlCopyRequest,
    from: MemberNumber | null,
    done: Done<SqlCopyChunk & { readonly from: MemberNumber }>,
  ): void {
    const { timers, silenceMs } = this.#parts;
    const lateness = (number: MemberNumber): number =>
      2 * Number(this.#withoutCopy.has(number)) + Number(number === host.leader);
    const others = [...host.members.keys()]
      .filter((number) => number !== host.self && host.members.get(number)?.part !== 'witness')
      .sort((a, b) => lateness(a) - lateness(b));
    const asked = from === null ? others : [from, from];
    const ask = (at: number, last: BaristaError): void => {
      const number = asked[at];
      const member = number === undefined ? undefined : host.members.get(number);
      if (number === undefined || member === undefined) return done(fail(last));
      const connection = this.#parts.network().connectionTo(member);
      if (connection === null) return ask(at + 1, unlinkedError());
      callWithLivenessCheck({ connection, timers, workMs: COPY_MS, silenceMs }, 'copySql', request, (outcome) => {
        if (outcome.ok) {
          this.#withoutCopy.delete(number);
          return done(succeed({ ...outcome.value, from: number }));
        }
        this.#withoutCopy.add(number);
        ask(at + 1, outcome.error);
      });
    };
    ask(0, new BaristaError('ERR_CONN', 'no other member is available'));
  }
}

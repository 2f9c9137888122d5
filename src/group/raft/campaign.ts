import { isBehind, isSamePosition, type MemberNumber, type Position, roleOf } from './entry.js';
import type { LocalState } from './local-state.js';
import type { FetchResponse, VoteRequest } from './message.js';

/** After `lost` another member must lead. A campaign that only lacks votes stays `open` until the election timer fires. */
export type CampaignOutcome = 'open' | 'won' | 'lost';

/** The candidate's side of one election or pre-vote: it collects votes, and adopts the most recent log among its voters. */
export class Campaign {
  readonly epoch: number;
  readonly isPreVote: boolean;
  readonly isTransfer: boolean;
  readonly since: number;
  /** The last log position of each member that voted for the candidate. */
  readonly votes: Map<MemberNumber, Position>;
  readonly #local: LocalState;
  /** The voter whose log is being fetched; null if none is. */
  #source: MemberNumber | null = null;

  constructor(local: LocalState, terms: Pick<VoteRequest, 'epoch' | 'isPreVote' | 'isTransfer'>) {
    this.#local = local;
    this.epoch = terms.epoch;
    this.isPreVote = terms.isPreVote;
    this.isTransfer = terms.isTransfer;
    this.since = local.now;
    this.votes = new Map([[local.self, local.last]]);
  }

  /** Sends a vote request to each member that has not granted its vote. */
  requestVotes(): void {
    const local = this.#local;
    const { epoch, isPreVote, isTransfer, votes } = this;
    for (const [number, { part }] of local.members) {
      if (part === 'learner' || votes.has(number)) continue;
      // The candidate's own vote must be on disk before the requests are sent.
      local.responses.push({ to: number, message: { kind: 'ask', epoch, isPreVote, isTransfer, last: local.last } });
    }
  }

  tallyVotes(): CampaignOutcome {
    const local = this.#local;
    const { votes, isPreVote } = this;
    if (this.#source !== null || !local.hasQuorum((number) => votes.has(number))) return 'open';
    if (isPreVote) return 'won';
    if (!local.isStateDurable) return 'open';
    let best = local.last;
    for (const last of votes.values()) if (isBehind(best, last)) best = last;
    if (isSamePosition(best, local.last)) return 'won';
    const holder = [...votes].find(
      ([number, last]) => isSamePosition(last, best) && roleOf(local.members, number) === 'voter',
    );
    // Only a witness reports the most recent log. The member that has those entries must lead.
    if (holder === undefined) return 'lost';
    this.#source = holder[0];
    return this.#sendFetch(holder[0], Math.min(local.last.index, best.index));
  }

  #sendFetch(from: MemberNumber, after: number): 'open' {
    this.#local.send.push({ to: from, message: { kind: 'fetch', epoch: this.#local.epoch, after } });
    return 'open';
  }

  /** Adopts a voter's log in full: a gap would apply later entries to the wrong state. */
  handleFetchResponse(from: MemberNumber, { before, entries }: FetchResponse): CampaignOutcome {
    const local = this.#local;
    if (this.#source !== from) return 'open';
    // The entries are compacted, so a more up-to-date member must lead.
    if (before === null) return 'lost';
    if (!local.log.has(before)) {
      if (before.index <= local.commitIndex) return 'lost';
      return this.#sendFetch(from, before.index - 1);
    }
    local.mergeEntries(entries);
    const best = this.votes.get(from) as Position;
    if (!local.log.has(best)) return this.#sendFetch(from, entries.at(-1)?.index ?? before.index);
    // The adopted log may have changed the membership, and the leader needs a quorum of the new one.
    this.#source = null;
    this.votes.set(local.self, local.last);
    if (local.voters === null) return 'lost';
    this.requestVotes();
    return this.tallyVotes();
  }
}

import type { ReplicaId } from '../../base/ids.js';
import { TIME_MAX } from '../../base/limits.js';
import type { Notice } from '../../base/notice.js';
import type { FleetNews, FleetRecord } from '../../rpc/fleet.js';

/** The most records. Those that name an unknown replica are accepted only below the second limit. */
const RECORDS_MAX = 65_536;
const WITH_STRANGERS_MAX = 4_096;
const NOTICES_MAX = 8;
const NOTICE_CHARS_MAX = 512;
/** A message ends after about this many bytes, so that it does not delay a pull on a slow link. */
const NEWS_BYTES = 8_192;
const RECORD_BYTES = 64;

/** What this replica believes of a peer. */
export interface FleetTrust {
  /** A restricted peer gets no records but its own. */
  isRestricted(peer: ReplicaId): boolean;
  speaksFor(peer: ReplicaId, author: ReplicaId): boolean;
  isKnown(id: ReplicaId): boolean;
}

/** The exchange with one process of a peer. */
interface Channel {
  readonly isRestricted: boolean;
  /** The last local change that the peer has confirmed, and the last change of the peer that has arrived. */
  confirmed: number;
  received: number;
  owesReceipt: boolean;
  /** The peer needs no change in (confirmed, quietUpTo]. It saves a search at each pull. */
  quietUpTo: number;
}

interface Entry {
  readonly record: FleetRecord;
  readonly change: number;
  readonly source: Channel | null;
}

export function limited(notices: readonly Notice[]): readonly Notice[] {
  return notices.slice(0, NOTICES_MAX).map(({ code, text }) => ({ code, text: text.slice(0, NOTICE_CHARS_MAX) }));
}

/** Holds the newest record of each author about each subject, and knows which of them each peer lacks. It does no I/O. */
export class FleetRecords {
  /** In the order of their changes. */
  readonly #entries = new Map<string, Entry>();
  readonly #channels = new Map<ReplicaId, Channel>();
  readonly #trust: FleetTrust;
  readonly #first: number;
  #change: number;

  /** `first` is positive and random, so that a receipt for another process confirms nothing. */
  constructor(first: number, stored: readonly FleetRecord[], trust: FleetTrust) {
    this.#first = first;
    this.#change = first;
    this.#trust = trust;
    for (const record of stored) this.#set(record, null);
  }

  get change(): number {
    return this.#change;
  }

  all(): readonly FleetRecord[] {
    return Array.from(this.#entries.values(), ({ record }) => record);
  }

  get(author: ReplicaId, subject: ReplicaId): FleetRecord | undefined {
    return this.#entries.get(`${author}\n${subject}`)?.record;
  }

  publish(content: Omit<FleetRecord, 'version'>, now: number): void {
    const after = this.get(content.author, content.subject)?.version ?? 0;
    this.#set({ version: Math.min(Math.max(now, after + 1), TIME_MAX), ...content }, null);
  }

  /** Drops all that concerns the replicas that have left. */
  prune(hasLeft: (id: ReplicaId) => boolean): void {
    for (const [key, { record }] of this.#entries) {
      if (hasLeft(record.author) || hasLeft(record.subject)) this.#entries.delete(key);
    }
    for (const peer of this.#channels.keys()) if (hasLeft(peer)) this.#channels.delete(peer);
  }

  /** The peers that lack records. */
  waiting(): readonly ReplicaId[] {
    return [...this.#channels].flatMap(([peer, channel]) =>
      this.#next(peer, channel).records.length > 0 ? [peer] : [],
    );
  }

  /** The next message for a peer; undefined if there is nothing to say, unless it `isAnswer` to one. */
  newsFor(peer: ReplicaId, isAnswer: boolean): FleetNews | undefined {
    const channel = this.#channels.get(peer);
    // The peer's answer opens the channel, and says which records it has.
    if (channel === undefined) return { upTo: this.#first, received: 0, records: [] };

    const news = this.#next(peer, channel);
    const isDue = isAnswer || channel.owesReceipt || news.records.length > 0;
    channel.owesReceipt = false;
    return isDue ? news : undefined;
  }

  take(peer: ReplicaId, { upTo, received, records }: FleetNews): void {
    const isCurrent = received >= this.#first && received <= this.#change;
    const known = isCurrent ? this.#channels.get(peer) : undefined;
    const channel = known ?? this.#open(peer);
    if (known !== undefined) channel.confirmed = Math.max(channel.confirmed, received);
    // A message that continues a forgotten exchange omits the records that were sent in it.
    channel.received = known !== undefined || received === 0 || received === this.#first ? upTo : 0;
    channel.owesReceipt ||= records.length > 0;

    const { speaksFor, isKnown } = this.#trust;
    for (const record of records) {
      const { author, subject, version, facts } = record;
      const before = this.get(author, subject);
      if (version <= (before?.version ?? -1) || !speaksFor(peer, author)) continue;
      const sizeMax = isKnown(author) && isKnown(subject) ? RECORDS_MAX : WITH_STRANGERS_MAX;
      if (before === undefined && this.#entries.size >= sizeMax) continue;
      if (facts === undefined) this.#set(record, channel);
      else if (author === subject)
        this.#set({ ...record, facts: { ...facts, notices: limited(facts.notices) } }, channel);
    }
  }

  /** Starts again with each peer whose restriction has changed, since it gets and gives other records now. */
  recheckTrust(): void {
    for (const [peer, { isRestricted }] of this.#channels) {
      if (isRestricted !== this.#trust.isRestricted(peer)) this.#channels.delete(peer);
    }
  }

  #open(peer: ReplicaId): Channel {
    const isRestricted = this.#trust.isRestricted(peer);
    const channel = { isRestricted, confirmed: this.#first, received: 0, owesReceipt: true, quietUpTo: 0 };
    this.#channels.set(peer, channel);
    return channel;
  }

  #next(peer: ReplicaId, channel: Channel): FleetNews {
    const { received, confirmed, isRestricted } = channel;
    const records: FleetRecord[] = [];
    let bytes = 0;
    for (const { record, change, source } of channel.quietUpTo === this.#change ? [] : this.#entries.values()) {
      // An author that has lost its disk needs its own records, to continue after their versions.
      if (change <= confirmed || source === channel || (isRestricted && record.author !== peer)) continue;
      records.push(record);
      bytes += (record.facts?.notices ?? []).reduce((sum, { text }) => sum + text.length, RECORD_BYTES);
      if (bytes >= NEWS_BYTES) return { upTo: change, received, records };
    }
    if (records.length === 0) channel.quietUpTo = this.#change;
    return { upTo: this.#change, received, records };
  }

  #set(record: FleetRecord, source: Channel | null): void {
    const key = `${record.author}\n${record.subject}`;
    this.#entries.delete(key);
    this.#entries.set(key, { record, change: ++this.#change, source });
  }
}

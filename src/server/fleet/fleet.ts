import { isDeepStrictEqual } from 'node:util';
import { BaristaError } from '../../base/errors.js';
import { incarnationOf, type ReplicaId, replicaIdOf } from '../../base/ids.js';
import { coded } from '../../base/notice.js';
import { type Done, fail, succeed } from '../../base/outcome.js';
import type { Cancel } from '../../base/time.js';
import { hasNotice, noticesIn } from '../../client/status-notices.js';
import type { Status } from '../../kv/core/messages/admin.js';
import { HYBRID_TICKS_PER_MS } from '../../kv/core/time/clock.js';
import type { Driver } from '../../kv/driver/driver.js';
import type { Lag } from '../../kv/driver/observation.js';
import type { FleetMember, FleetNews, MemberFacts } from '../../rpc/fleet.js';
import type { AccessControl } from '../access-control.js';
import type { ReplicaOptions } from '../assembly/options.js';
import type { Environment } from '../environment.js';
import { version } from '../version.js';
import { readFleet, writeFleet } from './file.js';
import { FleetRecords, limited } from './records.js';
import { fleetTable, type Listed } from './table.js';

/** How often the replica compares its state with its records, and how soon after news, in milliseconds. */
const CHECK_MS = 5_000;
const SOON_MS = 500;
/** The most peers that one check makes pull. In a mesh, the others then get several changes in one message. */
const WOKEN_MAX = 8;
/** A connected peer counts as behind once it has lacked a write for this long, in milliseconds. */
const BEHIND_MS = 60_000;
/** On a slow link, the notice of unsent writes comes and goes with each write. It counts once it has lasted this long. */
const UNSENT_MS = 300_000;
const HOUR_MS = 3_600_000;
/** The counts and times in a notice change constantly, so they alone are published only this often. */
const FIGURES_MS = 24 * HOUR_MS;

interface FleetParts {
  readonly driver: Driver;
  readonly control: AccessControl | null;
  readonly status: (done: Done<Status>) => void;
  readonly options: Pick<ReplicaOptions, 'dataDir' | 'antiEntropyMs' | 'updateNotices' | 'log'>;
  readonly environment: Pick<Environment, 'clock' | 'steady' | 'timers' | 'random'>;
}

/** Publishes a replica's own fleet records when they change, and keeps those of the others. */
export class Fleet {
  readonly records: FleetRecords;
  readonly #parts: FleetParts;
  readonly #release = version();
  readonly #attested: Map<string, number>;
  /** When each peer was last in contact, and when the earlier process last stored its sightings. */
  readonly #contactAt = new Map<ReplicaId, number>();
  readonly #stoppedAt: number;
  /** When each peer was last made to pull. These times are monotonic. */
  readonly #wokenAt = new Map<ReplicaId, number>();
  #saved = { change: 0, at: Number.NEGATIVE_INFINITY };
  #prunedAt: number;
  #sentAt: number;
  #timer: { readonly cancel: Cancel; readonly delayMs: number } | null = null;
  /** Nothing is stored meanwhile: the data directory may be gone, with another in its place. */
  #storageFails = false;
  #isClosed = false;

  constructor(parts: FleetParts) {
    const { options, environment, control } = parts;
    const { records, attested, savedAt } = readFleet(options.dataDir, options.log);
    this.#parts = parts;
    this.#attested = new Map(attested);
    this.#stoppedAt = savedAt;
    this.#prunedAt = environment.steady();
    this.#sentAt = this.#prunedAt;
    this.records = new FleetRecords(1 + environment.random.below(2 ** 47), records, {
      isRestricted: (peer) => control?.speaksFor(peer, null) === false,
      speaksFor: (peer, author) => control?.speaksFor(peer, author) !== false,
      isKnown: (id) => this.#isKnown(id),
    });
    this.checkSoon();
  }

  close(): void {
    this.#isClosed = true;
    this.#timer?.cancel();
    this.#save();
  }

  checkSoon(): void {
    this.#schedule(SOON_MS);
  }

  /** Records a pull from or by a peer. */
  heard(peer: ReplicaId, news: FleetNews | undefined): void {
    this.#contactAt.set(peer, this.#now);
    if (news === undefined) return;
    this.records.take(peer, news);
    this.checkSoon();
  }

  table(done: Done<readonly FleetMember[]>): void {
    this.#refresh((outcome) => {
      if (!outcome.ok) return done(outcome);
      const { origin, seen, terms } = outcome.value;
      const self = replicaIdOf(origin);
      if (this.#parts.control?.isRestricted() === true) {
        const message = `replica ${self} is restricted, so it does not know the fleet. Ask an unrestricted replica`;
        return done(fail(new BaristaError('ERR_OPTION', message)));
      }

      const last = Math.max(0, ...Array.from(seen.entries(), ([, time]) => time));
      const own = { author: self, subject: self, version: 0, facts: this.#factsOf(outcome.value) };
      const writtenAt = terms.clock === 'hybrid' ? Math.floor(last / HYBRID_TICKS_PER_MS) : null;
      const members = this.#members(outcome.value, last);
      done(succeed(fleetTable({ self, members, records: [...this.records.all(), own], writtenAt, now: this.#now })));
    });
  }

  /** The time of day, which a single wrong clock does not change. */
  get #now(): number {
    const { core } = this.#parts.driver.feeds;
    const now = this.#parts.environment.clock.now();
    return Math.max(0, Math.floor(core.terms.clock === 'hybrid' ? core.timeOfDay(now) / HYBRID_TICKS_PER_MS : now));
  }

  #isKnown(id: ReplicaId): boolean {
    const { driver } = this.#parts;
    return driver.feeds.core.membership.hasMember(id) || driver.linkTo(id) !== undefined;
  }

  #members({ unmet }: Status, lastWrite: number): readonly Listed[] {
    const { driver, control } = this.#parts;
    const { membership } = driver.feeds.core;
    const holding = new Set<string>(membership.holding(Math.max(lastWrite, 1)).map(replicaIdOf));
    return [...membership.view().map(replicaIdOf), ...unmet].map((id) => ({
      id,
      incarnation: membership.latestOf(id as ReplicaId),
      isRevoked: control?.isRevoked(id) === true,
      attestedAt: this.#attested.get(id) ?? 0,
      holdsAll: holding.has(id),
    }));
  }

  #schedule(delayMs: number): void {
    if (this.#isClosed || (this.#timer !== null && this.#timer.delayMs <= delayMs)) return;
    this.#timer?.cancel();
    const cancel = this.#parts.environment.timers.after(delayMs, () => {
      this.#timer = null;
      this.#refresh(() => this.#maintain());
    });
    this.#timer = { cancel, delayMs };
  }

  #maintain(): void {
    if (this.#isClosed) return;
    const at = this.#parts.environment.steady();
    this.#schedule(CHECK_MS);
    this.records.recheckTrust();
    this.#wake(at);

    // A replica that is catching up does not know the members yet.
    if (at - this.#prunedAt >= HOUR_MS && !this.#parts.driver.feeds.core.status.isReceiving) {
      this.#prunedAt = at;
      this.records.prune((id) => !this.#isKnown(id));
      for (const table of [this.#attested, this.#contactAt, this.#wokenAt]) {
        for (const id of table.keys() as Iterable<ReplicaId>) if (!this.#isKnown(id)) table.delete(id);
      }
    }
    if (at - this.#saved.at >= (this.#saved.change === this.records.change ? HOUR_MS : CHECK_MS)) this.#save();
  }

  /** Starts a pull on the links whose peers lack records, unless the replica syncs only periodically or on request. */
  #wake(at: number): void {
    const { driver, options } = this.#parts;
    if (options.antiEntropyMs === null || options.updateNotices === false) return;
    const waiting = this.records
      .waiting()
      .filter((peer) => this.#isConnected(peer))
      .sort((a, b) => (this.#wokenAt.get(a) ?? 0) - (this.#wokenAt.get(b) ?? 0));
    for (const peer of waiting.slice(0, WOKEN_MAX)) {
      this.#wokenAt.set(peer, at);
      const link = driver.linkTo(peer);
      if (link?.contact.works === true) link.pulls.pull(() => undefined);
      else link?.contact.heartbeat.signal();
    }
  }

  #isConnected(peer: ReplicaId): boolean {
    const contact = this.#parts.driver.linkTo(peer)?.contact;
    return contact !== undefined && !contact.isPaused && (contact.works || contact.oneWay === 'in');
  }

  #save(): void {
    const { options, environment } = this.#parts;
    const records = this.records.all();
    if (options.dataDir === null || this.#storageFails || records.length + this.#attested.size < 2) return;
    const isSaved = writeFleet(options.dataDir, { savedAt: this.#now, records, attested: [...this.#attested] });
    this.#saved = { change: isSaved ? this.records.change : 0, at: environment.steady() };
  }

  #refresh(done: Done<Status>): void {
    this.#parts.status((outcome) => {
      if (outcome.ok && !this.#isClosed) {
        this.#publishFacts(outcome.value);
        this.#publishSightings(outcome.value);
        this.#noteAttestations();
      }
      done(outcome);
    });
  }

  #factsOf(status: Status): MemberFacts {
    const at = this.#parts.environment.steady();
    if (!hasNotice(status, 'unsent')) this.#sentAt = at;
    const lasting = noticesIn(status).filter(({ code }) => code !== 'unsent' || at - this.#sentAt >= UNSENT_MS);
    const lacking = status.lacks.map(
      (name) => `the merge procedure ${name} is missing: see barista server --procedures`,
    );
    return {
      incarnation: incarnationOf(status.origin),
      release: this.#release,
      certificatesEnd: status.certificatesEnd ?? null,
      notices: limited([...lasting, ...coded('procedure', ...lacking)]),
    };
  }

  #publishFacts(status: Status): void {
    const [self, facts, now] = [replicaIdOf(status.origin), this.#factsOf(status), this.#now];
    const before = this.records.get(self, self);
    const compared = now - (before?.version ?? 0) < FIGURES_MS ? withoutFigures : (it: MemberFacts) => it;
    if (before?.facts !== undefined && isDeepStrictEqual(compared(before.facts), compared(facts))) return;
    this.records.publish({ author: self, subject: self, facts }, now);
  }

  #publishSightings({ origin, links }: Status): void {
    const [author, now, lags] = [replicaIdOf(origin), this.#now, this.#lags()];
    // The sighting of a peer that was unlinked must end too.
    const earlier = this.records.all().flatMap((it) => (it.author === author && it.sighting ? [it.subject] : []));
    for (const subject of new Set([...links.map(({ peer }) => peer), ...earlier])) {
      const before = this.records.get(author, subject)?.sighting;
      const isConnected = this.#isConnected(subject);
      if (isConnected) this.#contactAt.set(subject, now);

      const lastAt = this.#contactAt.get(subject) ?? (before?.isConnected === true ? this.#stoppedAt : null);
      const lostAt = isConnected ? null : steadied(before?.lostAt ?? null, lastAt);
      const behindSince = behindSinceOf(before?.behindSince ?? null, lags.get(subject), isConnected, now);
      const contact = this.#parts.driver.linkTo(subject)?.contact;
      if (contact !== undefined) contact.peerRate = this.records.get(subject, author)?.sighting?.bytesPerSecond ?? null;
      const isPaused = contact?.isPausedAndPresent === true;
      const bytesPerSecond = contact?.limit?.throttle.bytesPerSecond ?? null;
      const throttle = { ...(isPaused && { isPaused }), ...(bytesPerSecond !== null && { bytesPerSecond }) };
      const sighting = { isConnected, lostAt, behindSince, ...throttle };
      if (!isDeepStrictEqual(before, sighting)) this.records.publish({ author, subject, sighting }, now);
    }
  }

  #lags(): ReadonlyMap<ReplicaId, Lag | null> {
    try {
      const { peers, storageFails } = this.#parts.driver.observe();
      this.#storageFails = storageFails;
      return new Map(peers.map(({ peer, lag }) => [peer, lag]));
    } catch {
      // The log cannot be read. The last figures stay.
      return new Map();
    }
  }

  /** Attestations also arrive in bundles. One that is dated ahead tells no time. */
  #noteAttestations(): void {
    const [{ membership, terms }, now] = [this.#parts.driver.feeds.core, this.#now];
    for (const { origin, clock } of terms.clock === 'hybrid' ? membership.reportOfOthers().attestations : []) {
      const at = Math.floor(clock / HYBRID_TICKS_PER_MS);
      if (at <= now) this.#attested.set(replicaIdOf(origin), at);
    }
  }
}

function withoutFigures(facts: MemberFacts): MemberFacts {
  const notices = facts.notices.map(({ code, text }) => ({
    code,
    text: text.replaceAll(/(?<![\w-])\d[\d:.,TZ-]*/g, ''),
  }));
  return { ...facts, notices };
}

/** Keeps a published time until the true one is a minute later, so that a record does not change with each check. */
function steadied(published: number | null, time: number | null): number | null {
  return published !== null && (time === null || time - published < BEHIND_MS) ? published : time;
}

function behindSinceOf(
  before: number | null,
  lag: Lag | null | undefined,
  isConnected: boolean,
  now: number,
): number | null {
  if (lag == null) return before;
  // The writes that an absent peer lacks may have left the log.
  if (!isConnected && before !== null) return before;
  const ms = Math.ceil(lag.ms ?? 0);
  return lag.writes === 0 || (isConnected && ms < BEHIND_MS) ? null : steadied(before, Math.max(now - ms, 0));
}

import { isSameAddress } from '../../base/address.js';
import { BaristaError, type ErrorCode } from '../../base/errors.js';
import { nextSuffixedId, type Origin, originOf, type ReplicaId, replicaIdOf } from '../../base/ids.js';
import type { Metrics } from '../../base/metrics.js';
import { type Done, fail, isRefused, outcomeOf, type Refused, succeed } from '../../base/outcome.js';
import type { Cancel } from '../../base/time.js';
import { reversePull } from '../core/anti-entropy/reverse-pull.js';
import type { KeepsExpired } from '../core/compaction/compact.js';
import type { ClockRepair, LinkRequest, RetireRequest, UnlinkRequest } from '../core/messages/admin.js';
import type { AuthenticateReply, AuthenticateRequest, Submission } from '../core/messages/calls.js';
import type { Conflict } from '../core/messages/conflict.js';
import type {
  DeferredPull,
  Integrated,
  PullBatch,
  PullRequest,
  Renewal,
  UpdateNotice,
  WriteReply,
} from '../core/messages/messages.js';
import { VersionVector } from '../core/model/version-vector.js';
import type { ImportConnection, PeerDialer, ReplicaService } from '../core/ports/connections.js';
import type { FlushedStorage } from '../core/ports/storage.js';
import type { Replica } from '../core/replica/replica.js';
import type { Feeds } from '../feed/feeds.js';
import type { KvOperation } from '../machine/kv.js';
import { pullAnnounced } from './announced.js';
import { Answers } from './answers.js';
import { BatchPipeline } from './batch-pipeline.js';
import { BundleHandler } from './bundle-handler.js';
import { Compactor } from './compactor.js';
import type { DriverContext } from './context.js';
import { DuplicateSuppression } from './duplicate-suppression.js';
import { Link } from './link/link.js';
import type { LinkSteps, PullOptions } from './link/ports.js';
import { FlushGate, Outage } from './loop/flush-gate.js';
import { type Arrival, Pace } from './loop/pace.js';
import { awaitedLinks, isRetiredPeer, type Observation, observe } from './observation.js';
import { OVERTAKEN_MAX, RENEWALS_MAX, RENEWALS_WITHIN_MS } from './settings.js';
import { Stabilizer } from './stabilizer.js';
import { SurveyHandler } from './survey-handler.js';
import { Notices } from './warnings.js';

/** The hop limit of a request for stability reports. */
const REPORT_HOPS = 4;
/** With more links than this the request is not forwarded, since a mesh would amplify it. */
const REPORT_LINKS_MAX = 8;
/** How long forwarded requests are collected into one. */
const FORWARD_DELAY_MS = 10;

type Calls = ReplicaService<KvOperation, Uint8Array>;

/** The driver has only the references of attachments. A server replaces these answers with those of its content store. */
function withoutAttachments(_request: unknown, done: Done<never>): void {
  done(fail(new BaristaError('ERR_UNKNOWN_METHOD', 'this replica does not store attachments')));
}

/** The part of a link that others than the driver use. */
export type LinkView = Pick<Link<KvOperation>, 'address' | 'held' | 'contact' | 'pulls'>;

export interface DriverConfig extends DriverContext {
  /** Opens the core on the storage: at the start, and after a rollback. */
  readonly openReplica: (peers: Iterable<string>) => Replica<KvOperation, Uint8Array>;
  readonly storage: FlushedStorage<KvOperation>;
  readonly dialer: PeerDialer<KvOperation>;
  readonly metrics?: Metrics | undefined;
  /** Called once, after a shutdown request was acknowledged. */
  readonly onShutdown: () => void;
  /** Called when a peer says that inspections wait for this replica. */
  readonly onInspected?: (peer: ReplicaId) => void;
  /** Gives the storage an incarnation above its current one and `latest`, for `openReplica` to open as `id`. */
  readonly reincarnate: (done: Done<void>, latest: number, id: ReplicaId) => void;
}

/**
 * The event loop of a replica, on a real or simulated network: receive an input, step the core, persist, then reply.
 */
export class Driver implements Calls, LinkSteps<KvOperation> {
  readonly bundles: BundleHandler<KvOperation>;
  /** The ids of the linked replicas, and the addresses of those that are yet to be linked. */
  readonly peers = new Set<string>();
  /** The errors of the `peers` that have never responded. */
  readonly unmetBecause = new Map<string, BaristaError>();
  /** Set by the link to a hub, which needs the expired values that it has not sent. */
  keepsExpired: KeepsExpired<KvOperation>;
  #replica: Replica<KvOperation, Uint8Array>;
  readonly #config: DriverConfig;
  readonly #gate: FlushGate;
  readonly #compactor: Compactor;
  readonly #stabilizer: Stabilizer;
  readonly #answers: Answers;
  readonly #surveys: SurveyHandler;
  readonly #links = new Map<ReplicaId, Link<KvOperation>>();
  readonly #duplicates = new DuplicateSuppression(this.#links);
  /** The part of a vector that the replica lacks; null if it lacks nothing. */
  readonly #missing = (vector: VersionVector) => this.#replica.missing(vector);
  readonly #pipelines = new Map<ReplicaId, BatchPipeline>();
  /** The pull requests of the current core. Batches that answer requests of an earlier core are dropped. */
  #requests = new WeakSet<PullRequest>();
  #cancelForward: Cancel | null = null;
  /** The number of neighbours asked so far. The next round begins with the one after them. */
  #asked = 0;
  readonly #outage: Outage;
  readonly #notices: Notices;
  /** The last logged refusal, by requester and intended responder: a peer may have links to several ids here. */
  readonly #refused = new Map<string, ErrorCode>();
  #superseded = 0;
  #members: readonly Origin[] = [];
  /** The times at which the replica gave up an incarnation recently. */
  #renewedAt: readonly number[] = [];
  #accepted = 0;

  constructor(config: DriverConfig) {
    this.#config = config;
    this.#replica = config.openReplica(this.peers);
    this.#outage = new Outage({
      ...config,
      // Reopen the core on the durable data, so that it never exposes anything that was rolled back.
      recovered: () => {
        this.#requests = new WeakSet();
        this.#open();
        // Peers believe that the replica has the writes that it has rolled back, and would not announce them again.
        for (const link of this.#links.values()) link.schedule.wake();
      },
      // The flush that failed may still have stored that this incarnation ended.
      ended: () => {
        if (this.#replica.incarnation.hasLeft) this.#reincarnate();
      },
    });
    this.#gate = new FlushGate(
      config.storage,
      config.settings,
      (run) => config.timers.soon(run),
      (flushed) => (flushed.ok ? this.#outage.flushed() : this.#outage.begin(flushed.error)),
      config.metrics,
    );
    this.#notices = new Notices({
      ...config,
      core: () => this.#replica,
      links: this.#links,
      unmetBecause: this.unmetBecause,
    });
    this.#compactor = new Compactor({
      ...config,
      compact: (isAsked, done) => {
        const claimed = this.#replica.seen();
        const more =
          this.#outage.ofWrites === null &&
          this.feeds.quietly(() => this.#replica.compact(config.clock.now(), this.keepsExpired, isAsked));
        this.#gate.changed('claims');
        // Compaction may have claimed writes of replicas that are gone.
        if (!claimed.dominates(this.#replica.seen())) this.#notifyNeighbours();
        this.#answers.changed();
        // Without anti-entropy, unreplicated writes are expected, and no reason for a warning. Nor are those that
        // were in flight between two steps.
        if (config.settings.antiEntropyMs !== null && !more) this.#notices.check();
        this.#gate.answer((outcome) => done(more && outcome.ok), succeed(undefined));
      },
      throttle: (next) => (config.storage.throttle === undefined ? next() : config.storage.throttle(next)),
      neighbours: () => awaitedLinks(this.#replica, this.#links.values()).map(({ peer }) => peer),
      hasToCompact: () => this.#replica.hasToCompact(config.clock.now()),
    });
    this.bundles = new BundleHandler<KvOperation>({
      ...config,
      steps: this,
      replica: () => this.#replica,
      link: (peer) => this.#links.get(peer),
      serve: (request, done) => this.#outage.despite((served) => this.#serve(request, served), done),
      settle: (done) => this.#gate.answer(done, succeed(undefined)),
      onIdle: (peer) => this.#pipelines.delete(peer),
    });
    this.#stabilizer = new Stabilizer({
      ...config,
      compactor: this.#compactor,
      neighbours: () => this.#links.keys(),
      isRetired: (peer) => this.isRetired(peer),
      pullFrom: (peer, done) => this.#pullFrom(peer, done),
      accept: (peer) => {
        this.#replica.restrictions.acceptFrom(peer, config.clock.now());
        // The peer must pull too: only its request shows that this replica was retired or superseded.
        this.#links.get(peer)?.schedule.wake();
      },
      isAccepting: (peer) => this.#replica.restrictions.accepted.includes(peer),
      isPushing: (peer) => this.#links.get(peer)?.contact.oneWay === 'in',
      purge: (done) => {
        // Nothing was compacted during an outage.
        if (this.#outage.ofWrites !== null) done(fail(this.#outage.ofWrites));
        else if (config.storage.purge === undefined) done(succeed(undefined));
        else config.storage.purge(done);
      },
      answer: (done, reply) => this.#gate.answer(done, succeed({ ...reply, seen: this.#replica.seen() })),
    });
    this.#surveys = new SurveyHandler({
      clock: config.clock,
      gate: this.#gate,
      links: this.#links,
      core: () => this.#replica,
      awaited: (seen) =>
        this.#answers.awaited.beyond(this.#links.size, seen, (stamp) => this.#replica.reader.claimedFor(stamp)),
      learned: () => this.#answers.changed(),
    });
    this.#answers = new Answers(this.#replica, {
      ...config,
      outage: () => this.#outage.ofReads,
      gate: this.#gate,
      links: this.#links,
      heard: () => this.#surveys.heard,
      askNeighbours: () => {
        const attest = this.#answers.awaited.nextRound() || this.#answers.awaitsEnded;
        if (this.#isEager) this.#surveys.ask();
        const hops = this.#links.size > REPORT_LINKS_MAX ? 0 : REPORT_HOPS;
        this.#askNeighbours(attest ? hops : null);
      },
      notices: () => this.#notices.list(),
    });
    if (this.#replica.incarnation.hasLeft) this.#reincarnate();
  }

  get feeds(): Feeds {
    return this.#answers.feeds;
  }

  /** The link to `peer`; undefined if there is none. */
  linkTo(peer: ReplicaId): LinkView | undefined {
    return this.#links.get(peer);
  }

  /** Pushes writes to `peer`, which cannot pull, until it can. */
  startPushing(peer: ReplicaId): void {
    if (this.#revoked(peer) === null) this.#links.get(peer)?.startPushing();
  }

  /** Retries the links that fail, without waiting for their backoff to end. */
  retryLinks(): void {
    for (const link of this.#links.values()) link.schedule.retry();
  }

  #revoked(peer: ReplicaId): BaristaError | null {
    const revoked = this.#replica.restrictions.revoked(peer);
    return revoked === null ? null : BaristaError.of(revoked.code, revoked.message);
  }

  /** Permanently refuses all writes, also those of peers. Reads continue. */
  refuseWrites(error: BaristaError): void {
    this.#outage.refuseWrites(error);
  }

  /** Closes all links and cancels every timer. */
  close(): void {
    this.#outage.close();
    this.#cancelForward?.();
    this.#compactor.close();
    this.bundles.close();
    this.#answers.close();
    const links = [...this.#links.values()];
    this.#links.clear();
    for (const link of links) link.close();
  }

  readonly read: Calls['read'] = (request, done) => this.#answers.read(request, done);
  readonly readMany: Calls['readMany'] = (request, done) => this.#answers.readMany(request, done);
  readonly scan: Calls['scan'] = (request, done) => this.#answers.scan(request, done);
  readonly holds: Calls['holds'] = (request, done) =>
    this.#outage.despite(
      // The first attempt has done the waiting.
      (told, isRepeated) => this.#answers.holds(isRepeated ? { ...request, budgetMs: 0 } : request, told),
      done,
    );
  readonly writeState: Calls['writeState'] = (request, done) => this.#answers.writeState(request, done);
  readonly watch: Calls['watch'] = (request, done) => this.#answers.watches.watch(request, done);
  readonly history: Calls['history'] = (request, done) => this.#answers.history(request, done);
  readonly conflicts: Calls['conflicts'] = (request, done) => this.#answers.conflicts(request, done);
  readonly status: Calls['status'] = (done) => this.#outage.despite((told) => this.#answers.status(told), done);
  readonly arriving = (): void => this.bundles.arriving();
  readonly store: Calls['store'] = (request, done) => this.#answers.store(request, done);
  readonly log: Calls['log'] = (request, done) => this.#answers.log(request, done);
  readonly digest: Calls['digest'] = (request, done) =>
    this.#outage.despite((told) => this.#answers.digests.digest(request, told), done);
  readonly stabilize: Calls['stabilize'] = (request, done) => this.#stabilizer.stabilize(request, done);
  readonly exportBatch: Calls['exportBatch'] = (request, done) => this.bundles.exportBatch(request, done);
  readonly beginImport: Calls['beginImport'] = (offer, done) => this.bundles.beginImport(offer, done);
  readonly importBatch: Calls['importBatch'] = (batch, done) => this.bundles.importBatch(batch, done);
  readonly writeAttachment: Calls['writeAttachment'] = withoutAttachments;
  readonly readAttachment: Calls['readAttachment'] = withoutAttachments;
  readonly missingAttachments: Calls['missingAttachments'] = withoutAttachments;
  readonly checkAttachments: Calls['checkAttachments'] = withoutAttachments;

  /** The write requests that were accepted since the driver started, including retries. */
  get accepted(): number {
    return this.#accepted;
  }

  /** The conflicts that are retained outside the log. */
  retainedConflicts(): readonly Conflict<KvOperation>[] {
    return this.#replica.status.retainedConflicts;
  }

  write(request: Submission<KvOperation>, done: Done<WriteReply>): void {
    const reply = this.#stamp(request);
    if (reply instanceof BaristaError) return done(fail(reply));
    this.#gate.answer(done, outcomeOf(reply));
    if (reply.kind === 'accepted') this.#answers.changed();
  }

  /** Like `write`, for a caller that waits for the flush itself. Returns the error, or null. */
  accept(request: Submission<KvOperation>): BaristaError | null {
    const reply = this.#stamp(request);
    if (reply instanceof BaristaError) return reply;
    if (isRefused(reply)) return BaristaError.of(reply.code, reply.message);
    this.#answers.changed();
    return null;
  }

  /** Runs a step that changes the core through its `exchange`. Throws during an outage. */
  exchange<T>(step: (core: Replica<KvOperation, Uint8Array>) => T): T {
    if (this.#outage.ofWrites !== null) throw this.#outage.ofWrites;
    this.#answers.watches.wakeAll();
    const result = step(this.#replica);
    this.#gate.changed('own writes');
    this.#gate.changed('claims');
    this.#leaveCopy(null);
    this.#notifyNeighbours();
    this.#answers.changed();
    return result;
  }

  /** Passes a write to the core. Returns an error instead during an outage or overload. */
  #stamp(request: Submission<KvOperation>): WriteReply | Refused | BaristaError {
    const refusal = this.#outage.ofWrites ?? this.#gate.overload();
    if (refusal !== null) return refusal;
    const reply = this.#replica.accept(request, this.#config.clock.now());
    this.#gate.changed('own writes');
    // Neighbours are notified before the flush, which may block this thread: their requests can arrive meanwhile.
    if (reply.kind === 'accepted') {
      this.#accepted += 1;
      this.#notifyNeighbours();
    }
    return reply;
  }

  authenticate(_request: AuthenticateRequest, done: Done<AuthenticateReply>): void {
    const advice = 'Omit the token: a replica without certificates does not authenticate clients.';
    done(fail(new BaristaError('ERR_DENIED', 'this replica has no users', { advice })));
  }

  pull(request: PullRequest, done: Done<PullBatch<KvOperation>>): void {
    this.#outage.despite((served) => this.#answerPull(request, served), done);
  }

  #answerPull(request: PullRequest, done: Done<PullBatch<KvOperation>>): void {
    if (this.#outage.ofReads !== null) return done(fail(this.#outage.ofReads));
    const link = this.#linkOf(request, 'a pull');
    if (link instanceof BaristaError) {
      // The request may be the only sign that this replica's disk went back. The core judges that when it serves.
      const isWitness = link.code === 'ERR_FORGED_STAMPS' && this.#links.has(replicaIdOf(request.from));
      return isWitness ? this.#serve(request, done) : done(fail(link));
    }
    link.asked();
    if (request.ahead === true) {
      const next = link.served.following(request);
      if (next !== null)
        return this.#serve(next.request, done, (batch) => link.served.numbered(batch, next.request, next.number));
      return done(fail(new BaristaError('ERR_BEHIND', 'there is no batch to pipeline after the last reply')));
    }
    this.#serve(request, done, (batch) => link.served.numbered(batch, request, null));
    link.holds(request.from, request.seen);
    this.#answers.changed();
    // A pull request says what the peer holds, as an update notice does.
    this.#noteVector(link, request.from, request.seen);
    if (request.reportHops !== undefined) this.#forwardReportRequest(request.reportHops - 1);
  }

  #serve(
    request: PullRequest,
    done: Done<PullBatch<KvOperation>>,
    name = (batch: PullBatch<KvOperation>): PullBatch<KvOperation> => batch,
  ): void {
    if (this.#outage.ofReads !== null) return done(fail(this.#outage.ofReads));
    const { lastOwn } = this.#replica.status;
    // A failing disk may have the only copy of some writes, so they must be able to leave it without a flush.
    const reply = this.#replica.serve(request, this.#config.clock.now(), this.#outage.isRecent);
    this.#noteRelayed(lastOwn);
    if (isRefused(reply)) this.#leaveCopy(replicaIdOf(request.from));
    this.#gate.changed('claims');
    if (isRefused(reply)) return this.#gate.answer(done, fail(BaristaError.of(reply.code, reply.message)), 'anything');
    this.#gate.answer(done, succeed(name(reply)), 'anything', this.bytesOf(reply));
  }

  /** A step of a sync may write signed records again, under this replica's origin. */
  #noteRelayed(lastOwnBefore: number): void {
    if (this.#replica.status.lastOwn <= lastOwnBefore) return;
    this.#gate.changed('own writes');
    this.#notifyNeighbours();
  }

  bytesOf({ writes, store }: PullBatch<KvOperation>): number {
    return (store?.entries ?? writes).reduce((sum, write) => sum + this.#replica.bytesOf(write), 0);
  }

  news(notice: UpdateNotice, done: Done<void>): void {
    const link = this.#linkOf(notice, 'news');
    if (link instanceof BaristaError) return done(fail(link));
    // A replica that sends no notices holds no heartbeats, so that the peer keeps pulling.
    const heldMs = this.#isEager ? Math.min(notice.budgetMs ?? 0, this.#config.settings.heartbeatMs ?? 0) : 0;
    if (heldMs > 0) return link.contact.heartbeat.hold(heldMs, done);
    done(succeed(undefined));
    const news = this.#replica.restrictions.trustedNews(notice);
    this.#duplicates.heard(news, this.#missing(news.fresh));
    this.#noteVector(link, news.from, news.fresh);
    if (news.surveys !== undefined && this.#isEager) this.#surveys.take(link.peer, news.surveys, news.told);
  }

  link(request: LinkRequest, done: Done<void>): void {
    this.#outage.despite((linked) => this.#link(request, linked), done);
  }

  #link(request: LinkRequest, done: Done<void>): void {
    const { peer, address, incarnation } = request;
    const { settings, dialer } = this.#config;
    if (peer === this.#replica.id) {
      const advice = 'Name another replica.';
      return done(fail(new BaristaError('ERR_IDENTITY', `replica ${peer} cannot be its own peer`, { advice })));
    }
    const old = this.#links.get(peer);
    if (old === undefined && this.#links.size >= settings.linksMax) {
      const details = { advice: 'Remove a link first: barista unlink.', reason: 'limit-reached' } as const;
      return done(
        fail(new BaristaError('ERR_OVERLOADED', `a replica has at most ${settings.linksMax} links`, details)),
      );
    }
    // The storage cannot record a member until it has rolled back.
    if (incarnation !== null && this.#outage.ofReads !== null) return done(fail(this.#outage.ofReads));
    // A failing disk cannot record the member, and needs the link all the more. A later sync records it.
    if (incarnation !== null && !this.#outage.isRecent) this.#replica.meet(originOf(peer, incarnation));
    this.#gate.changed('claims');
    if (old === undefined || !isSameAddress(old.address, address)) {
      this.#links.delete(peer);
      old?.close();
      this.bundles.cut(peer);
      this.#surveys.forget(peer);
      this.peers.add(peer);
      this.#links.set(peer, new Link(peer, address, dialer.dial(peer, address), this, this.#config));
    } else old.schedule.retry();
    this.#gate.answer(done, succeed(undefined));
  }

  unlink(request: UnlinkRequest, done: Done<void>): void {
    const link = this.#links.get(request.peer);
    this.#links.delete(request.peer);
    this.peers.delete(request.peer);
    this.#pipelines.delete(request.peer);
    link?.close();
    done(succeed(undefined));
  }

  /** Returns the state of the replica for operators. It costs a search for each link and origin. */
  observe(): Observation {
    return observe({
      core: this.#replica,
      storage: this.#config.storage,
      links: this.#links,
      refusal: (this.#outage.ofReads ?? this.#outage.ofWrites)?.message ?? null,
      waiting: { flush: this.#gate.waiting, ...this.#answers.waiting },
      now: this.#config.clock.now(),
    });
  }

  retire({ id }: RetireRequest, done: Done<void>): void {
    if (this.#outage.ofWrites !== null) return done(fail(this.#outage.ofWrites));
    const refusal = this.#replica.retire(id);
    if (refusal !== null) return done(fail(BaristaError.of(refusal.code, refusal.message)));
    this.#compactor.ask(this.#links.keys());
    this.#noteMembers();
    this.#gate.changed('claims');
    this.#gate.answer(done, succeed(undefined));
  }

  /** No clock needs a repair any more. The call remains for the programs that make it. */
  repairClock(done: Done<ClockRepair>): void {
    done(succeed({ errorMs: 0, isSkipped: false }));
  }

  shutdown(done: Done<void>): void {
    this.#gate.answer((outcome) => {
      done(outcome);
      this.#config.onShutdown();
    }, succeed(undefined));
  }

  nextPull(peer: ReplicaId, { bytesMax, mayReport, isBundle }: PullOptions, done: Done<PullRequest>): void {
    const refusal = this.#outage.ofWrites ?? this.#revoked(peer);
    if (refusal !== null) return done(fail(refusal));
    const { batchWritesMax: writesMax } = this.#config.settings;
    const reportHops = mayReport ? this.#compactor.take(peer) : null;
    const limits = {
      writesMax,
      bytesMax,
      report: reportHops !== null,
      reportHops: reportHops || undefined,
      compare: mayReport && this.#compactor.takeComparison(peer),
      isBundle,
    };
    const request = this.#replica.nextPull(peer, limits);
    this.#requests.add(request);
    this.#gate.answer(done, succeed(request), 'claims');
  }

  pipelined(ahead: PullRequest, request: PullRequest): void {
    if (this.#requests.has(request)) this.#requests.add(ahead);
  }

  integrate(
    peer: ReplicaId,
    request: PullRequest,
    batch: PullBatch<KvOperation>,
    done: Done<Integrated | DeferredPull | Refused | Renewal>,
    askedAt: number | null = null,
  ): void {
    if (batch.hasInspections === true) this.#config.onInspected?.(peer);
    if (this.#outage.ofWrites !== null) return done(fail(this.#outage.ofWrites));
    if (!this.#requests.has(request)) {
      return done(
        fail(new BaristaError('ERR_STORAGE', 'the replica rolled back to its durable state during the pull')),
      );
    }
    const { isBehind: wasBehind, lastOwn } = this.#replica.status;
    const { repaired } = this.#replica.status.comparisons;
    const outcome = this.#replica.integrate(peer, request, batch, this.#config.clock.now(), askedAt);
    this.#noteRelayed(lastOwn);
    if (outcome.kind === 'renew') this.#replica.incarnation.noteSuccessor(batch.seen);
    // Only a report says that a distant member was upgraded, which lifts the drift limit.
    if (outcome.kind === 'deferred' && this.#replica.editions.undated.length > 0)
      this.#compactor.ask([peer], REPORT_HOPS);
    if (this.#replica.status.comparisons.repaired > repaired) {
      this.#config.log.warn(
        { peer, key: batch.comparison?.page?.entries[0]?.key ?? null },
        `a value differed from that of replica ${peer}, and was repaired`,
      );
    }
    this.#leaveCopy(peer);
    const continues = outcome.kind === 'integrated' && outcome.more && batch.seen.has(this.#replica.origin);
    if (!continues || batch.store !== null) this.#gate.changed('claims');
    const pipeline = this.#pipelines.get(peer) ?? new BatchPipeline();
    this.#pipelines.set(peer, pipeline);
    pipeline.taken(
      (flushed) => this.#gate.answer(() => flushed(), succeed(undefined)),
      () => done(succeed(outcome)),
    );
    const link = this.#links.get(peer);
    // A bundle shows what its exporter held then, not what it holds now.
    if (outcome.kind !== 'refused' && link?.pulls.isBundle !== true) link?.holds(batch.from, batch.seen);
    this.#answers.changed();
    if (outcome.kind !== 'integrated') return;
    const { log } = this.#config;
    if (batch.writes.length > 0)
      log.debug?.({ peer, writes: batch.writes.length }, `received writes from replica ${peer}`);
    if (outcome.more) return;
    this.#prune();
    if (!this.#isEager) return;
    this.#surveys.changed();
    this.#noteMembers();
    // The peer has seen the request, and with it what this replica holds, unless a bundle answered it.
    const known = batch.seen.clone();
    if (link?.pulls.isAlternate !== true) known.merge(request.seen);
    link?.heardFrom(batch.from, known);
    if (outcome.fresh || wasBehind) this.#notifyNeighbours();
    const isNew = this.#replica.mayEnter(request, batch);
    const isLocating = batch.comparison !== undefined && this.#replica.status.isComparing(peer);
    if (link?.pulls.isAlternate === false && (isNew || isLocating)) link.pulls.pull(() => undefined);
  }

  /** Wakes idle links if the membership has changed. */
  #noteMembers(): void {
    if (this.#members !== this.#replica.status.members) for (const link of this.#links.values()) link.schedule.wake();
    this.#members = this.#replica.status.members;
  }

  /** Prunes in steps, so that no call waits long. */
  #prune(): void {
    if (this.#outage.ofWrites !== null || !this.feeds.quietly(() => this.#replica.prune())) return;
    this.#gate.answer(() => this.#config.timers.soon(() => this.#prune()), succeed(undefined));
  }

  interrupted(peer: ReplicaId): void {
    this.#replica.interrupted(peer);
    this.#duplicates.lost(peer, this.#missing);
  }

  /** Pushes writes to a peer that cannot pull. This is a reverse pull, so it also reveals what the peer holds. */
  push(connection: ImportConnection<KvOperation>, done: Done<void>): void {
    if (this.#outage.ofReads !== null) return done(fail(this.#outage.ofReads));
    const { terms, origin } = this.#replica;
    const offer = { terms, from: origin, since: new VersionVector(), seen: this.#replica.seen(), live: true };
    let from: Origin | null = null;
    // A peer of an earlier version requests more than may arrive in time, so the pace limits its requests.
    const pace = new Pace(this.#config.settings.batchBytesMax);
    let given: Omit<Arrival, 'at'> | null = null;
    pace.begin();
    const answer = (request: PullRequest, _timeoutMs: number, reply: Done<PullBatch<KvOperation>>): void => {
      from = request.from;
      this.#links.get(replicaIdOf(from))?.holds(from, request.seen);
      const now = this.#config.clock.now();
      if (given !== null) pace.arrived({ ...given, at: now });
      const paced = { ...request, bytesMax: Math.min(request.bytesMax, pace.bytes) };
      const note = (batch: PullBatch<KvOperation>): PullBatch<KvOperation> => {
        given = { askedAt: now, bytes: this.bytesOf(batch), origins: batch.seen.size, isFollowed: false };
        return batch;
      };
      this.#outage.despite((served) => this.#serve(paced, served, note), reply);
    };
    reversePull(connection, offer, { pull: answer }, this.#config.settings.importPartTimeoutMs, (outcome) => {
      if (outcome.ok && from !== null) this.#links.get(replicaIdOf(from))?.holds(from, offer.seen);
      this.#answers.changed();
      done(outcome);
    });
  }

  /** True if the holder of `vector` has some of the writes that this replica accepted, or if there are none. */
  isKnownIn(vector: VersionVector): boolean {
    const { origin } = this.#replica;
    const { lastOwn } = this.#replica.status;
    return lastOwn === 0 || vector.get(origin) > 0;
  }

  /** Records a linked peer's vector. If it has a later incarnation of this replica, this replica supersedes that. */
  heardOf(peer: ReplicaId, vector: VersionVector): void {
    if (!this.#links.has(peer) || this.#outage.ofWrites !== null || this.#replica.incarnation.hasLeft) return;
    if (this.#replica.restrictions.of(peer) !== null) return;
    this.#replica.incarnation.noteSuccessor(vector);
    if (this.#replica.incarnation.successor !== null) this.#leave(peer);
  }

  /** Begins a new incarnation that keeps all data. */
  renew(peer: ReplicaId, request: PullRequest): void {
    if (this.#requests.has(request)) this.#leave(peer);
  }

  /** `peer` is the replica that showed the need, if any. */
  #leave(peer: ReplicaId | null): void {
    // The reply to an earlier pull may arrive while the storage rolls back. The peer repeats it after the outage.
    if (this.#outage.ofWrites !== null) return;
    // A restricted peer cannot end another replica's incarnation.
    if (!this.#mayRenew || (peer !== null && this.#replica.restrictions.of(peer) !== null)) return;
    this.#renewedAt = [...this.#renewedAt, this.#config.clock.now()];
    if (this.#replica.incarnation.successor !== null) this.#superseded += 1;
    this.#replica.leave(this.#config.clock.now());
    this.#gate.changed('claims');
    this.#gate.answer((outcome) => {
      if (outcome.ok) this.#reincarnate();
      if (this.#isEager && peer !== null) this.#links.get(peer)?.pulls.pull(() => undefined);
    }, succeed(undefined));
  }

  get #mayRenew(): boolean {
    const now = this.#config.clock.now();
    // The wall clock may have been set back, so the difference may be negative.
    this.#renewedAt = this.#renewedAt.filter((at) => Math.abs(now - at) < RENEWALS_WITHIN_MS);
    return this.#renewedAt.length < RENEWALS_MAX;
  }

  copied(request: PullRequest, error: BaristaError): void {
    if (!this.#requests.has(request) || this.#replica.restrictions.of(request.to) !== null) return;
    this.#replica.incarnation.fence(error.message);
    this.#leaveCopy(request.to);
  }

  /** Takes a new incarnation, with all accepted writes, if another process issues stamps under this origin. */
  #leaveCopy(peer: ReplicaId | null): void {
    const { origin } = this.#replica;
    const { copied, hasLeft } = this.#replica.incarnation;
    if (copied === null || hasLeft || !this.#config.settings.leavesCopies) return;
    if (this.#outage.ofWrites !== null || !this.#mayRenew) return;
    this.#config.log.warn(
      { code: 'ERR_COPIED', origin },
      `a copy of this replica's data may be in use, so it takes another incarnation: ${copied}`,
    );
    // If that process answers with a later incarnation it is still running, and this replica then changes its id.
    this.#superseded = OVERTAKEN_MAX;
    this.#leave(peer);
  }

  /** Opens a new core on the data in the storage. */
  #open(): void {
    const { accepted } = this.#replica.restrictions;
    this.#replica = this.#config.openReplica(this.peers);
    // An accepted pull may force a new incarnation, which reopens the core. The acceptance must survive that.
    for (const peer of accepted) this.#replica.restrictions.acceptFrom(peer, this.#config.clock.now());
    this.#answers.open(this.#replica);
  }

  #reincarnate(): void {
    const { origin: formerly, id } = this.#replica;
    const { successor } = this.#replica.incarnation;
    const isShared = this.#superseded > OVERTAKEN_MAX;
    const next = isShared ? nextSuffixedId(id) : id;
    this.#requests = new WeakSet();
    this.#config.reincarnate(
      (outcome) => {
        if (!outcome.ok) {
          const { code, message } = outcome.error;
          this.#config.log.warn({ code }, `cannot take a new incarnation: ${message}`);
          this.#outage.retryLater();
          return;
        }
        if (isShared) this.#superseded = 0;
        this.#open();
        for (const link of this.#links.values()) link.reincarnated();
        const { origin } = this.#replica;
        const why = successor === null ? '' : `, superseding ${successor}, and keeps its accepted writes`;
        this.#config.log.warn(
          { origin, formerly },
          `${formerly} continues as ${origin}${isShared ? `: another machine runs as replica ${id}` : why}`,
        );
      },
      this.#replica.membership.latestOf(next),
      next,
    );
  }

  /** Pulls the announced writes that the finished pull did not deliver. */
  pullEnded(): void {
    pullAnnounced(this.#links, this.#missing);
  }

  nextNews(peer: ReplicaId, known: VersionVector, named: readonly ReplicaId[], done: Done<UpdateNotice | null>): void {
    // A notice claims nothing as durable: the peer can send its request while the writes are on their way to disk.
    done(succeed(this.#duplicates.nextNews(this.#replica, peer, known, named, this.#surveys.next(peer))));
  }

  emptyNews(to: ReplicaId): UpdateNotice {
    return { terms: this.#replica.terms, from: this.#replica.origin, to, fresh: new VersionVector() };
  }

  needsReport(peer: ReplicaId): boolean {
    return this.#compactor.isDue(peer);
  }

  isCoveredBy(vector: VersionVector): boolean {
    return this.#replica.nextNews(this.#replica.id, vector) === null;
  }

  get retryWindowMs(): number {
    return this.#replica.terms.retryWindowMs;
  }

  isRevoked(peer: ReplicaId): boolean {
    return this.#revoked(peer) !== null;
  }

  isRetired(peer: ReplicaId): boolean {
    return isRetiredPeer(this.#replica, peer);
  }

  /** Sends new notices, because other neighbours may rely on this replica having notified the peer. */
  newsFailed(peer: ReplicaId): void {
    this.#surveys.forget(peer);
    this.#notifyNeighbours();
  }

  /** Forwards a request for stability reports after a short delay, so that concurrent requests share one round. */
  #forwardReportRequest(hops: number): void {
    this.#cancelForward ??= this.#config.timers.after(FORWARD_DELAY_MS, () => {
      this.#cancelForward = null;
      this.#askNeighbours(hops);
    });
  }

  /** Pulls from some neighbours for a waiting caller. Unless `hops` is null, the pulls also request reports. */
  #askNeighbours(hops: number | null): void {
    if (!this.#isEager) return;
    const links = [...this.#links.values()];
    const { askedMax } = this.#config.settings;
    for (let i = 0; i < Math.min(links.length, askedMax); i++) {
      const link = links[(this.#asked + i) % links.length] as Link<KvOperation>;
      if (!link.schedule.mayAsk) continue;
      if (hops !== null) this.#compactor.ask([link.peer], hops);
      link.pulls.pull(() => undefined);
    }
    this.#asked += askedMax;
  }

  /** True if events such as new writes start a sync, and not only timers and requests. */
  get #isEager(): boolean {
    return this.#config.settings.antiEntropyMs !== null && this.#config.settings.updateNotices;
  }

  #notifyNeighbours(): void {
    if (this.#isEager) for (const link of this.#links.values()) link.notify();
  }

  /** Records that a neighbour holds at least `vector`, and pulls the missing writes. */
  #noteVector(link: Link<KvOperation>, from: Origin, vector: VersionVector): void {
    if (!this.#isEager) return;
    link.heardFrom(from, vector);
    const lacking = this.#missing(this.#replica.restrictions.trusted(link.peer, vector));
    if (lacking === null) return;
    link.pulls.announce(lacking);
    pullAnnounced(this.#links, this.#missing);
  }

  /** The link to the sender of the request, or the error that refuses it. */
  #linkOf(request: PullRequest | UpdateNotice, what: string): Link<KvOperation> | BaristaError {
    const peer = replicaIdOf(request.from);
    this.#leaveCopy(peer);
    if (this.#replica.isAddressed(request)) this.heardOf(peer, 'fresh' in request ? request.fresh : request.seen);
    const refusal = this.#replica.refusalOf(request);
    const asked = `${peer} ${request.to}`;
    if (refusal !== null) {
      // The peer asks again every second, for as long as it takes to correct this.
      if (this.#refused.get(asked) !== refusal.code) {
        if (this.#refused.size >= this.#config.settings.linksMax) this.#refused.clear();
        this.#refused.set(asked, refusal.code);
        this.#config.log.warn(
          { from: request.from, code: refusal.code },
          `refused ${what} of ${request.from}: ${refusal.message}`,
        );
      }
      return BaristaError.of(refusal.code, refusal.message);
    }
    this.#refused.delete(asked);
    return this.#links.get(peer) ?? this.#notLinked(peer);
  }

  #pullFrom(peer: ReplicaId, done: Done<void>): void {
    const link = this.#links.get(peer);
    if (link === undefined) return done(fail(this.#notLinked(peer)));
    link.pulls.pull(done);
  }

  #notLinked(peer: ReplicaId): BaristaError {
    return new BaristaError('ERR_NOT_LINKED', `replica ${this.#replica.id} has no link to replica ${peer}`);
  }
}

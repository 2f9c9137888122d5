import { BaristaError } from '../../base/errors.js';
import { withDisplaced } from '../displaced.js';
import { type Engine, type Report, type Revocations, type Row, reporterOf, type Site } from '../engine.js';
import { PAGE_ROWS_MAX } from '../limits.js';
import { digestOfRevocations, type Message, malformed, type Peer, type Replies, type Request } from '../protocol.js';
import { latestTimeIn, withDropMark } from '../site/state-codec.js';
import { type FeedEngine, feedPage, fitting } from './feed-pages.js';
import { type HoldingEngine, holdingsOf, resend } from './holdings.js';
import type { Receipts } from './receipts.js';

/** The number of the engine's pages that one scan reads while it finds no row to send. */
const SCANNED_PAGES_MAX = 16;

export type AnsweringEngine = FeedEngine &
  HoldingEngine &
  Pick<Engine, 'site' | 'report' | 'contacts' | 'sweep' | 'states' | 'displaced'>;

export type Answer = Message<Replies[keyof Replies]> & {
  /** The reasons of the rows that a commit has set aside. */
  readonly reasons?: readonly string[];
};

/** The caller's site, and what a worker knows beside the engine. */
export interface Caller {
  readonly engine: AnsweringEngine;
  /** The site as of the last check. */
  readonly site: Site;
  /** Checks the caller's credentials against a site that was read just now. Throws ERR_DENIED. */
  readonly check: (site: Site | null) => Site;
  /** The heads of the feeds at the last poll. */
  readonly heads: ReadonlyMap<string, number>;
  /** The caller's certificate, in base64. */
  readonly certificate?: string | undefined;
  /** Absent for a caller without a certificate, which no record can revoke. */
  readonly receipts?: Receipts | undefined;
  /** Stores the site's revocations. Absent in the simulator, whose replicas have no certificates. */
  readonly revoke?: (request: Request & { readonly call: 'revocations' }, site: Site) => Promise<Revocations>;
}

/** Answers a valid call of a replica. */
export async function answer(request: Request, rows: readonly Row[], caller: Caller): Promise<Answer> {
  const { engine, check } = caller;
  const { name, feeds } = caller.site;
  switch (request.call) {
    case 'state':
      return { head: await stateOf(request, caller), rows: [] };
    case 'commit': {
      const { receipts } = caller;
      const report = receipts === undefined ? request.report : { receipts: receipts.recent, ...request.report };
      const reasons = await engine.commit(name, { ...request, report, rows: rows.map(withDropMark) });
      if (reasons !== null) receipts?.note(Date.now(), request.position);
      return { head: { isCommitted: reasons !== null }, rows: [], reasons: reasons ?? [] };
    }
    case 'sweep':
      return { head: { next: await engine.sweep(name, request.after) }, rows: [] };
    case 'fetch': {
      const keys = rows.slice(0, PAGE_ROWS_MAX).map(({ key }) => key);
      const found = fitting(await engine.statesOf(name, keys), request.bytesMax);
      return { head: { count: found.length }, rows: found.filter((row) => row !== null) };
    }
    case 'scan': {
      const { next, found } = await scan(engine, name, request);
      const { rows: all, count } = await withDisplaced(engine, caller.site, found, request.bytesMax);
      const last = count < found.length ? (found[count - 1] as Row).key : next;
      return { head: { next: last, position: check(await engine.site(name)).position }, rows: all };
    }
    case 'holds':
      return { head: await holdingsOf(engine, check(await engine.site(name)), rows, request.minAgeMs), rows: [] };
    case 'resend':
      return {
        head: await resend(engine, async () => check(await engine.site(name)), rows, request.minAgeMs),
        rows: [],
      };
    case 'revocations':
      if (caller.revoke === undefined) throw malformed('unknown call');
      return { head: await caller.revoke(request, check(await engine.site(name))), rows: [] };
    case 'feed': {
      const other = [request.feed, ...(request.feeds ?? [])].find((feed) => !feeds.includes(feed));
      if (other === undefined) return feedPage(engine, request);
      const advice = 'Its feeds may have just changed. The replica retries automatically.';
      throw new BaristaError('ERR_HUB', `site ${name} does not follow the feed ${other}`, { advice });
    }
  }
}

/** Stores the caller's report, and returns the site's position and feeds. */
async function stateOf(request: Request & { readonly call: 'state' }, caller: Caller): Promise<Replies['state']> {
  const { engine, check, heads } = caller;
  const { name, feeds } = caller.site;
  const { wantsPeers } = request;
  const receipts =
    request.report === null ? undefined : await caller.receipts?.forContact(engine, name, request.report);
  const given = request.report && { ...request.report, certificate: caller.certificate, receipts };
  const applied = new Map(given?.applied);
  // The replica judges by the heads of its last call. If a feed has grown since, it is not caught up.
  const hasFeeds = feeds.every((feed) => (applied.get(feed) ?? 0) >= (heads.get(feed) ?? 0));
  const report = given === null || hasFeeds ? given : { ...given, caughtUpWith: undefined };
  const site = check(await (report === null ? engine.site(name) : engine.report(name, report)));
  const own = site.feeds.map((feed) => [feed, heads.get(feed) ?? 0] as const);
  const peers = wantsPeers === true && report !== null && { peers: await peersOf(engine, name, report) };
  const revocations = caller.revoke !== undefined && { revocations: digestOfRevocations(site.revocations) };
  return {
    position: site.position,
    heads: own,
    prefixes: site.prefixes,
    ...peers,
    ...appliedEarlier(site),
    ...revocations,
  };
}

/**
 * The entries whose writes a replica of release 0.2.0 has sent. That release sends no markers, and its reports name no
 * origin. If it had a backlog, the hub may lack the writes of the entries that it reported.
 */
function appliedEarlier({ report }: Site): Pick<Replies['state'], 'applied'> {
  return report?.backlog === 0 && report.origin === undefined ? { applied: report.applied } : {};
}

async function peersOf(engine: AnsweringEngine, site: string, report: Report): Promise<readonly Peer[]> {
  const contacts = await engine.contacts(site);
  const own = contacts.find((contact) => reporterOf(contact.report) === reporterOf(report));
  if (own === undefined) return [];
  const others = contacts.filter((contact) => contact !== own);
  return others.flatMap(({ report: { replica, seen, quietMs = 0 }, contactAt }) => {
    if (seen === undefined) return [];
    return { replica, seen, silentMs: own.contactAt - contactAt - quietMs, isConcurrent: contactAt > own.firstAt };
  });
}

async function scan(
  engine: AnsweringEngine,
  site: string,
  { after, since, bytesMax }: Request & { readonly call: 'scan' },
): Promise<{ readonly next: string | null; readonly found: readonly Row[] }> {
  for (let next = after, left = SCANNED_PAGES_MAX; ; left--) {
    const page = await engine.states(site, next);
    const last = page.at(-1);
    if (last === undefined) return { next: null, found: [] };
    const wanted = page.filter((row) => latestTimeIn(row) > since);
    const found = fitting(wanted, bytesMax);
    next = (found.length < wanted.length ? (found.at(-1) as Row) : last).key;
    if (found.length > 0 || left === 1) return { next, found };
  }
}

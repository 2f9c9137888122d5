import { compareIds } from '../../base/ids.js';
import { coded, type Notice } from '../../base/notice.js';
import { spanOf } from '../../kv/core/time/clock-notices.js';
import { expiryWarning } from '../../net/tls/expiry.js';
import type { FleetMember, FleetRecord, MemberFacts } from '../../rpc/fleet.js';

/** A member that is known only by its attestations needs attention once the last is this old, in milliseconds. */
const ATTESTED_MS = 3_600_000;
/** A connected member needs attention once it has lacked a write for this long, in milliseconds. */
const LAGGING_MS = 600_000;
/** The latest time that a date can show. A record may have any. */
const DATE_MAX = 8.64e15;
const CONNECTED = Number.POSITIVE_INFINITY;

/** What the store knows of a member. Times are Unix milliseconds; 0 if unknown. */
export interface Listed {
  readonly id: string;
  readonly incarnation: number;
  readonly isRevoked: boolean;
  readonly attestedAt: number;
  /** True if it has attested that it holds every write that is here. */
  readonly holdsAll: boolean;
}

export interface FleetView {
  readonly self: string;
  readonly members: readonly Listed[];
  readonly records: readonly FleetRecord[];
  /** The time of the last write; null with a logical clock. */
  readonly writtenAt: number | null;
  readonly now: number;
}

/** A path of links to a member: until when all of them worked, and since when a write has waited at one of them. */
interface Path {
  readonly until: number;
  readonly behindSince: number;
  /** True if each of them works now, or is paused. */
  readonly isIntact: boolean;
  /** True if an operator has limited the rate of one of them, at either end. */
  readonly isThrottled: boolean;
}

/** Derives a row for each member. */
export function fleetTable(view: FleetView): readonly FleetMember[] {
  const paths = pathsFrom(view.self, view.records);
  const facts = new Map<string, MemberFacts>(view.records.flatMap((it) => (it.facts ? [[it.author, it.facts]] : [])));
  // A member may have been reached on another way for some time after its link was paused.
  const paused = new Set<string>(
    view.records.flatMap(({ author, subject, sighting }) =>
      sighting?.isPaused === true && paths.get(author)?.until === CONNECTED ? [subject] : [],
    ),
  );
  for (const id of paused) paths.set(id, { ...(paths.get(id) as Path), isIntact: true });
  return view.members
    .map((member) => {
      const own = facts.get(member.id);
      // The record of an earlier incarnation may describe another machine.
      return rowOf(member, own && own.incarnation >= member.incarnation ? own : undefined, paths.get(member.id), view);
    })
    .sort((a, b) => compareIds(a.id, b.id));
}

/** Finds the path that worked last. A replica that is cut off cannot withdraw its sightings, so they count only until then. */
function pathsFrom(self: string, records: readonly FleetRecord[]): Map<string, Path> {
  const throttled = new Set(
    records.flatMap(({ author, subject, sighting }) =>
      sighting?.bytesPerSecond === undefined ? [] : [`${author}\n${subject}`, `${subject}\n${author}`],
    ),
  );
  const byAuthor = new Map<string, FleetRecord[]>(records.map(({ author }) => [author, []]));
  for (const record of records) byAuthor.get(record.author)?.push(record);

  const paths = new Map<string, Path>([
    [self, { until: CONNECTED, behindSince: Number.POSITIVE_INFINITY, isIntact: true, isThrottled: false }],
  ]);
  const queue = [...paths];
  for (const [id, path] of queue) {
    for (const { subject, sighting } of paths.get(id) === path ? (byAuthor.get(id) ?? []) : []) {
      if (sighting === undefined) continue;
      const until = Math.min(path.until, sighting.isConnected ? CONNECTED : (sighting.lostAt ?? 0));
      const isIntact = path.isIntact && (sighting.isConnected || sighting.isPaused === true);
      const behindSince = Math.min(path.behindSince, sighting.behindSince ?? path.behindSince);
      const longer = {
        until,
        behindSince,
        isIntact,
        isThrottled: path.isThrottled || throttled.has(`${id}\n${subject}`),
      };
      if (!isBetter(longer, paths.get(subject))) continue;
      paths.set(subject, longer);
      queue.push([subject, longer]);
    }
  }
  return paths;
}

function isBetter(path: Path, than: Path | undefined): boolean {
  if (than === undefined || path.until !== than.until) return than === undefined || path.until > than.until;
  return path.isIntact === than.isIntact ? than.isThrottled && !path.isThrottled : path.isIntact;
}

function rowOf(member: Listed, facts: MemberFacts | undefined, path: Path | undefined, view: FleetView): FleetMember {
  const { now } = view;
  const heardAt = Math.min(now, Math.max(path?.until ?? 0, member.attestedAt)) || null;
  const row = {
    id: member.id,
    state: stateOf(member, path, now),
    release: facts?.release ?? null,
    heardAt,
    behindMs: member.holdsAll ? 0 : behindMsOf(path, heardAt, view),
    certificatesEnd: facts?.certificatesEnd == null ? null : Math.min(facts.certificatesEnd, DATE_MAX),
  };
  return { ...row, notices: member.isRevoked ? [] : noticesOf(row, facts?.notices ?? [], now) };
}

function stateOf({ isRevoked, attestedAt }: Listed, path: Path | undefined, now: number): FleetMember['state'] {
  if (isRevoked) return 'revoked';
  if (path === undefined) return now - attestedAt < ATTESTED_MS ? 'unknown' : 'absent';
  if (path.until === CONNECTED) return path.isThrottled ? 'throttled' : 'connected';
  return path.isIntact ? 'paused' : 'absent';
}

function behindMsOf(path: Path | undefined, heardAt: number | null, { writtenAt, now }: FleetView): number | null {
  if (path === undefined || heardAt === null) return null;
  if (Number.isFinite(path.behindSince)) return Math.max(now - path.behindSince, 1);
  if (path.until === CONNECTED) return 0;
  // A peer that has restarted no longer knows what the member holds.
  if (writtenAt === null) return null;
  return writtenAt > heardAt ? now - heardAt : 0;
}

/** Adds the notices that a member cannot give itself. The certificate of one that is switched off ends all the same. */
function noticesOf(row: Omit<FleetMember, 'notices'>, own: readonly Notice[], now: number): readonly Notice[] {
  const { id, state, behindMs, certificatesEnd: ends } = row;
  const isLockedOut = ends !== null && now > ends;
  const advice = isLockedOut
    ? `It is locked out: give it a new file from \`barista invite ${id} --replace\``
    : 'Run `barista certs renew`, and let it sync before then';
  const isConnected = state === 'connected' || state === 'throttled';
  const hasSaid = isConnected && own.some(({ code }) => code === 'certificate');
  const expiry = ends === null || hasSaid ? null : expiryWarning(`replica ${id}`, ends, advice, now);
  const absence = 'it does not sync. Start it, or see `barista status` there and at its peers';
  const isLagging = isConnected && behindMs !== null && behindMs >= LAGGING_MS;

  return [
    ...coded('certificate', expiry),
    ...coded('absent', state === 'absent' && !isLockedOut ? absence : null),
    ...coded(
      'lagging',
      isLagging ? `it has lacked writes for ${spanOf(behindMs)}. See \`barista status\` there` : null,
    ),
    ...own.filter(({ code }) => code !== 'certificate' || expiry === null),
  ];
}

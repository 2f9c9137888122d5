import { formatAddress } from '../../base/address.js';
import { printable } from '../../base/printable.js';
import { endOf, type GroupReport, isReportedRevoked } from '../../client/group/group-report.js';
import { DORMANT_ADVICE, FENCED_ADVICE, type GroupMember, type GroupStatus } from '../../group/host/calls.js';
import { optionsOf } from '../../group/host/services.js';
import { DAMAGED_ADVICE, describeSymptom, type Symptom } from '../../group/host/symptoms.js';
import { isBehind } from '../../group/raft/entry.js';
import { describePostgres, postgresJson, postgresNotices } from '../postgres/postgres-status.js';

/** A flush that takes this many milliseconds is reported as slow. */
const SLOW_FLUSH_MS = 250;
/** A member that lags by this many entries is reported. */
const FAR_BEHIND = 1_000;
/** A member whose last message reached the leader within this many milliseconds is alive. */
const ALIVE_MS = 200;
/** After this many milliseconds without a message, the leader has lost contact with a member. */
const LOST_MS = 2_000;

const NOT_FENCED = 'is not fenced yet, so it may accept writes: run this command as an admin, or stop its members';

const DISPUTED_ADVICE =
  '. Nothing is replaced: start any stopped member, or compare the copies and remove the member whose copy is damaged';
const SYMPTOM_ADVICE = new Map([
  ['disputed', DISPUTED_ADVICE],
  ['damaged', `. ${DAMAGED_ADVICE}`],
]);

interface MemberReport extends GroupMember {
  readonly isLeader: boolean;
  /** Its match index; null if unknown. */
  readonly holds: number | null;
  readonly behind: number | null;
  /** Milliseconds since the leader's last contact with it; null if unknown. */
  readonly silentMs: number | null;
  readonly trouble: Trouble | null;
  /** The SQL databases that it has yet to copy. */
  readonly copying: readonly string[];
}

/** `lost`: the replica is running, but no longer has this member's data. */
type Trouble =
  'revoked' | 'certificate rejected' | 'no answer' | 'lost' | 'disk fails' | 'copying' | 'disk is slow' | 'far behind';

interface GroupSummary {
  readonly members: readonly MemberReport[];
  /** The members that must return before the group accepts writes; empty if it does. */
  readonly waitsFor: readonly string[];
  readonly notices: readonly string[];
}

export function groupStatusLines(report: GroupReport): readonly string[] {
  const { group, id, applied, order, dormant } = report.state;
  if (dormant !== undefined) {
    const origin = dormant.isBackup ? 'a backup' : 'a copied data directory';
    return [`group ${group} has dormant data here, from ${origin}`, `notice  ${DORMANT_ADVICE}`];
  }
  if (isReplaced(report)) {
    const lead = `group ${group} was replaced by a restore, and this replica belongs to the old group`;
    return [lead, ...noticesOfReplaced(report).map((notice) => `notice  ${printable(notice)}`)];
  }
  if (id === null) return [`group ${group} is not initialized on this replica: see barista group --help`];
  const { members, notices } = summaryOf(report);
  return [
    `group ${group}, applied index ${applied}${order === undefined ? '' : `, order ${order}`}`,
    ...members.map(({ number, replica, address, part, isLeader, holds, behind, trouble }) => {
      const lag = behind === null || behind === 0 ? '' : `, ${behind} behind`;
      const progress = isLeader ? 'leads' : holds === null ? '' : `match index ${holds}${lag}`;
      const sql = describePostgres(report.answers.get(number)?.postgres);
      const facts = [progress, trouble === 'far behind' ? null : trouble, sql].filter(
        (fact) => fact !== null && fact !== '',
      );
      return printable(`  ${replica}  ${formatAddress(address)}  ${part}  ${facts.join('; ')}`.trimEnd());
    }),
    ...notices.map((notice) => `notice  ${printable(notice)}`),
  ];
}

export function groupStatusJson(report: GroupReport): unknown {
  const { group, id, applied, leader, order = 'raft' } = report.state;
  const { members, waitsFor, notices } = summaryOf(report);
  return {
    group,
    id,
    order,
    leader: members.find(({ number }) => number === leader)?.replica ?? null,
    applied,
    ...(report.state.dormant === undefined ? {} : { dormant: report.state.dormant.isBackup ? 'backup' : 'copy' }),
    ...(isReplaced(report) ? { fenced: report.state.fencedBy !== undefined } : {}),
    ...(report.state.isQuiet === true ? { quiet: true } : {}),
    ...(report.state.awakeReason === undefined ? {} : { awakeReason: awakeReasonOf(report) }),
    waitsFor,
    members: members.map(({ replica, number, part, address, holds, behind, silentMs, trouble, copying }) => {
      const own = report.answers.get(number);
      const disk = { fault: own?.fault ?? null, flushMs: own?.flushMs ?? null };
      const postgres = postgresJson(address.host, own?.postgres);
      return {
        id: replica,
        number,
        part,
        at: formatAddress(address),
        release: own?.release ?? null,
        holds,
        behind,
        silentMs,
        ...disk,
        trouble,
        copying,
        symptoms: symptomsOf(report, number),
        ...postgres,
      };
    }),
    notices: isReplaced(report) ? noticesOfReplaced(report) : notices,
  };
}

/** The leader does not know why a member refuses to go quiet, and PostgreSQL outlasts every other reason. */
function awakeReasonOf({ state, answers }: GroupReport): string | undefined {
  return [...answers.values()].some(({ postgres }) => postgres !== undefined) ? 'postgres' : state.awakeReason;
}

export function isReplaced({ state, successorAt }: GroupReport): boolean {
  return state.fencedBy !== undefined || successorAt !== undefined;
}

/** The usual advice would repair the old group, at the expense of the restored one. */
function noticesOfReplaced({ state, successorAt }: GroupReport): readonly string[] {
  const where = successorAt === undefined ? [] : [`the restored group has a member at ${formatAddress(successorAt)}`];
  if (state.fencedBy === undefined) return [...where, `the old group ${NOT_FENCED}`];
  return [...where, `this replica is fenced, and serves no requests to the group. ${FENCED_ADVICE}`];
}

function noticesOfFormer({ state, former = [] }: GroupReport): readonly string[] {
  return former.map(({ address, isFenced }) => {
    const at = formatAddress(address);
    const member = state.members.find((one) => formatAddress(one.address) === at);
    const rejoin = member === undefined ? `add ${at}` : `replace ${member.replica} --by ${at}`;
    const what = isFenced ? `is fenced: stop it, or make it a member with barista group ${rejoin}` : NOT_FENCED;
    return `the replica at ${at} belongs to the group from before the restore, and ${what}`;
  });
}

export function summaryOf(report: GroupReport): GroupSummary {
  const { state, answers } = report;
  const { leader, progress, applied } = state;
  const last = Math.max(applied, state.last ?? 0);
  const members = state.members.map((member): MemberReport => {
    const own = answers.get(member.number);
    const known = progress.find(({ number }) => number === member.number);
    const isLeader = member.number === leader;
    const holds = known?.index ?? own?.last ?? null;
    const behind = holds === null || isLeader ? null : Math.max(last - holds, 0);
    const found =
      report.rejections?.has(member.number) === true ? 'certificate rejected' : troubleOf(own, state.id, behind);
    const trouble = isReportedRevoked(report, member.number) ? 'revoked' : found;
    return {
      ...member,
      address: report.elsewhere?.get(member.number) ?? member.address,
      isLeader,
      holds,
      behind,
      silentMs: known?.silentMs ?? null,
      trouble,
      copying: own?.copying ?? [],
    };
  });
  const unavailable = members.filter(
    ({ trouble }) => trouble === 'revoked' || trouble === 'no answer' || trouble === 'lost' || trouble === 'disk fails',
  );
  const waitsFor =
    leader === null ? unavailable.filter(({ part }) => part !== 'learner').map(({ replica }) => replica) : [];
  return {
    members,
    waitsFor,
    notices: [
      ...(report.foreign ?? []).map(
        (address) =>
          `the replica at ${formatAddress(address)} belongs to another group ${state.group}: restart the members of the unwanted group with --new-incarnation, then barista group add them`,
      ),
      ...noticesOfFormer(report),
      ...noticeOfLeader(report, members, waitsFor),
      ...members.flatMap((member) => noticesOfSymptoms(report, member)),
      ...members.flatMap((member) => noticesOfConfiguration(report, member)),
      ...members.flatMap((member) =>
        answers.get(member.number)?.fencedBy === undefined ? noticeOf(member, report) : [],
      ),
      ...members.flatMap((member) => noticeOfUnaware(report, members, member)),
      ...postgresNotices(report),
    ],
  };
}

function symptomsOf({ state, answers }: GroupReport, member: number): readonly Symptom[] {
  const own = answers.get(member);
  return own?.id === state.id ? (own.symptoms ?? []) : [];
}

/** True if a member reports a lasting failure that its clients meet. */
export function hasSymptoms(report: GroupReport): boolean {
  return report.state.members.some(({ number }) => symptomsOf(report, number).length > 0);
}

function noticesOfSymptoms(report: GroupReport, { number, replica }: MemberReport): readonly string[] {
  return symptomsOf(report, number).map((symptom) => {
    const advice = SYMPTOM_ADVICE.get(symptom.kind) ?? '';
    return `${replica} ${describeSymptom(symptom)}${advice}`;
  });
}

function troubleOf(own: GroupStatus | undefined, id: string | null, behind: number | null): Trouble | null {
  if (own === undefined) return 'no answer';
  if (own.id !== id) return 'lost';
  if (own.fault !== undefined) return 'disk fails';
  if (own.copying !== undefined) return 'copying';
  if ((own.flushMs ?? 0) >= SLOW_FLUSH_MS) return 'disk is slow';
  return behind !== null && behind >= FAR_BEHIND ? 'far behind' : null;
}

function noticeOfLeader(
  { state: { leader }, answers }: GroupReport,
  members: readonly MemberReport[],
  waitsFor: readonly string[],
): readonly string[] {
  if (leader !== null) return [];
  if (members.some(({ trouble }) => trouble === 'certificate rejected'))
    return ['no leader is known: correct the rejected certificates first'];
  const counted = members.filter(({ part }) => part !== 'learner').length;
  if (waitsFor.length < counted / 2) return ['there is no leader: an election usually takes a second or two'];
  const [best] = members
    .filter(({ replica, part }) => part !== 'witness' && !waitsFor.includes(replica))
    .sort((a, b) => (isBehind(endOf(answers.get(a.number)), endOf(answers.get(b.number))) ? 1 : -1));
  const rescue =
    best === undefined
      ? ''
      : ` If a majority is permanently lost: barista group rescue --at ${formatAddress(best.address)}`;
  return [`the group has no quorum and rejects writes: it is waiting for ${waitsFor.join(', ')}.${rescue}`];
}

/** Reports a running member whose address, version, election policy or services do not match the group's. */
function noticesOfConfiguration(
  { state, answers, elsewhere }: GroupReport,
  { number, replica, address, silentMs }: MemberReport,
): readonly string[] {
  const notices: string[] = [];
  const own = answers.get(number);
  const [order, ownOrder] = [state.order ?? 'raft', own?.order ?? 'raft'];
  if (own?.id === state.id && (ownOrder !== order || (own.version ?? 1) < (state.requiredVersion ?? 1))) {
    const cause = ownOrder === order ? 'is too old to read the log' : `uses --order ${ownOrder}, not ${order}`;
    notices.push(`${replica} ${cause}: upgrade it, or replace it`);
  }
  if (state.outdated?.includes(number) === true) {
    notices.push(
      `${replica} runs an earlier release than ${state.members.find((one) => one.number === state.number)?.replica ?? 'its peers'}: upgrade it`,
    );
  }
  if (own?.id === state.id && own.missingServices !== undefined) {
    const options = optionsOf(own.missingServices);
    notices.push(
      `${replica} was started without ${options}, so it keeps no copy of that data and cannot take over: restart it with ${options}`,
    );
  }
  const asker = state.members.find((member) => member.number === state.number);
  const isLost = state.leader === null || (state.isQuiet !== true && (silentMs ?? 0) >= LOST_MS);
  if (elsewhere?.has(number) === true && isLost && asker !== undefined && asker.number !== number) {
    const at = formatAddress(elsewhere.get(asker.number) ?? asker.address);
    const link = `barista link ${replica}=${formatAddress(address)} --at ${at}`;
    notices.push(`${replica} has moved, and ${asker.replica} does not know its new address: ${link}`);
  }
  return notices;
}

/** Names the members that have not received a revocation. They still send to the revoked member. */
function noticeOfUnaware(
  { state, answers }: GroupReport,
  members: readonly MemberReport[],
  { replica, number, trouble }: MemberReport,
): readonly string[] {
  if (trouble !== 'revoked') return [];
  const unaware = members.filter((other) => {
    const own = answers.get(other.number);
    return other.trouble !== 'revoked' && own?.id === state.id && own.revoked?.includes(number) !== true;
  });
  if (unaware.length === 0) return [];
  const names = unaware.map((other) => other.replica).join(', ');
  return [
    `${replica} may still receive data from ${names}, where its revocation is not in effect: link the members with barista link, and upgrade any that run an earlier version`,
  ];
}

/** Returns advice for an unhealthy member. Replacing it requires a leader. */
function noticeOf(
  { number, replica, address, part, isLeader, trouble, behind, silentMs, copying }: MemberReport,
  { state: { leader, isQuiet }, rejections }: GroupReport,
): readonly string[] {
  const hasLeader = leader !== null;
  const since = silentMs === null ? '' : `, last seen ${Math.round(silentMs / 1_000)} s ago`;
  const replace = (by: string): string => `barista group replace ${replica} --by ${by}`;
  const orReplace = hasLeader ? `, or if it is permanently lost: ${replace('HOST:PORT')}` : '';
  switch (trouble) {
    case null:
      if (part !== 'learner') return [];
      return [
        `${replica} is not a voter yet: barista group add ${formatAddress(address)} promotes it when it has caught up`,
      ];
    case 'revoked':
      return [
        `${replica} is revoked, and counts as a failed member${hasLeader ? `: barista group remove ${replica}, then barista group add HOST:PORT for a replica with a new ID` : ''}`,
      ];
    case 'certificate rejected':
      return [
        `${replica} cannot be asked, because a certificate was rejected: ${rejections?.get(number)} If that is the file of this command, use a user's certificate`,
      ];
    case 'no answer':
      // The heartbeats of a quiet group are too rare to tell a dead member from a blocked port.
      if (isQuiet === true) {
        return [
          `${replica} does not respond at ${formatAddress(address)}: start it, or check the address and the firewall`,
        ];
      }
      if (isLeader || (silentMs ?? ALIVE_MS) < ALIVE_MS) {
        return [
          `${replica} does not respond at ${formatAddress(address)}, but its peers receive its messages: check the address and the firewall`,
        ];
      }
      return [`${replica} does not respond${since}: start it${orReplace}`];
    case 'lost':
      return [`${replica} has lost its data${hasLeader ? `: ${replace(formatAddress(address))}` : ''}`];
    case 'disk fails':
      return [
        `${replica} is inactive because its disk is full or failing, and rejoins automatically when the disk works: see barista status --at ${formatAddress(address)}`,
      ];
    case 'copying':
      return [`${replica} is copying ${copying.join(', ')} from another member: see its log for progress`];
    case 'disk is slow':
      return [`${replica} has a slow disk: a leader steps down if a disk write takes 1.5 seconds`];
    case 'far behind':
      return [`${replica} is ${behind} entries behind: if the lag does not decrease, check its network and disk`];
  }
}

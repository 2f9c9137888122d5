import type { Origin } from '../../../base/ids.js';
import { HEARTBEAT_MS } from '../../../base/limits.js';
import type { Status } from '../../../kv/core/messages/admin.js';
import { describeWrite, type Story, type StoryWrite } from './showing.js';
import { type Fail, type Inbound, LOOK_MS, type Site } from './site.js';

/** `stalled` claims a minute of contact without an arrival. The looks may miss some seconds of each spell. */
const STALL_CONTACT_MS = 40_000;
/** It must be raised after this time, and this many compaction periods, in which a replica takes its samples. */
const STALL_DUE_MS = 150_000;
const STALL_DUE_PERIODS = 4;
/** A peer that has left may seem connected until its heartbeat has ended, and for a minute after that. */
const AWAY_MS = HEARTBEAT_MS + 90_000;
/** Writes that no peer has need a notice after this time, and two compaction periods. */
const UNSENT_DUE_MS = 30_000;
/** A replica learns that a connected peer has its writes within this time. */
const CONFIRMED_MS = 120_000;

interface NoticeParts {
  readonly story: Story;
  readonly sites: ReadonlyMap<string, Site>;
  readonly compactMs: number;
  readonly reach: (what: string) => void;
  readonly fail: Fail;
}

/** Checks that the notices of a status are true, and that it has those which are due. */
export class NoticeCheck {
  readonly #parts: NoticeParts;
  /** When a peer was first seen to have the last write of an origin. */
  readonly #deliveredAt = new WeakMap<StoryWrite, number>();

  constructor(parts: NoticeParts) {
    this.#parts = parts;
  }

  check(site: Site, status: Status, now: number): void {
    for (const inbound of site.from.values()) this.#checkStall(site, inbound, status);
    this.#checkUnsent(site, status, now);
    if (site.awaited.length === 0 && status.noticeCodes?.includes('catching-up'))
      this.#parts.fail('whole replica says it is behind', site.machine.id, textOf(status, 'catching-up'));
  }

  #checkStall({ machine }: Site, inbound: Inbound, status: Status): void {
    const { compactMs, reach, fail } = this.#parts;
    const peer = inbound.sender.machine.id;
    const where = `${machine.id} from ${peer}`;
    const isStalled = (status.links.find((link) => link.peer === peer)?.backlog?.stalledMs ?? 0) > 0;
    if (isStalled !== (status.notices ?? []).some((text) => text.startsWith(`replica ${peer} has writes that`)))
      fail('stalled notice differs from the backlog', where, `the backlog is ${isStalled ? '' : 'not '}stalled`);
    if (!isStalled) {
      // A replica behind NAT hears nothing from such a peer, which is then unreachable.
      if (!machine.host.isBehindNat && inbound.blockedMs > STALL_DUE_MS + STALL_DUE_PERIODS * compactMs)
        fail('a stalled sync has no notice', where, `no batch has passed in ${inbound.blockedMs} ms of contact`);
      return;
    }

    reach('stalls');
    if (inbound.downMs > AWAY_MS) fail('an absent peer counts as stalled', where, `it left ${inbound.downMs} ms ago`);
    else if (inbound.silentUpMs < STALL_CONTACT_MS)
      fail('a moving sync counts as stalled', where, `the last batch is ${inbound.silentUpMs} ms of contact ago`);
  }

  #checkUnsent(site: Site, status: Status, now: number): void {
    const { story, sites, compactMs, reach, fail } = this.#parts;
    const { id, origin } = site.machine;
    const others = [...sites.values()].filter((other) => other !== site);
    const held = Math.max(0, ...others.map((other) => heldAt(other, origin)));
    const writes = story.get(origin) ?? [];
    // A peer may have had the earlier writes on the disk that it has lost.
    const since = Math.max(0, ...others.filter(({ isLate }) => isLate).map(({ createdAt }) => createdAt));
    const oldest = writes.find(({ stamp, at }) => stamp.acceptTime > held && at > since);
    const hasNotice = status.noticeCodes?.includes('unsent') === true;
    const hasPeers = status.links.some(({ peer }) => !status.retired.some((it) => it.startsWith(`${peer}#`)));
    if (oldest !== undefined && hasPeers) {
      reach('unsent-writes');
      const isDue = now - Math.max(oldest.at, site.startedAt) > UNSENT_DUE_MS + 2 * compactMs;
      if (status.unsent === undefined) fail('status does not count unsent writes', id, describeWrite(oldest));
      else if (isDue && !hasNotice) fail('old unsent writes have no notice', id, describeWrite(oldest));
    }

    const last = writes.at(-1);
    if (last === undefined || last.stamp.acceptTime > held || !hasNotice) return;
    const deliveredAt = this.#deliveredAt.get(last) ?? now;
    this.#deliveredAt.set(last, deliveredAt);
    const hasConfirmed = ({ sender, upMs, blockedMs }: Inbound): boolean =>
      heldAt(sender, origin) >= status.seen.get(origin) &&
      blockedMs === 0 &&
      Math.min(upMs, now - deliveredAt) > CONFIRMED_MS + LOOK_MS;
    if ([...site.from.values()].some(hasConfirmed))
      fail('delivered writes are reported as unsent', id, textOf(status, 'unsent'));
  }
}

/** The accept time up to which a site has the writes of an origin. One that is down has what was durable. */
function heldAt({ machine }: Site, origin: Origin): number {
  if (machine.replica !== null) return machine.replica.seen().get(origin);
  return machine.witness.durable.find(([, id, incarnation]) => `${id}#${incarnation}` === origin)?.[0] ?? 0;
}

function textOf({ notices = [], noticeCodes = [] }: Status, code: string): string {
  return notices[noticeCodes.indexOf(code)] ?? '';
}

import { createHash } from 'node:crypto';
import type { ResponseOutgoingPacket } from 'multicast-dns';
import { checkId } from '../../base/checks.js';
import type { ReplicaId } from '../../base/ids.js';

/* The DNS-SD records (RFC 6763) with which a replica announces itself. */

export const SERVICE = '_barista._tcp.local';
/** The name under which browsers ask for all types of service (RFC 6763, 9). */
const SERVICE_TYPES = '_services._dns-sd._udp.local';
/** A TXT string has at most 255 bytes. This leaves room for its key, and for the suffix of an ID. */
export const NAME_BYTES_MAX = 230;
const TTL_SECONDS = 120;
const ONE_SHOT_TTL_SECONDS = 10;
/** The most announcements that are read from one packet. A replica sends one. */
const PER_PACKET_MAX = 4;

type Answer = ResponseOutgoingPacket['answers'][number];

export interface Announcement {
  readonly cluster: string;
  readonly id: ReplicaId;
  readonly port: number;
}

/** The records for the interface with the IPv4 address `host`. */
export function recordsOf({ cluster, id, port }: Announcement, host: string): Answer[] {
  // An ID may be too long for a label, or contain a dot. The hash keeps the names of different clusters apart.
  const hash = createHash('sha256').update(`${cluster}\n${id}`).digest('hex').slice(0, 8);
  const label = `${id
    .toLowerCase()
    .replaceAll(/[^a-z0-9]+/g, '-')
    .slice(0, 40)}-${hash}`;
  const [instance, target, ttl] = [`${label}.${SERVICE}`, `barista-${label}.local`, TTL_SECONDS];
  return [
    { type: 'PTR', name: SERVICE, ttl, data: instance },
    { type: 'SRV', name: instance, ttl, flush: true, data: { target, port } },
    { type: 'TXT', name: instance, ttl, flush: true, data: [`cluster=${cluster}`, `id=${id}`] },
    { type: 'A', name: target, ttl, flush: true, data: host },
    { type: 'PTR', name: SERVICE_TYPES, ttl, data: SERVICE },
  ];
}

/** Withdraws the records from all caches (RFC 6762, 10.1). That of the service type is shared with the other replicas. */
export function goodbyeOf(records: readonly Answer[]): Answer[] {
  return records.filter(({ name }) => name !== SERVICE_TYPES).map((record) => ({ ...record, ttl: 0 }));
}

/** The reply to a resolver that does not take part in multicast DNS, and so never learns of a change (RFC 6762, 6.7). */
export function oneShotReply(
  records: readonly Answer[],
  questions: readonly { readonly name: string; readonly type: string }[],
): ResponseOutgoingPacket {
  const isAsked = (record: Answer): boolean =>
    questions.some(({ name, type }) => name.toLowerCase() === record.name && (type === record.type || type === 'ANY'));
  const brief = records.map((record) => ({ ...record, ttl: ONE_SHOT_TTL_SECONDS, flush: false }));
  return { answers: brief.filter(isAsked), additionals: brief.filter((it) => !isAsked(it) && it.type !== 'PTR') };
}

/** The announcements among the records of a packet, which anyone on the network may have sent. */
export function announcementsIn(records: readonly Answer[]): readonly Announcement[] {
  return records
    .filter((record) => record.type === 'SRV')
    .filter(({ name, ttl }) => name.toLowerCase().endsWith(`.${SERVICE}`) && ttl !== 0)
    .slice(0, PER_PACKET_MAX)
    .flatMap(({ name, data: { port } }) => {
      const texts = records.flatMap((it) =>
        it.type === 'TXT' && it.name === name ? [it.data].flat().map(String) : [],
      );
      const field = (key: string): string => texts.find((text) => text.startsWith(key))?.slice(key.length) ?? '';
      const [cluster, id] = [field('cluster='), field('id=')];
      return checkId(id) === null && port > 0 ? [{ cluster, id: id as ReplicaId, port }] : [];
    });
}

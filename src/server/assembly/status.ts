import { coded, type Notice, noticeFields } from '../../base/notice.js';
import { type Done, succeed } from '../../base/outcome.js';
import { noticesIn } from '../../client/status-notices.js';
import type { Status } from '../../kv/core/messages/admin.js';
import { expiryWarning, trustWarnings } from '../../net/tls/expiry.js';
import { certificateFault, certificateNotices } from '../metrics/certificate-notices.js';
import { version } from '../version.js';
import type { Opened } from './assembly.js';
import type { Store } from './store.js';

const RELEASE = version();

/** Whether the replica is open to everyone, and when its certificates expire. */
export type Access = Pick<Status, 'open' | 'certificatesEnd'>;

/** Returns the driver's status, with the notices and figures of the other parts. */
export function statusOf(store: Store, opened: Opened, done: Done<Status>): void {
  const { driver } = store;
  driver.status((outcome) => {
    if (!outcome.ok) return done(outcome);
    const { disk, discovery, uplink, group, web } = opened;
    const status = withTraffic(outcome.value, store, opened);
    const content = store.attachments.unsent();
    const unsent = (status.unsent ?? 0) + content.count;
    const awaitsContentOf = store.attachments.awaitedFrom();
    const all = [
      ...coded('disk', disk?.notice, store.attachments.roomNotice),
      ...noticesOfCertificates(store, status),
      ...noticesOfAccess(store, opened),
      ...coded('discovery', ...(discovery?.notices ?? [])),
      ...coded('hub', ...(uplink?.notices ?? [])),
      ...coded('throttle', strayThrottleNotice(store, status)),
      ...coded('group', ...(group?.notices ?? [])),
      ...coded('rejected', ...(web?.notices ?? [])),
      ...noticesIn(status),
      ...coded('unsent', content.notice),
    ];
    const devices = web && { devices: web.counts().connected, ...(web.url !== null && { web: web.url }) };
    const data = {
      ...(unsent > 0 && { unsent }),
      ...(awaitsContentOf.length > 0 && { awaitsContentOf }),
      ...(store.data.isInMemory && { inMemory: true as const }),
      ...(opened.keeper?.isCopy === true && { isCopy: true as const }),
    };
    const facts = { release: RELEASE, accepted: driver.accepted, ...accessOf(store, opened), ...devices };
    done(succeed({ ...status, ...noticeFields(all), ...facts, ...data }));
  });
}

/** A replica on a simulated network has no traffic. */
function withTraffic(status: Status, { meters, limits }: Store, { hubMeter }: Opened): Status {
  const links = status.links.map((link) => {
    const traffic = meters.trafficOf(link.peer);
    return traffic.sentBytes === 0 ? link : { ...link, traffic };
  });
  return {
    ...status,
    links,
    ...(hubMeter && { hubTraffic: hubMeter.traffic, ...(limits.hub.isSet && { hubThrottle: limits.hub.throttle }) }),
  };
}

/** A mistyped ID in an option would otherwise leave its link unlimited without a word. An unmet peer may still have it. */
function strayThrottleNotice({ limits }: Store, { links, unmet }: Status): string | null {
  const [stray] = limits.peers.filter((peer) => !links.some((link) => link.peer === peer));
  if (stray === undefined || unmet.length > 0 || links.length === 0) return null;
  return `a throttle names replica ${stray}, which is not linked. Correct its option, or run \`barista throttle ${stray} --rate off --resume\``;
}

/** The notices about permissions, keys, and the certificates that `barista certs renew` does not renew. */
export function noticesOfAccess(
  { certificates, control }: Store,
  { web, postgres, hubCertificatesEnd }: Opened,
): readonly Notice[] {
  const now = Date.now();
  const ending = (code: string, whose: string, ends: number | undefined, advice: string): readonly Notice[] =>
    coded(code, ends === undefined ? null : expiryWarning(whose, ends, advice, now));
  return [
    ...coded('ca-certificate', ...(certificates === null ? [] : trustWarnings(certificates.current(), now))),
    ...(control?.notices() ?? []),
    ...ending('web-certificate', 'the web port', web?.certificateEnd(), 'Replace its files; that needs no restart'),
    ...ending(
      'postgres-certificate',
      'the PostgreSQL port',
      postgres?.certificateEnd(),
      'Replace its files, and send the server SIGHUP',
    ),
    ...ending(
      'hub-certificate',
      'the hub or of its CA',
      hubCertificatesEnd?.(),
      "Replace the worker's files and restart it. For a new CA, also update --hub-ca",
    ),
  ];
}

export function accessOf({ certificates }: Store, { web, listener }: Opened): Access {
  const isOpen = web?.isOpen === true || (certificates === null && listener?.isLocal === false);
  return { ...(isOpen && { open: true }), ...(certificates && { certificatesEnd: certificates.current().ends }) };
}

/** Why no client could connect now; null if clients can. */
export function connectionFaultOf({ certificates }: Store, { listener }: Opened): string | null {
  if (listener?.isFull === true) return 'it has reached its limit of connections';
  return certificates === null ? null : certificateFault(certificates.current(), Date.now());
}

function noticesOfCertificates({ certificates, driver }: Store, { links }: Pick<Status, 'links'>): readonly Notice[] {
  if (certificates === null) return [];
  const awaited = links.filter(({ peer }) => !driver.isRetired(peer) && !driver.isRevoked(peer));
  return certificateNotices(certificates.current(), certificates.peers, awaited, Date.now());
}

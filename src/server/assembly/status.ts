import { type Done, succeed } from '../../base/outcome.js';
import type { Status } from '../../kv/core/messages/admin.js';
import { certificateFault, certificateNotices } from '../metrics/certificate-notices.js';
import type { Opened } from './assembly.js';
import type { Store } from './store.js';

/** Whether the replica is open to everyone, and when its certificates expire. */
export type Access = Pick<Status, 'open' | 'certificatesEnd'>;

/** Returns the driver's status, with the notices and figures of the other parts. */
export function statusOf(store: Store, opened: Opened, done: Done<Status>): void {
  const { driver, control } = store;
  driver.status((outcome) => {
    if (!outcome.ok) return done(outcome);
    const { disk, discovery, uplink, group, web } = opened;
    const { notices = [], ...rest } = outcome.value;
    const all = [
      ...(disk?.notice == null ? [] : [disk.notice]),
      ...noticesOfCertificates(store, rest),
      ...(control?.notices() ?? []),
      ...(discovery?.notices ?? []),
      ...(uplink?.notices ?? []),
      ...(group?.notices ?? []),
      ...notices,
    ];
    const devices = web && { devices: web.counts().connected, ...(web.url !== null && { web: web.url }) };
    done(succeed({ ...rest, notices: all, accepted: driver.accepted, ...accessOf(store, opened), ...devices }));
  });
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

function noticesOfCertificates({ certificates, driver }: Store, { links }: Pick<Status, 'links'>): readonly string[] {
  if (certificates === null) return [];
  const awaited = links.filter(({ peer }) => !driver.isRetired(peer) && !driver.isRevoked(peer));
  return certificateNotices(certificates.current(), certificates.peers, awaited, Date.now());
}

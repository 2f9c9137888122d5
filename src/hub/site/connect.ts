import type { LinkLimit } from '../../base/flow/link-limit.js';
import type { Log } from '../../base/log.js';
import type { Driver } from '../../kv/driver/driver.js';
import { monotonicMs } from '../../net/system.js';
import type { CredentialFiles } from '../../net/tls/credential-files.js';
import { TrafficMeter } from '../../net/traffic-meter.js';
import { newPageId } from '../engine.js';
import { DEFAULT_PACE } from '../limits.js';
import { DropRelay } from './drop-relay.js';
import { HubLink } from './link.js';
import { LocalStore } from './local-store.js';
import type { HubOptions } from './options.js';
import type { SitePermissions } from './revocations.js';
import { Uplink } from './uplink.js';
import type { System } from './uplink-schedule.js';

const SYSTEM: System = {
  now: () => Date.now(),
  steady: monotonicMs,
  after(ms, run) {
    const timer = setTimeout(run, Math.ceil(ms));
    return () => clearTimeout(timer);
  },
  random: Math.random,
  newId: newPageId,
};

export interface ReplicaParts {
  readonly driver: Driver;
  /** The replica's certificates, if any. */
  readonly certificates: CredentialFiles | null;
  readonly permissions: SitePermissions | undefined;
  readonly limit: LinkLimit;
  readonly log: Log;
}

/** Connects a replica to its hub, in the background. Throws ERR_OPTION if the options are invalid. */
export function connectToHub(
  options: HubOptions,
  { driver, certificates, permissions, limit, log }: ReplicaParts,
): { readonly uplink: Uplink; readonly link: HubLink; readonly drops: DropRelay } {
  const meter = new TrafficMeter();
  meter.limitBy(limit);
  limit.listeners.add(() => meter.limitBy(limit));
  const link = new HubLink(driver.feeds.core.terms.cluster, options, certificates, meter);
  link.waitsWhilePaused = true;
  const store = new LocalStore(driver, newPageId(), SYSTEM.now);
  link.lift = () =>
    permissions?.liftAmong(
      permissions.records((key) => store.text(key)),
      store.core.id,
    ) ?? null;
  return {
    link,
    drops: new DropRelay(() => link.another()),
    uplink: new Uplink({ driver, link, permissions, log, pace: options.pace ?? DEFAULT_PACE, system: SYSTEM }),
  };
}

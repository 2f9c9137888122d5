import type { Header, LifeEvent } from '../history.js';
import type { Findings } from '../report.js';
import type { DeviceEvent } from './events.js';
import { checkOutcomes } from './outcomes.js';
import { DeviceRecord, isUnder } from './record.js';
import { checkViews } from './views.js';

/** Checks what devices were sent, what they showed, and what became of their writes. It judges by values alone. */
export function checkDevices(
  events: readonly DeviceEvent[],
  lifecycle: readonly LifeEvent[],
  { tombstonesMax }: Header,
  findings: Findings,
): void {
  for (const event of events) {
    if (event.type !== 'deviceMessage' || event.keys === undefined) continue;
    const { at, device, replica, allowed, keys } = event;
    findings.looked('device-permissions', keys.length);
    const key = keys.find((it) => !isUnder(allowed, it));
    if (key === undefined) continue;
    findings.violated(
      'device-permissions',
      () => `${replica} sent ${key} to ${device} at ${at} ms, which may not read it`,
    );
  }
  const record = new DeviceRecord(events, lifecycle, tombstonesMax);
  checkViews(record, findings);
  checkOutcomes(record, findings);
}

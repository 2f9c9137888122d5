import type { Recording } from '../recording.js';
import type { Findings } from '../report.js';
import { checkContent } from './content.js';
import { PresumedDeviceExcuses, RecordedDeviceExcuses } from './excuses.js';
import { checkOutcomes } from './outcomes.js';
import { DeviceRecord, isUnder } from './record.js';
import { checkViews } from './views.js';

/** Checks what devices were sent, what they showed, and what became of their writes. It judges by values alone. */
export function checkDevices(recording: Recording, findings: Findings): void {
  for (const event of recording.ofDevices) {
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
  const record = new DeviceRecord(recording.ofDevices);
  const excuses = recording.isComplete
    ? new RecordedDeviceExcuses(recording, record)
    : new PresumedDeviceExcuses(recording);
  checkViews(record, excuses, findings);
  checkOutcomes(record, excuses, findings);
  checkContent(record, findings);
}

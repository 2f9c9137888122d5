import { BaristaError } from '../base/errors.js';
import type { Scan, ScanOptions, Session } from '../client/library.js';

/** Starts a scan. A new session has no dependencies, so the result is never `missing`. */
export async function beginScan<V>(session: Session<V>, options: ScanOptions): Promise<Scan<V>> {
  const scan = await session.scan(options);
  if (scan.kind === 'scan') return scan;
  throw new BaristaError('ERR_DEP', 'the replica is missing writes that an earlier read returned');
}

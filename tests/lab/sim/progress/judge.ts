import { crc32 } from 'node:zlib';
import type { Plan } from '../../../../src/lab/sim/plan.js';
import { checkPlan, type Verdict } from '../../../../src/lab/sim/verdict.js';

export function judge(plan: Plan): Verdict {
  return checkPlan(plan, { checksum: (bytes) => crc32(bytes) });
}

import { Option } from 'commander';
import type { ClockKind } from '../kv/core/time/clock.js';
import { oneOf } from './option-values.js';

/* The options that decide the order of writes, for servers and for scripts. */

export function tieBreakOption(): Option {
  return new Option('--tie-break <side>', 'which replica ID wins when timestamps are equal: higher or lower')
    .argParser(oneOf(['higher', 'lower']))
    .default('higher');
}

export function clockOption(byDefault: ClockKind): Option {
  return new Option('--clock <clock>', 'the clock that orders writes: "hybrid" (wall clock) or "logical" (counter)')
    .argParser(oneOf(['logical', 'hybrid']))
    .default(byDefault);
}

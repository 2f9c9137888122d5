import { CLOCK_ERROR_MS } from '../../../base/limits.js';
import { formatUtc as utc } from '../../../base/utc.js';
import { type Clocks, differingFrom } from './time-of-day.js';

/** The most peers whose clocks one status names. */
const NAMED_MAX = 8;

/**
 * Names the machines whose clocks are wrong, by topic. The advice is only ever to set a clock to the true time: the
 * local time on a display proves nothing, since the time zone may be wrong too.
 */
export function* clockNotices(id: string, clocks: Clocks): Generator<[string, string]> {
  const { own } = clocks;
  const agreed = clocks.agreed ?? confirmed(clocks);
  const advice = 'Set it to the true UTC time, for example with NTP';
  if (own === null) {
    const known = agreed ?? clocks.peers.find(({ time }) => time !== null)?.time ?? null;
    const meanwhile = known === null ? 'estimates the time' : `takes the time from its peers, ${utc(known)}`;
    yield ['clock', `the clock of replica ${id} (this machine) is not set, so it ${meanwhile}. ${advice}`];
  } else if (agreed !== null && Math.abs(own - agreed) > CLOCK_ERROR_MS) {
    yield ['clock', `the clock of replica ${id} (this machine) ${errorOf(own, agreed)}. ${advice}`];
  }
  const time = agreed ?? own;
  const differing = time === null ? [] : differingFrom(time, clocks).slice(0, NAMED_MAX);
  for (const { peer, time: theirs } of differing) {
    const topic = `clock of ${peer}`;
    if (theirs === null) yield [topic, `the clock of replica ${peer} is not set. ${advice}`];
    else if (agreed !== null) yield [topic, `the clock of replica ${peer} ${errorOf(theirs, agreed)}. ${advice}`];
    else if (own !== null) {
      const both = `${id} (this machine) shows ${utc(own)}, and ${peer} shows ${utc(theirs)}`;
      const what = `the clocks of replicas ${id} and ${peer} differ by ${spanOf(Math.abs(own - theirs))}: ${both}`;
      yield [topic, `${what}. No third clock says which is wrong. Set both to the true UTC time, for example with NTP`];
    }
  }
}

/** This machine's clock, if a peer's confirms it. That names a restricted peer, whose clock does not vote. */
function confirmed(clocks: Clocks): number | null {
  const { own, peers } = clocks;
  return own !== null && differingFrom(own, clocks).length < peers.length ? own : null;
}

function errorOf(time: number, agreed: number): string {
  const error = `${spanOf(Math.abs(time - agreed))} ${time > agreed ? 'fast' : 'slow'}`;
  return `is ${error}: it shows ${utc(time)}, and the others agree on ${utc(agreed)}`;
}

/** Formats a duration, rounded. */
export function spanOf(ms: number): string {
  if (ms < 100_000) return `${Math.round(ms / 1_000)} s`;
  const minutes = Math.round(ms / 60_000);
  if (minutes < 120) return `${minutes} min`;
  return minutes < 2 * 24 * 60 ? `${Math.round(minutes / 60)} hours` : `${Math.round(minutes / 60 / 24)} days`;
}

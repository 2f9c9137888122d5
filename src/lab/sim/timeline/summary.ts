import { formatCount } from '../../../base/printable.js';
import { duration } from '../../units.js';
import type { Lane, Partition, Requests, RunTimeline } from './timeline.js';

/** The most replicas of one side that are named. */
const NAMED_MAX = 5;

/** Returns what a timeline shows in four lines, as `barista sim --help` documents them. */
export function summarize(timeline: RunTimeline): readonly string[] {
  return [partitionsOf(timeline), servedIn(timeline), largestLagOf(timeline), timeToAgreeIn(timeline)];
}

/** Formats a virtual time as `M:SS`, or `H:MM:SS`. */
export function clockTime(ms: number): string {
  const seconds = Math.floor(ms / 1_000);
  const [hours, minutes] = [Math.floor(seconds / 3_600), Math.floor(seconds / 60) % 60];
  const two = (number: number): string => String(number).padStart(2, '0');
  return `${hours === 0 ? minutes : `${hours}:${two(minutes)}`}:${two(seconds % 60)}`;
}

export function nameSide(ids: readonly string[], what = 'replicas'): string {
  return ids.length > NAMED_MAX ? `${ids.length} ${what}` : ids.join(' ');
}

export function nameSides({ sides, hasChanged }: Partition): string {
  const named = sides.length > NAMED_MAX ? `${sides.length} sides` : sides.map((side) => nameSide(side)).join(' | ');
  return hasChanged ? `changing sides, mostly ${named}` : named;
}

/** Returns the first moment at which the replica lacked most writes, and their number. */
export function peakOf({ lag }: Lane): readonly [at: number, writes: number] {
  return lag.reduce((peak, next) => (next[1] > peak[1] ? next : peak), [0, 0]);
}

function partitionsOf({ partitions, clientCuts }: RunTimeline): string {
  const lengthOf = ({ from, to }: Partition): number => to - from;
  const [longest] = partitions.toSorted((a, b) => lengthOf(b) - lengthOf(a));
  if (longest === undefined) return clientCuts.length === 0 ? 'partitions none' : 'partitions none between replicas';
  return `partitions ${formatCount(partitions.length)}, the longest ${duration(lengthOf(longest))} from ${clockTime(longest.from)}: ${nameSides(longest)}`;
}

function servedIn({ ofCutClients, during, outside }: RunTimeline): string {
  const totalOf = ({ served, refused, failed }: Requests): number => served + refused + failed;
  // Rounded down, so that 100 % means all.
  const share = (it: Requests): string =>
    `${Math.floor((1_000 * it.served) / totalOf(it)) / 10} % of ${formatCount(totalOf(it))} requests`;
  const unserved = ({ refused, failed }: Requests): string =>
    `${formatCount(refused)} refused, ${formatCount(failed)} failed`;
  const kinds = [
    [during, ' while replicas were partitioned'],
    [ofCutClients, " while the client's own links were cut"],
    [outside, totalOf(during) + totalOf(ofCutClients) === 0 ? '' : ' otherwise'],
  ] as const;
  const parts = kinds.flatMap(([it, when]) => (totalOf(it) === 0 ? [] : `${share(it)}${when} (${unserved(it)})`));
  return `served ${parts.join(', ') || 'no requests'}`;
}

function largestLagOf({ lanes }: RunTimeline): string {
  const [lane] = lanes.toSorted((a, b) => peakOf(b)[1] - peakOf(a)[1]);
  const [at, writes] = lane === undefined ? [0, 0] : peakOf(lane);
  if (writes === 0) return 'largest lag 0 writes';
  return `largest lag ${formatCount(writes)} ${writes === 1 ? 'write' : 'writes'}, which ${lane?.replica} lacked at ${clockTime(at)}`;
}

function timeToAgreeIn({ agreedAt, durationMs, partitions }: RunTimeline): string {
  if (agreedAt === null) return 'agreed never';
  const waits = partitions.flatMap(({ to, caughtUpAt }) => (caughtUpAt === null ? [] : caughtUpAt - to));
  const longestMs = waits.reduce((a, b) => Math.max(a, b), 0);
  const healed = waits.length === 0 ? '' : `; catching up after a partition took up to ${duration(longestMs)}`;
  return `agreed ${duration(agreedAt - durationMs)} after faults and requests ended at ${clockTime(durationMs)}${healed}`;
}

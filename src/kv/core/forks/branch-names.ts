import { isSameReplica, type Origin } from '../../../base/ids.js';
import { Gaps } from '../log/gaps.js';
import { branchOf } from '../log/timelines.js';
import type { WriteName } from '../messages/history.js';
import type { Fork, OriginStarts, PullBatch, PullRequest } from '../messages/messages.js';
import type { KeyRules } from '../model/key-rules.js';
import { hasStart, indexAt, type Start } from '../model/starts.js';
import type { VersionVector } from '../model/version-vector.js';
import { renamedStamp, renaming, rewriteBase } from './rewrite.js';

/* A peer renames its branch when it learns of a fork. A bundle cannot, so its importer translates both ways. */

/** A branch that a bundle still has under `origin`. */
export interface Rename {
  readonly origin: Origin;
  readonly fork: Fork;
}

/** The renames that the sender of a batch would make, in order, if it learned of the forks. */
export function renamesOf(
  { starts = [], seen }: Pick<PullBatch<unknown>, 'starts' | 'seen'>,
  forks: readonly Fork[],
): readonly Rename[] {
  const renames: Rename[] = [];
  let timelines = starts;
  for (const known of forks) {
    if (seen.get(branchOf(known)) > 0) continue;
    const holder = timelines.find((it) => isSameReplica(it.origin, known.origin) && hasStart(it.starts, known));
    if (holder === undefined) continue;
    const { after } = holder.starts[indexAt(holder.starts, known.first)] as Start;
    const rename = { origin: holder.origin, fork: { ...known, after } };
    renames.push(rename);
    timelines = renamedStarts(timelines, rename);
  }
  return renames;
}

/** Translates a bundle's vector to the importer's names. */
export function renamedVector(vector: VersionVector, { origin, fork }: Rename): VersionVector {
  const renamed = vector.clone();
  if (renamed.lower(origin, fork.after)) renamed.raise(branchOf(fork), vector.get(origin));
  return renamed;
}

/** Translates a bundle's batch to the importer's names. Throws a RangeError if a trail is malformed. */
export function renamedBatch<Op, Value>(
  batch: PullBatch<Op>,
  rename: Rename,
  rules: KeyRules<Op, Value>,
): PullBatch<Op> {
  const { origin, fork } = rename;
  const rewrite = renaming<Op>(origin, fork);
  const named = (name: WriteName): WriteName => ({ ...name, stamp: renamedStamp(name.stamp, origin, fork) });
  const gaps = new Gaps(batch.gaps);
  gaps.rename(origin, fork.after, branchOf(fork));
  const store = batch.store && {
    ...batch.store,
    vector: renamedVector(batch.store.vector, rename),
    forgotten: batch.store.forgotten && renamedVector(batch.store.forgotten, rename),
    merged: batch.store.merged && renamedVector(batch.store.merged, rename),
    entries: batch.store.entries.map((base) => rewriteBase(base, rewrite, rules)),
    lost: batch.store.lost?.map((it) => ({ ...it, lost: named(it.lost), winner: it.winner && named(it.winner) })),
  };
  return {
    ...batch,
    store,
    // The origin breaks ties between equal accept times.
    writes: batch.writes.map(rewrite).sort(rules.order),
    seen: renamedVector(batch.seen, rename),
    starts: renamedStarts(batch.starts ?? [], rename),
    forks: [...(batch.forks ?? []), fork],
    ...(!gaps.isEmpty && { gaps: gaps.all }),
    // The exporter attested what it holds without knowing of the other branch.
    report: null,
  };
}

/** Translates the importer's request to the bundle's names. */
export function formerRequest(request: PullRequest, { origin, fork }: Rename): PullRequest {
  const branch = branchOf(fork);
  const former = (vector: VersionVector): VersionVector => {
    const result = vector.clone();
    result.forget(branch);
    // Later stamps of the origin are of the other branch. The bundle has none in `(after, first)`.
    result.lower(origin, fork.first - 1);
    if (vector.get(branch) > 0) result.raise(origin, vector.get(branch));
    return result;
  };
  const { seen, resume } = request;
  return {
    ...request,
    seen: former(seen),
    resume: resume && { received: former(resume.received), target: former(resume.target) },
  };
}

function renamedStarts(timelines: readonly OriginStarts[], { origin, fork }: Rename): readonly OriginStarts[] {
  return timelines.flatMap((timeline) => {
    if (timeline.origin !== origin) return [timeline];
    const at = indexAt(timeline.starts, fork.first);
    const branch = { origin: branchOf(fork), starts: timeline.starts.slice(at), isWhole: true };
    return at === 0 ? [branch] : [{ ...timeline, starts: timeline.starts.slice(0, at) }, branch];
  });
}

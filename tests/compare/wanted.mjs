import { canonical } from './canonical.mjs';

/**
 * The differences from the last release that users want. Each release empties the list. An entry has:
 *
 * - `changelog`: words of its line in the newest section of CHANGELOG.md.
 * - `matches(difference)`: true only for the differences that this line explains. differences.mjs describes the argument.
 * - `diverges`: true if the releases then hold different data, so that the rest of the story is not compared.
 */
export const WANTED = [
  {
    changelog: 'A `merge` writes every field that it names',
    matches: (it) =>
      (writesOf(it).some(isWholeMerge) && writesOf(it).some(({ isDevice }) => isDevice)) ||
      writesOf(it).some((write) => isPatch(write) && 'by' in write.value),
    diverges: true,
  },
  {
    changelog: 'The write that was made later wins',
    matches: (it) =>
      hasPair(
        it,
        (first) => first.isDevice && ['put', 'checkAndPut', 'delete'].includes(first.verb),
        () => true,
      ) || hasPair(it, isPatch, isRemoval),
    diverges: true,
  },
  {
    // In 0.8.0, a slow shop that restarts after a cut transfer stamps its next write before the office's earlier ones.
    changelog: 'The write that was made later wins',
    matches: (it) =>
      ['open shop slow clock', 'link shop cut', 'restart shop'].every((line) =>
        it.moments.now.some(({ step }) => step.join(' ') === line),
      ) && writesOf(it).some(({ node }) => node === 'shop'),
    diverges: true,
  },
  {
    // In 0.8.0, a patch at a slow shop lost to the office's earlier put, which was still on its way.
    changelog: 'The write that was made later wins',
    matches: (it) =>
      it.aspect === 'values' &&
      ['fill office', 'open shop slow clock', 'link shop cut'].every((line) =>
        it.moments.now.some(({ step }) => step.join(' ') === line),
      ) &&
      writesOf(it).some((write) => isPatch(write) && write.node === 'tablet'),
    diverges: true,
  },
  {
    // An offline put-if-absent that was made first has applied, and is then overwritten, as at a replica.
    changelog: 'The write that was made later wins',
    matches: ({ aspect, before, now }) =>
      aspect === 'conflicts' &&
      canonical(now) ===
        canonical(before.map((it) => (it.kind === 'putIfAbsent' ? { ...it, rule: 'overwritten' } : it))),
    diverges: true,
  },
  {
    // A member that a device's patch only repeated is now written, and is listed if a put overwrites it unseen.
    changelog: 'A `merge` writes every field that it names',
    matches: (it) =>
      it.aspect === 'conflicts' &&
      it.now.length > it.before.length &&
      hasPair(it, isPatch, ({ verb }) => verb === 'put'),
    diverges: true,
  },
  {
    changelog: '`restore` of a patch whose record is deleted',
    matches: ({ aspect, step, now, moments }) =>
      aspect === 'result' &&
      step[0] === 'retry' &&
      now === 'ERR_GONE' &&
      moments.now.some(({ step: [verb] }) => verb === 'merge' || verb === 'batch'),
    diverges: true,
  },
  {
    changelog: 'no longer revives a removed record as a fragment',
    matches: (it) => hasPair(it, (first) => isRemoval(first) || first.options?.ttlMs !== undefined, isPatch),
    diverges: true,
  },
  {
    changelog: "A session's `merge` that does is listed",
    matches: (it) =>
      it.aspect === 'conflicts' &&
      it.now.length > it.before.length &&
      it.now.some(({ kind, rule }) => kind === 'merge' && rule === 'late') &&
      writesOf(it).some(isRemoval),
    diverges: true,
  },
  {
    changelog: 'If the clocks of two replicas differ, the doubtful one errs towards late expiry',
    matches: ({ aspect, before, now, moments }) =>
      aspect === 'values' &&
      Object.keys(now).length > Object.keys(before).length &&
      moments.now.some(({ step }) => step.includes('slow clock')) &&
      moments.now.some(({ step }) => step.at(-1)?.ttlMs !== undefined),
    diverges: true,
  },
];

/** The writes on records up to a difference. None can explain a difference in traffic or in a call's result. */
function writesOf({ aspect, moments }) {
  if (!['values', 'absent', 'conflicts', 'problems'].includes(aspect)) return [];
  return moments.now
    .map(({ step: [verb, node, key, value, options] }) => ({
      verb,
      node,
      key,
      value,
      options,
      isDevice: ['ana', 'ben', 'tablet'].includes(node),
    }))
    .filter(({ key }) => key === '1' || key === '2');
}

function isWholeMerge({ verb, value }) {
  return (verb === 'merge' || verb === 'batch') && ['gate', 'by', 'dose'].every((name) => name in value);
}

function isRemoval({ verb, value }) {
  return verb === 'delete' || value?.dose === null;
}

function isPatch({ verb, isDevice }) {
  return isDevice && (verb === 'merge' || verb === 'batch');
}

/** True if two nodes have written one record, in this order. */
function hasPair(difference, isFirst, isSecond) {
  const writes = writesOf(difference);
  const follows = (first) => (it) => it.key === first.key && it.node !== first.node && isSecond(it);
  return writes.some((first, at) => isFirst(first) && writes.slice(at + 1).some(follows(first)));
}

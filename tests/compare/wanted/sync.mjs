/** The wanted differences in first syncs, sessions and notices. wanted.mjs describes an entry. */

import { isDeepStrictEqual } from 'node:util';
import { fieldsOf, without } from '../canonical.mjs';

const FIRST_SYNC_WAIT_MS = 5 * 60_000;
const HORIZON_MS = 30 * 86_400_000;
const WRITES_AT_SHOP = /^(?:put|putIfAbsent|merge|delete|increment|highest|\w+Set|append|batch|checkAndPut|fill)$/;

const stepsOf = ({ moments }) => moments.now.map(({ step }) => step);
const isWait = ([verb, , ms]) => verb === 'wait' && ms >= FIRST_SYNC_WAIT_MS;
const noticesAt = (moments, node) => moments.at(-1).nodes[node]?.notices ?? [];
/** The replica that serves a node. */
const serverOf = (node) => ({ tablet: 'shop', ana: 'office', ben: 'office' })[node] ?? node;

/** True if only one of the releases, `before` or `now`, has this notice. */
function hasOnly(difference, release, code) {
  return difference.aspect === 'notices' && difference[release].includes(code);
}

/** True if a transfer between the shop and the office was cut, and the shop has been offline since. */
function isCut(difference) {
  const at = stepsOf(difference).findIndex(([verb, , how]) => verb === 'link' && how === 'cut');
  return at >= 0 && difference.moments.now.slice(at).every(({ offline }) => offline.includes('shop'));
}

/** True if the earlier release has refused a call of this node, or kept its writes pending, that the later one has served. */
function isServedNow({ aspect, before, now }) {
  return aspect === 'pending' ? now < before : before === 'ERR_BEHIND' && now !== 'ERR_BEHIND';
}

/** True if the earlier release makes the node's server wait for a first sync, and the later one serves. */
function endsWait(difference) {
  const { aspect, node, moments } = difference;
  if (!isCut(difference) || !noticesAt(moments.before, serverOf(node)).includes('catching-up')) return false;
  // The writes of a device that no longer waits change the values at its server.
  const waiting = moments.before.at(-1).nodes;
  const hasPending = Object.keys(waiting).some(
    (name) => serverOf(name) === serverOf(node) && waiting[name].pending > 0,
  );
  const isLoaded = aspect === 'values' && node === 'tablet';
  return (
    isServedNow(difference) ||
    hasOnly(difference, 'before', 'catching-up') ||
    (aspect === 'values' && hasPending) ||
    isLoaded
  );
}

/** True if the replica had data before the link: the office always has. */
function hadData(difference) {
  const steps = stepsOf(difference);
  const before = steps.slice(
    0,
    steps.findIndex(([verb]) => verb === 'link'),
  );
  const hasWritten = before.some(([verb, node]) => WRITES_AT_SHOP.test(verb) && serverOf(node) === 'shop');
  return serverOf(difference.node) !== 'shop' || hasWritten;
}

function hasWaitedSinceCut(difference) {
  const steps = stepsOf(difference);
  const waits = steps.slice(steps.findIndex(([verb]) => verb === 'link')).filter(([verb]) => verb === 'wait');
  return waits.some(isWait) || waits.reduce((sum, [, , ms]) => sum + ms, 0) >= FIRST_SYNC_WAIT_MS;
}

const isCatchingUp = ({ moments, node }) => noticesAt(moments.now, serverOf(node)).includes('catching-up');

/** True if the later release makes a new shop wait, or says that it is catching up, while the earlier one serves. */
function beginsWait(difference) {
  const { aspect, node, before, now } = difference;
  if (serverOf(node) !== 'shop' || !isCut(difference) || !isCatchingUp(difference)) return false;
  const isRefused = aspect === 'pending' ? now > before : now === 'ERR_BEHIND';
  return isRefused || hasOnly(difference, 'now', 'catching-up');
}

/** True if the shop was linked before it had data and five minutes of uptime. */
function isNewShop(difference) {
  const steps = stepsOf(difference);
  const opened = steps.findIndex(([verb, node]) => verb === 'open' && node === 'shop');
  const alone = steps.slice(
    opened,
    steps.findIndex(([verb]) => verb === 'link'),
  );
  const uptimeMs = alone.reduce((sum, [verb, , ms]) => sum + (verb === 'wait' ? ms : 0), 0);
  return uptimeMs < FIRST_SYNC_WAIT_MS || !hadData(difference);
}

/** True if the later release only adds conflicts, and only on records that this replica or its devices have written. */
function addsConflictsWith(difference, replica) {
  const { before, now } = difference;
  const writes = stepsOf(difference).filter(([verb, node]) => WRITES_AT_SHOP.test(verb) && serverOf(node) === replica);
  const isWritten = ({ key }) => writes.some(([, , name]) => key === `record/${name}`);
  return without(before, now).length === 0 && without(now, before).every(isWritten);
}

/** True if the pages of a cut snapshot have waited for the horizon, so that its notice ends and the sender's writes show. */
function showsPagesAtHorizon(difference) {
  const { aspect, node, step, before, now, moments } = difference;
  if (step[0] !== 'wait' || !isCut(difference)) return false;
  if (!noticesAt(moments.now.slice(0, -1), serverOf(node)).includes('snapshot')) return false;
  if (step[2] <= HORIZON_MS || typeof before !== 'object' || typeof now !== 'object') return false;
  const sender = serverOf(node) === 'shop' ? 'office' : 'shop';
  if (aspect === 'conflicts') return addsConflictsWith(difference, sender);
  if (aspect !== 'values') return hasOnly(difference, 'before', 'snapshot');

  // The sender does not show a patch that found no record there.
  const patches = stepsOf(difference)
    .filter(([verb, writer]) => verb === 'merge' && serverOf(writer) === sender)
    .map(([, , name, patch]) => ({ [`record/${name}`]: patch }));
  const sources = [before, moments.now.at(-1).nodes[sender].values, ...patches].map((values) => fieldsOf(values));
  const isKeptOrSent = (field) =>
    sources.some((source) => field in source && isDeepStrictEqual(source[field], fieldsOf(now)[field]));
  return Object.keys(before).every((key) => key in now) && Object.keys(fieldsOf(before)).every(isKeptOrSent);
}

/** True if each loser of the earlier release is still listed, or is a delete that is in effect. */
function keepsLosers({ node, before, now, moments }) {
  if (!Array.isArray(before) || !Array.isArray(now)) return false;
  const { values } = moments.now.at(-1).nodes[node];
  // The kinds may differ, since 0.6.0 could list a patch as a put after a gap.
  const isListed = ({ key, value }) => now.some((it) => it.key === key && isDeepStrictEqual(it.value, value));
  return before.every((was) => isListed(was) || (was.kind === 'delete' && !(was.key in values)));
}

/** True if conflicts differ when the shop returns to an office that has a gap only in the earlier release. */
function differsAfterGap({ aspect, step: [verb, node], moments }) {
  const hadGap = (release) => noticesAt(moments[release].slice(0, -1), 'office').includes('gaps');
  return aspect === 'conflicts' && verb === 'online' && node === 'shop' && hadGap('before') && !hadGap('now');
}

export const SYNC = [
  {
    after: '0.7.0',
    changelog: 'A replica that has been serving its own data no longer counts as new when it meets a peer.',
    matches: (difference) => endsWait(difference) && hadData(difference) && !isCatchingUp(difference),
    diverges: true,
  },
  {
    after: '0.7.0',
    changelog: 'A new replica whose first sync has stopped serves what it has after five minutes',
    matches: (difference) => endsWait(difference) && hasWaitedSinceCut(difference) && isCatchingUp(difference),
    diverges: true,
  },
  {
    after: '0.7.0',
    changelog: 'A replica that wrote only in its first five minutes counts as new',
    matches: (difference) => beginsWait(difference) && isNewShop(difference) && hadData(difference),
    diverges: true,
  },
  {
    after: '0.7.0',
    changelog: 'A first sync no longer ends with a pull from a restricted neighbour, with the horizon',
    // The notice of the first sync covers the writes that are shown without a claim.
    matches: (difference) =>
      (beginsWait(difference) || (hasOnly(difference, 'before', 'unclaimed') && isCatchingUp(difference))) &&
      difference.moments.before.some((moment) => noticesAt([moment], 'shop').includes('catching-up')),
    diverges: true,
  },
  {
    after: '0.7.0',
    changelog: 'The notice `unsent` stays while an upload is behind, and also covers writes that were compacted',
    matches: (difference) =>
      hasOnly(difference, 'now', 'unsent') &&
      difference.moments.now.at(-1).offline.length > 0 &&
      stepsOf(difference).some(([verb, , ms]) => verb === 'wait' && ms > HORIZON_MS),
  },
  {
    after: '0.7.0',
    changelog: 'A peer that has left, or is sending one large write, is no longer `stalled`',
    matches: (difference) => hasOnly(difference, 'before', 'stalled') && isCut(difference),
  },
  {
    after: '0.7.0',
    changelog: 'A session that no reachable replica can serve gets `ERR_DEP` at its timeout.',
    matches: ({ step, before, now }) => step[0] === 'roam' && before === 'ERR_TIMEOUT' && now === 'ERR_DEP',
  },
  {
    after: '0.6.0',
    changelog: 'A replica is read during its first sync',
    matches: (difference) => beginsWait(difference) && isNewShop(difference),
    diverges: true,
  },
  {
    after: '0.6.0',
    changelog: 'A long sync showed nothing until all of it had arrived.',
    // What 0.6.0 still hid at the horizon became a gap.
    matches: (difference) =>
      isCut(difference) && ['unclaimed', 'gaps'].some((code) => hasOnly(difference, 'before', code)),
  },
  {
    after: '0.6.0',
    changelog: 'A snapshot began again after a restart',
    matches: (difference) =>
      isCut(difference) && difference.step[0] === 'restart' && hasOnly(difference, 'now', 'snapshot'),
    diverges: true,
  },
  {
    after: '0.6.0',
    changelog: 'They are kept, and [appear](docs/reference/limits.md#unfinished-syncs).',
    matches: showsPagesAtHorizon,
    diverges: true,
  },
  {
    // The values are the same, but 0.6.0 found its conflicts in a snapshot, and later releases find them in the writes.
    after: '0.6.0',
    changelog: 'Replicas whose syncs had stayed cut beyond the horizon kept their gaps',
    matches: (difference) => differsAfterGap(difference) && keepsLosers(difference),
    diverges: true,
  },
];

import { canonical, fieldsOf, without } from '../canonical.mjs';
import { FIRST_RECORD } from '../stories.mjs';

const LISTS = ['conflicts', 'problems'];
const DEVICES = ['ana', 'ben', 'tablet'];

/** The wanted differences in patches, forms and their conflicts. wanted.mjs describes an entry. */
export const FORMS = [
  {
    after: '0.7.0',
    changelog: 'A patch writes every field that it names',
    matches: (difference) =>
      isOnlyIn(
        difference,
        repeatedFields(difference, ({ isWhole }) => !isWhole),
      ),
    diverges: true,
  },
  {
    after: '0.7.0',
    changelog: 'unless it has `create: false` or the record has gained a field since',
    matches: (difference) => {
      const hasGrown = (key) => patchesOf(difference).some((it) => it.key === key && it.adds);
      const isMeant = ({ key, isDevice, isWhole, creates }) => !isWhole || (!isDevice && (!creates || hasGrown(key)));
      return isOnlyIn(difference, repeatedFields(difference, isMeant));
    },
    diverges: true,
  },
  {
    after: '0.7.0',
    changelog: 'A device types into a record that is refused',
    matches: ({ before, now }) => {
      if (!Array.isArray(before) || !Array.isArray(now) || without(now, before).length > 0) return false;
      return without(before, now).every(isInapplicablePatch);
    },
    diverges: true,
  },
  {
    after: '0.7.0',
    changelog: 'It is listed as `late`',
    matches: (difference) => {
      const { aspect, before, now } = difference;
      if (aspect !== 'conflicts' || !Array.isArray(before) || !Array.isArray(now)) return false;
      const patches = patchesOf(difference).filter(({ isDevice }) => isDevice);
      const isRevival = ({ rule, kind, key }) =>
        rule === 'late' && kind === 'merge' && patches.some((it) => it.key === key);
      return without(before, now).length === 0 && without(now, before).every(isRevival);
    },
    diverges: true,
  },
  {
    after: '0.7.0',
    changelog: 'The retry of a partial patch no longer recreates its record',
    matches: ({ aspect, step, before, now }) =>
      aspect === 'values' && step[0] === 'retry' && changedKeys(before, now).every((key) => now[key] === undefined),
    diverges: true,
  },
  {
    after: '0.7.0',
    changelog: 'It returns whole, or stays removed with a problem.',
    matches: (difference) => {
      const { aspect, node, before, now, moments } = difference;
      if (aspect !== 'values' || typeof before !== 'object' || typeof now !== 'object') return false;
      const listed = (release) => moments[release].at(-1).nodes[node].conflicts ?? [];
      const isRefused = (key) =>
        without(listed('now'), listed('before')).some((it) => it.key === key && isInapplicablePatch(it));
      const isWholeOrRefused = (key) => (key in now ? isPartOf(before[key], now[key]) : isRefused(key));
      return changedKeys(before, now).every((key) => deletesOf(difference, key).length > 0 && isWholeOrRefused(key));
    },
    diverges: true,
  },
  {
    // A repeated field is a write now, so it can win, lose, or show that a neighbouring patch has lost nothing.
    after: '0.7.0',
    changelog: 'Lists of conflicts can be longer.',
    matches: (difference) => {
      const { aspect, before, now } = difference;
      if (aspect !== 'conflicts' || !Array.isArray(before) || !Array.isArray(now)) return false;
      const patches = patchesOf(difference);
      const hasRepeated = ({ key }) => patches.some((it) => it.key === key && it.repeated.length > 0);
      const isListed = ({ key, kind, value }) =>
        now.some((it) => it.key === key && it.kind === kind && isPartOf(value, it.value));
      const isWithdrawn = ({ key, value }) =>
        patches.some(
          ({ at, node, patch }) =>
            isPartOf(value, patch) && deletesOf(difference, key).some((it) => it.node === node && it.at > at),
        );
      const [was, is] = [without(before, now), without(now, before)];
      return (
        [...was, ...is].every(hasRepeated) &&
        was.every((it) => it.fields?.length === 0 || isListed(it) || isWithdrawn(it))
      );
    },
    diverges: true,
  },
  {
    after: '0.7.0',
    changelog: "After a partition, the `fields` of a device's put include all that differ",
    matches: (difference) => {
      const steps = difference.moments.now.map(({ step }) => step);
      const isDevicePut = ({ key, kind, value }) =>
        kind === 'put' &&
        steps.some(
          ([verb, node, name, form]) =>
            verb === 'put' && DEVICES.includes(node) && key === `record/${name}` && isPartOf(value, form),
        );
      return steps.some(([verb]) => verb === 'link') && hasAllDifferingFields(difference, isDevicePut);
    },
    diverges: true,
  },
  {
    after: '0.6.0',
    changelog: '`fields` could name others too',
    matches: ({ aspect, before, now }) => {
      if (!LISTS.includes(aspect) || !Array.isArray(before) || !Array.isArray(now)) return false;
      const isNarrowed = ({ fields, ...write }) =>
        before.some(
          ({ fields: all, ...it }) =>
            canonical(it) === canonical(write) && without(fields ?? [], all ?? []).length === 0,
        );
      return before.length === now.length && now.every(isNarrowed);
    },
    diverges: true,
  },
  {
    // One story may also have a confirmation that is listed now, or a keystroke without a record that no longer is.
    after: '0.6.0',
    changelog: '`fields` has the edits that are not in effect',
    matches: (difference) => {
      const { aspect, node, before, now, moments } = difference;
      if (aspect !== 'conflicts' || !Array.isArray(before) || !Array.isArray(now)) return false;
      const repeated = repeatedFields(difference, ({ isWhole }) => !isWhole);
      const was = without(before, now).filter((it) => !isInapplicablePatch(it));
      const isConfirmation = ({ key, fields = [] }) =>
        fields.length > 0 && fields.every((it) => repeated.includes(key + it));
      const hasWrite = ({ key, kind, value }) =>
        was.some(
          (it) =>
            it.key === key &&
            it.kind === kind &&
            without(...[value, it.value].map((all) => Object.entries(fieldsOf(all)))).length === 0,
        );
      const { values } = moments.now.at(-1).nodes[node];
      const isLost = ({ key, value, fields = [] }) =>
        fields.every((it) => fieldsOf(values[key])[it] !== fieldsOf(value)[it]);
      const is = without(now, before).filter((it) => hasWrite(it) || !isConfirmation(it));
      return is.length > 0 && is.length === was.length && is.every((it) => hasWrite(it) && isLost(it));
    },
    diverges: true,
  },
  {
    // Once the record exists, the patch has the fields in which the two differ. In 0.6.0 it had none.
    after: '0.7.0',
    changelog: 'A patch finds no record, and a device then creates it',
    matches: (difference) => hasAllDifferingFields(difference, isInapplicablePatch),
    diverges: true,
  },
  {
    after: '0.6.0',
    changelog: 'The patches of one record that lose to one write',
    matches: ({ aspect, before, now }) => {
      if (aspect !== 'problems' || now.length >= before.length) return false;
      const factsOf = (problems) =>
        problems.flatMap(({ kind, fields = [], writes }) => [
          ...fields.map((field) => writes[0].key + field),
          ...writes.flatMap(({ key, value }) => Object.entries(fieldsOf(value, key)).map((it) => [kind, ...it])),
        ]);
      const arePatches = without(before, now).every(({ writes }) => writes.every(({ kind }) => kind === 'merge'));
      return arePatches && isSameList(factsOf(before), factsOf(now));
    },
    diverges: true,
  },
  {
    after: '0.6.0',
    changelog: 'A device saves a form unchanged',
    matches: (difference) =>
      patchesOf(difference).some(({ isWhole, repeated }) => isWhole && repeated.length > 0) &&
      isOnlyIn(
        difference,
        repeatedFields(difference, () => true),
      ),
    diverges: true,
  },
  {
    after: '0.6.0',
    changelog: 'A lost edit is retried or restored',
    matches: ({ aspect, step: [verb, node], before, now, moments }) => {
      if (aspect !== 'values' || verb !== 'retry') return false;
      const { conflicts, problems = conflicts } = moments.now.at(-2).nodes[node];
      const keys = problems.flatMap(({ fields, key, writes }) => (fields === undefined ? [] : (key ?? writes[0].key)));
      return changedKeys(before, now).every((it) => keys.includes(it));
    },
    diverges: true,
  },
];

/** The patches of a story so far. `repeated` are the fields that had the same value at their node, and `isWhole` is true if it had no others. */
function patchesOf({ moments: { now } }) {
  return now.flatMap(({ step: [verb, node, name, patch, options], nodes }, at) => {
    if ((verb !== 'merge' && verb !== 'batch') || nodes[node] === undefined) return [];
    const key = `record/${name}`;
    const shown = fieldsOf((now[at - 1]?.nodes[node]?.values ?? { 'record/1': FIRST_RECORD })[key]);
    const fields = fieldsOf(patch);
    const repeated = Object.keys(fields).filter((it) => fields[it] === (shown[it] ?? null));
    const isWhole = Object.keys(shown).every((it) => Object.keys(fields).some((named) => overlap(it, named)));
    const adds = Object.keys(fields).some((it) => !(it in shown));
    const [isDevice, creates] = [DEVICES.includes(node), options?.create !== false];
    return { at, node, key, patch, repeated, isWhole, adds, isDevice, creates };
  });
}

function deletesOf({ moments: { now } }, key) {
  return now.flatMap(({ step: [verb, node, name] }, at) =>
    verb === 'delete' && key === `record/${name}` ? { at, node } : [],
  );
}

/** True if a record or patch has every field of `part`, with the same value. */
function isPartOf(part, whole) {
  return without(Object.entries(fieldsOf(part)), Object.entries(fieldsOf(whole))).length === 0;
}

function repeatedFields(difference, isCounted) {
  return patchesOf(difference)
    .filter(isCounted)
    .flatMap(({ key, repeated }) => repeated.map((pointer) => key + pointer));
}

/** True if the values, conflicts or problems differ, and only in these fields. A field is a key with a JSON Pointer. */
function isOnlyIn(difference, fields) {
  const changed = changedFields(difference);
  return changed.length > 0 && changed.every((it) => fields.some((field) => overlap(it, field)));
}

/** Of a conflict or problem, the lost fields count. If those are the same, the fields that its patch names count. */
function changedFields({ aspect, before, now }) {
  if (typeof before !== 'object' || typeof now !== 'object') return [];
  const changedBy = (factsOf) => {
    const [was, is] = [factsOf(before), factsOf(now)];
    return [...without(was, is), ...without(is, was)].map(([field]) => field);
  };
  if (aspect === 'values')
    return changedBy((all) => Object.entries(all).flatMap(([key, it]) => Object.entries(fieldsOf(it, key))));
  if (!LISTS.includes(aspect)) return [];

  const writesOf = (list) =>
    list.flatMap(({ writes, ...entry }) => (writes ?? [entry]).map((it) => ({ ...entry, ...it })));
  const named = ({ key, kind, value }) => Object.entries(fieldsOf(kind === 'merge' ? value : null, key));
  const lost = (it) => (it.fields === undefined ? named(it) : it.fields.map((field) => [it.key + field, it.kind]));
  const changed = changedBy((list) => writesOf(list).flatMap(lost));
  return changed.length > 0 ? changed : changedBy((list) => writesOf(list).flatMap(named));
}

function changedKeys(before, now) {
  return Object.keys({ ...before, ...now }).filter((key) => canonical(before[key]) !== canonical(now[key]));
}

/** True if the conflicts differ only in that those which `isMeant` selects now name each field that differs from the record. */
function hasAllDifferingFields({ aspect, node, before, now, moments }, isMeant) {
  if (aspect !== 'conflicts' || !Array.isArray(before) || !Array.isArray(now)) return false;
  const { values } = moments.now.at(-1).nodes[node];
  const withFields = (it) => {
    if (!isMeant(it) || values[it.key] === undefined) return it;
    const [named, shown] = [fieldsOf(it.value), fieldsOf(values[it.key])];
    return { ...it, fields: Object.keys(named).filter((field) => named[field] !== (shown[field] ?? null)) };
  };
  const ordered = (it) => ({ ...it, fields: it.fields?.toSorted() });
  return isSameList(before.map(withFields).map(ordered), now.map(ordered));
}

/** True if two lists have the same items, in any order. */
function isSameList(a, b) {
  return a.length === b.length && without(a, b).length === 0;
}

function isInapplicablePatch({ rule, kind }) {
  return rule === 'inapplicable' && kind === 'merge';
}

function overlap(a, b) {
  return `${a}/`.startsWith(`${b}/`) || `${b}/`.startsWith(`${a}/`);
}

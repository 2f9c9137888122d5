import { canonical } from '../play.mjs';
import { FIRST_RECORD } from '../stories.mjs';

const DEVICES = ['ana', 'ben', 'tablet'];

/** The wanted differences in patches, forms and their conflicts. wanted.mjs describes an entry. */
export const FORMS = [
  {
    after: '0.7.0',
    changelog: 'A patch writes every field that it names',
    matches: (difference) => isOnlyIn(difference, repeatedFields(difference, ({ isWhole }) => !isWhole)),
    diverges: true,
  },
  {
    after: '0.7.0',
    changelog: 'still counts as a form, unless it has `create: false`',
    matches: (difference) =>
      isOnlyIn(difference, repeatedFields(difference, ({ isDevice, isWhole, creates }) => !isWhole || !(isDevice || creates))),
    diverges: true,
  },
  {
    after: '0.7.0',
    changelog: 'It is listed as `late`',
    matches: (difference) => {
      const { aspect, before, now } = difference;
      if (aspect !== 'conflicts' || !Array.isArray(before) || !Array.isArray(now)) return false;
      const patches = patchesOf(difference).filter(({ isDevice }) => isDevice);
      const isRevival = ({ rule, kind, key }) => rule === 'late' && kind === 'merge' && patches.some((it) => it.key === key);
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
];

/** The fields of a record or patch, by JSON Pointer. */
function fieldsOf(value, pointer = '') {
  if (value?.constructor !== Object) return value === undefined ? {} : { [pointer]: value };
  return Object.assign({}, ...Object.entries(value).map(([name, it]) => fieldsOf(it, `${pointer}/${name}`)));
}

/** The patches of a story so far. `repeated` are the fields that had the same value at their node, and `isWhole` is true if it had no others. */
function patchesOf({ moments: { now } }) {
  return now.flatMap(({ step: [verb, node, name, patch, options], nodes }, at) => {
    if ((verb !== 'merge' && verb !== 'batch') || nodes[node] === undefined) return [];
    const key = `record/${name}`;
    const shown = fieldsOf((now[at - 1]?.nodes[node]?.values ?? { 'record/1': FIRST_RECORD })[key]);
    const fields = fieldsOf(patch);
    const repeated = Object.keys(fields).filter((it) => fields[it] === (shown[it] ?? null));
    const isWhole = Object.keys(shown).every((it) => Object.keys(fields).some((named) => overlap(it, named)));
    return { key, repeated, isWhole, isDevice: DEVICES.includes(node), creates: options?.create !== false };
  });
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

function changedFields({ aspect, before, now }) {
  if (typeof before !== 'object' || typeof now !== 'object') return [];
  const [was, is] = [before, now].map((it) => factsOf(aspect, it));
  return [...without(was, is), ...without(is, was)].map(([field]) => field);
}

/** What a node shows, as pairs of a field and something about it. */
function factsOf(aspect, shown) {
  if (aspect === 'values') return Object.entries(shown).flatMap(([key, it]) => Object.entries(fieldsOf(it, key)));
  if (aspect !== 'conflicts' && aspect !== 'problems') return [];
  return shown.flatMap(({ fields, writes, ...conflict }) =>
    (writes ?? [conflict]).flatMap(({ key, kind, value }) => {
      const named = Object.keys(fieldsOf(kind === 'merge' ? value : null, key));
      return [...(fields === undefined || kind === 'merge' ? named : []), ...(fields ?? []).map((it) => key + it)].map(
        (field) => [field, kind],
      );
    }),
  );
}

function changedKeys(before, now) {
  return Object.keys({ ...before, ...now }).filter((key) => canonical(before[key]) !== canonical(now[key]));
}

/** The items of a list that are left if each of the `others` removes an equal one. */
function without(items, others) {
  const left = others.map(canonical);
  return items.filter((it) => !left.includes(canonical(it)) || !left.splice(left.indexOf(canonical(it)), 1));
}

function overlap(a, b) {
  return `${a}/`.startsWith(`${b}/`) || `${b}/`.startsWith(`${a}/`);
}

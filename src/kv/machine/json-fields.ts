import { pointerOf } from '../../base/fields.js';
import { jsonOf } from './json-bytes.js';
import { isObjectText, isTooDeep, valuesOf, type Wanted } from './json-text.js';

/* Selects and copies the fields of JSON objects. It works on their text, so no number is rounded. */

/** The text of the object that a value holds; undefined for any other value, and for one that is nested too deeply. */
export function objectIn(value: Uint8Array | undefined): string | undefined {
  const json = value && jsonOf(value)?.json;
  return isObjectText(json) && !isTooDeep(json) ? json : undefined;
}

/** A patch with only the fields whose pointers pass the test; undefined if none does. */
export function patchWith(
  isKept: (pointer: string) => boolean,
  json: string,
  path: readonly string[] = [],
): string | undefined {
  const members = [...membersIn(json)];
  if (members.length === 0) return isKept(pointerOf(path)) ? json : undefined;
  return objectOf(members.map(([name, member]) => [name, patchWith(isKept, member, [...path, name])]));
}

/** The `target` with the values that `source` has at these pointers. A field that `source` lacks is removed. */
export function withFieldsOf(
  target: string | undefined,
  source: string | undefined,
  pointers: readonly string[],
  path: readonly string[] = [],
): string | undefined {
  const here = pointerOf(path);
  const below = pointers.filter((it) => it.startsWith(`${here}/`));
  if (pointers.includes(here)) return source;
  if (below.length === 0) return target;
  // A few members of a removed object would be a fragment.
  if (!isObjectText(target) && isObjectText(source)) return source;

  const own = membersIn(target);
  const other = membersIn(source);
  const members = [...new Set([...own.keys(), ...other.keys()])].map(
    (name): Member => [name, withFieldsOf(own.get(name), other.get(name), below, [...path, name])],
  );
  return objectOf(members) ?? (isObjectText(source) ? '{}' : source);
}

/** The patch that turns one object into another; undefined if it would have to store a null, which a patch cannot. */
export function patchBetween(from: string | undefined, to: string): string | undefined {
  if (!isObjectText(to)) return to === 'null' ? undefined : to;
  const before = membersIn(from);
  const after = membersIn(to);
  const members = [...before.keys()].filter((name) => !after.has(name)).map((name): Member => [name, 'null']);
  for (const [name, member] of after) {
    if (member === before.get(name)) continue;
    const patch = patchBetween(before.get(name), member);
    if (patch === undefined) return undefined;
    members.push([name, patch]);
  }
  return objectOf(members) ?? '{}';
}

/** The patch that gives the fields at these paths the values that they have in a document. */
export function valuesAt(json: string | undefined, paths: readonly (readonly string[])[]): string {
  if (!isObjectText(json) || paths.some((path) => path.length === 0)) return json ?? 'null';
  const members = valuesOf(json);
  const below = (name: string): readonly string[][] =>
    paths.flatMap(([first, ...rest]) => (first === name ? [rest] : []));
  const names = new Set(paths.map(([first]) => first as string));
  return objectOf([...names].map((name) => [name, valuesAt(members.get(name), below(name))])) ?? '{}';
}

/** A patch with the fields of both. Where they overlap, it has those of the `later` one. */
export function joinedPatch(earlier: string | undefined, later: string): string {
  if (!isObjectText(earlier) || !isObjectText(later)) return later;
  const members = new Map(valuesOf(earlier));
  for (const [name, member] of valuesOf(later)) members.set(name, joinedPatch(members.get(name), member));
  return objectOf([...members]) ?? '{}';
}

export type Member = readonly [name: string, json: string | undefined];

export function membersIn(json: string | undefined, wanted?: Wanted): ReadonlyMap<string, string> {
  return isObjectText(json) ? valuesOf(json, wanted) : new Map();
}

/** Omits the members without a value. Undefined if none is left. */
export function objectOf(members: readonly Member[]): string | undefined {
  const texts = members.flatMap(([name, json]) => (json === undefined ? [] : `${JSON.stringify(name)}:${json}`));
  return texts.length === 0 ? undefined : `{${texts.join(',')}}`;
}

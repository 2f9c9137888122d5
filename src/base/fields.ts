/* The fields of documents and patches, which conflict one by one. */

/** The members of an object, or the text of any other value. Equal values have equal texts. */
export type Fields = string | ReadonlyMap<string, Fields>;

/** The value of a field that a document lacks, or that a patch removes. */
const ABSENT: Fields = 'null';

/** A field without fields of its own. The path is empty if that is the whole value. */
export interface Field {
  readonly path: readonly string[];
  readonly value: Fields;
}

export function leavesOf(value: Fields | undefined, path: readonly string[] = []): readonly Field[] {
  if (value === undefined) return [];
  if (typeof value === 'string' || value.size === 0) return [{ path, value }];
  return [...value].flatMap(([name, member]) => leavesOf(member, [...path, name]));
}

/** The value that a patch gives the field; undefined if it does not set it. */
export function valueAt(patch: Fields | undefined, { path }: Pick<Field, 'path'>): Fields | undefined {
  let value = patch;
  for (const name of path) value = typeof value === 'string' ? ABSENT : value?.get(name);
  return value;
}

/** True if the document has the field with its value. */
export function hasField(document: Fields | undefined, field: Field): boolean {
  const value = valueAt(document, field) ?? ABSENT;
  // An empty object in a patch asks only for an object.
  return typeof field.value === 'string' ? value === field.value : typeof value !== 'string';
}

/** True if the patch gives the field another value. */
export function changesField(patch: Fields | undefined, field: Field): boolean {
  return valueAt(patch, field) !== undefined && !hasField(patch, field);
}

/** A path as a JSON Pointer (RFC 6901). */
export function pointerOf(path: readonly string[]): string {
  return path.map((name) => `/${name.replaceAll('~', '~0').replaceAll('/', '~1')}`).join('');
}

/** The paths of the objects that contain a field, outermost first. The first is empty. */
export function pathsAbove(path: readonly string[]): readonly (readonly string[])[] {
  return path.map((_, length) => path.slice(0, length));
}

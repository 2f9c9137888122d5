import { afterSpace, depthOf, endOfString, endOfValue } from '../../base/json-scanner.js';

/*
 * Edits JSON as text. Parsing and re-serializing a document would round its numbers, reorder numeric keys, and lose its
 * formatting. Every string passed in is one JSON value without surrounding white space.
 */

/** The source text of an object member. */
interface Member {
  readonly name: string;
  /** The text from the preceding comma or brace to the value: white space, the name, the colon. */
  readonly head: string;
  readonly value: string;
  /** The white space between the value and the next comma; empty for the last member. */
  readonly after: string;
}

interface ObjectText {
  readonly members: readonly Member[];
  /** The white space between the last value and the closing brace. */
  readonly tail: string;
}

/** Patches are applied recursively. Stack sizes differ between machines, and a result must not depend on them. */
export const DEPTH_MAX = 100;

/** A JSON value with the white space around it. */
export interface JsonIn {
  readonly before: string;
  readonly json: string;
  readonly after: string;
}

/** Undefined if the text is not JSON. */
export function parseJson(text: string): unknown {
  try {
    return JSON.parse(text);
  } catch (thrown) {
    if (thrown instanceof SyntaxError) return undefined;
    throw thrown;
  }
}

/** Splits a text into a JSON value and the white space around it; undefined if it is not JSON. */
export function jsonIn(text: string): JsonIn | undefined {
  if (parseJson(text) === undefined) return undefined;
  const from = afterSpace(text, 0);
  const json = text.slice(from).trimEnd();
  return { before: text.slice(0, from), json, after: text.slice(from + json.length) };
}

export function isObjectText(json: string | undefined): json is string {
  return json?.startsWith('{') === true;
}

export function isArrayText(json: string | undefined): json is string {
  return json?.startsWith('[') === true;
}

/** The names of the members that a caller needs. */
export type Wanted = Pick<ReadonlySet<string>, 'has'>;

/**
 * Maps each name in an object, or each `wanted` one, to its value. A name that occurs twice has its last value, as in every
 * JSON parser.
 */
export function valuesOf(object: string, wanted?: Wanted): ReadonlyMap<string, string> {
  const members = membersOf(object, wanted).members.filter(({ name }) => wanted?.has(name) !== false);
  return new Map(members.map(({ name, value }) => [name, value]));
}

/** Like `valuesOf` for one name, without the cost of a map. */
export function memberValue(object: string, name: string): string | undefined {
  return membersOf(object, new Set([name])).members.findLast((member) => member.name === name)?.value;
}

/** Adds a member to an object that has none of that name. */
export function withMember(object: string, name: string, value: string): string {
  const { members, tail } = membersOf(object);
  return objectText([...members.map(textOf), `${indentOf(members)}${JSON.stringify(name)}:${value}`], tail);
}

/** Adds an element to an array. */
export function withElement(array: string, element: string): string {
  const inside = array.slice(1, -1);
  const elements = inside.trimEnd();
  if (elements === '') return `[${element}]`;
  const indent = inside.slice(0, afterSpace(inside, 0));
  return `[${elements},${indent}${element}${inside.slice(elements.length)}]`;
}

/** Inserts an element before the last `count` elements of an array, or before all if it has fewer. */
export function withElementBefore(array: string, element: string, count: number): string {
  const starts: number[] = [];
  for (let at = afterSpace(array, 1); at < array.length - 1;) {
    starts.push(at);
    at = afterSpace(array, afterSpace(array, endOfValue(array, at)) + 1);
  }
  const at = starts[Math.max(starts.length - count, 0)];
  return at === undefined ? withElement(array, element) : `${array.slice(0, at)}${element},${array.slice(at)}`;
}

export function isTooDeep(json: string): boolean {
  // A text of at most DEPTH_MAX characters cannot be too deep.
  return json.length > DEPTH_MAX && depthOf(json) > DEPTH_MAX;
}

/** Applies the patch to the target (RFC 7396), which is undefined if there is none. */
export function patchedBy(target: string | undefined, patch: string): string {
  if (!isObjectText(patch)) return patch;
  const changes = membersOf(patch);
  if (isObjectText(target) && changes.members.length === 0) return target;
  const changed = new Map(changes.members.map((member) => [member.name, member]));
  const there = isObjectText(target) ? membersOf(target, changed) : null;
  const lastAt = new Map(there?.members.map(({ name }, at) => [name, at]));
  const texts: string[] = [];
  for (const [at, member] of (there?.members ?? []).entries()) {
    const change = changed.get(member.name);
    if (change === undefined) texts.push(textOf(member));
    // A client's document may repeat a name, and parsers read the last value. So only that one is patched. A removal
    // drops all of them, or the member would reappear with an earlier value.
    else if (change.value !== 'null' && lastAt.get(member.name) === at) {
      texts.push(`${member.head}${patchedBy(member.value, change.value)}${member.after}`);
    }
  }
  const indent = there === null ? null : indentOf(there.members);
  for (const { name, head, value } of changed.values()) {
    if (value === 'null' || lastAt.has(name)) continue;
    texts.push(`${indent === null ? head : indent + head.trimStart()}${patchedBy(undefined, value)}`);
  }
  return objectText(texts, (there ?? changes).tail);
}

function objectText(members: readonly string[], tail: string): string {
  return members.length === 0 ? '{}' : `{${members.join(',')}${tail}}`;
}

function textOf({ head, value, after }: Member): string {
  return `${head}${value}${after}`;
}

/** The white space before each member, if the object has one member a line. */
function indentOf(members: readonly Member[]): string {
  const head = members.at(-1)?.head ?? '';
  return head.slice(0, afterSpace(head, 0));
}

/**
 * Splits an object. With `wanted`, adjacent members of other names are not split, except the last of the object. They count as
 * one member, with the name of the first, so a patch of a large object costs little more than a scan.
 */
function membersOf(object: string, wanted?: Wanted): ObjectText {
  const members: Member[] = [];
  let from = 1;
  /** The first of the members that are being passed over. */
  let passed: { readonly name: string; readonly from: number } | null = null;
  for (;;) {
    const nameAt = afterSpace(object, from);
    if (object.charAt(nameAt) === '}') return { members, tail: '' };
    const nameEnd = endOfString(object, nameAt);
    const valueAt = afterSpace(object, afterSpace(object, nameEnd) + 1);
    const valueEnd = endOfValue(object, valueAt);
    const next = afterSpace(object, valueEnd);
    const isLast = object.charAt(next) === '}';
    const plain = object.slice(nameAt + 1, nameEnd - 1);
    const name = plain.includes('\\') ? (JSON.parse(`"${plain}"`) as string) : plain;
    if (wanted?.has(name) === false && !isLast) passed ??= { name, from };
    else {
      if (passed !== null)
        members.push({ name: passed.name, head: '', value: object.slice(passed.from, from - 1), after: '' });
      passed = null;
      const head = object.slice(from, valueAt);
      const value = object.slice(valueAt, valueEnd);
      members.push({ name, head, value, after: isLast ? '' : object.slice(valueEnd, next) });
    }
    if (isLast) return { members, tail: object.slice(valueEnd, next) };
    from = next + 1;
  }
}

import type { Edit, PushedWrite, Sequel } from './messages.js';

/*
 * A text field writes its whole text with each keystroke. So a push may describe a write by its difference from the one
 * before it. The server restores each write, and judges it like any other.
 */

/** The lengths of the beginning and of the end that two texts share. They do not overlap. */
export function sharedEnds(a: string, b: string): readonly [head: number, tail: number] {
  const shortest = Math.min(a.length, b.length);
  let head = 0;
  let tail = 0;
  while (head < shortest && a[head] === b[head]) head += 1;
  while (head + tail < shortest && a[a.length - 1 - tail] === b[b.length - 1 - tail]) tail += 1;
  return [head, tail];
}

/** The value of a write with a single operation, if that is text. */
export function textIn({ parts }: Pick<PushedWrite, 'parts'>): string | undefined {
  const operation = parts.length === 1 ? parts[0]?.[1] : undefined;
  return operation && 'value' in operation && typeof operation.value === 'string' ? operation.value : undefined;
}

/** The edit that turns `previous` into `write`; null if they differ in more than their texts, tags and times. */
export function editOf(previous: PushedWrite, write: PushedWrite): Edit | null {
  const before = textIn(previous);
  const after = textIn(write);
  if (before === undefined || after === undefined || previous.parts[0]?.[0] !== write.parts[0]?.[0]) return null;
  const [head, tail] = sharedEnds(before, after);
  const at = (write.at ?? 0) - (previous.at ?? 0);
  const edit: Edit = [write.tag, write.made - previous.made, at, head, tail, after.slice(head, after.length - tail)];
  return JSON.stringify(edited(previous, edit)) === JSON.stringify(write) ? edit : null;
}

/** The write that an edit describes. `previous` must have a text. */
export function edited(previous: PushedWrite, [tag, made, at, head, tail, middle]: Edit): PushedWrite {
  const text = textIn(previous) as string;
  const value = text.slice(0, head) + middle + text.slice(text.length - tail);
  return followed(previous, [tag, made, at, previous.parts.map(([key, it, saw]) => [key, { ...it, value }, saw])]);
}

/** The sequel that turns `previous` into `write`; null if they differ in more than their operations, tags and times. */
export function sequelOf(previous: PushedWrite, write: PushedWrite): Sequel | null {
  const sequel: Sequel = [write.tag, write.made - previous.made, (write.at ?? 0) - (previous.at ?? 0), write.parts];
  const restOf = (whole: PushedWrite): string => JSON.stringify({ ...whole, parts: [] });
  return restOf(followed(previous, sequel)) === restOf(write) ? sequel : null;
}

/** The write that a sequel describes. */
export function followed(previous: PushedWrite, [tag, made, at, parts]: Sequel): PushedWrite {
  return {
    ...previous,
    number: previous.number + 1,
    tag,
    made: previous.made + made,
    at: (previous.at ?? 0) + at,
    parts,
  };
}

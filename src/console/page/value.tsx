import { diffLines, diffWordsWithSpace } from 'diff';
import type { ComponentChildren, VNode } from 'preact';
import { useLayoutEffect, useMemo, useRef } from 'preact/hooks';
import { formatCount } from '../../base/printable.js';
import type { ValueView } from '../calls.js';
import { Scrolling } from './controls.jsx';
import { KINDS } from './draft.js';
import { layOut, size, spelled, visible, visibleLines } from './format.js';
import { indented } from './json-layout.js';
import { sectionsOf } from './json-sections.js';

/** Comparing takes time quadratic in the number of differences. Beyond this many, whole lines are compared. */
const EDITS_MAX = 300;
/** A difference is marked from the start of its word, if that is within this many characters. */
const WORD_MAX = 40;
/** The pixels that are shown above the first difference. */
const CONTEXT_PIXELS = 60;

export function Kind({ value }: { readonly value: ValueView }): VNode {
  return <span class="chip">{KINDS[value.kind]}</span>;
}

/** A value on one line. */
export function Preview({ value }: { readonly value: ValueView }): VNode {
  if (value.bytes === 0) return <span class="hint">empty</span>;
  const { kind, offset } = value;
  const text = value.text.slice(0, 256);
  const shown = kind === 'bytes' ? `0x${text}` : kind === 'text' ? spelled(text) : visible(text);
  return <code class="preview">{offset > 0 ? `…${shown}` : shown}</code>;
}

/** A whole value. Its differences from `other` are marked, as removed or as added, and it opens at the first. */
export function Value(props: {
  readonly value: ValueView;
  readonly other?: ValueView | null | undefined;
  /** If set, only these fields of a JSON object are marked. */
  readonly only?: readonly string[] | null;
  readonly mark?: 'del' | 'ins';
  readonly name?: string;
}): VNode {
  const { value, other, only, mark = 'ins', name = 'Value' } = props;
  const content = useMemo(() => {
    if (only) return value.isCut ? layOut(value) : markedFields(value, other, only, mark);
    // A part of JSON cannot be indented, and so the other side is not either.
    const isCut = value.isCut || other?.isCut === true;
    return other ? marked(layOut({ ...value, isCut }), layOut({ ...other, isCut }), mark) : layOut(value);
  }, [value.text, value.kind, other?.text, only?.join(), mark]);
  const pre = useRef<HTMLPreElement>(null);
  useLayoutEffect(() => {
    const [first, frame] = [pre.current?.querySelector('.difference'), pre.current?.parentElement];
    if (first && frame)
      frame.scrollTop += first.getBoundingClientRect().top - frame.getBoundingClientRect().top - CONTEXT_PIXELS;
  }, [content]);
  return (
    <div class="value">
      <Scrolling name={name}>
        <pre ref={pre}>{content}</pre>
      </Scrolling>
      <p class="hint">
        {KINDS[value.kind]}, {size(value.bytes)}
        {value.isCut &&
          (value.offset === 0
            ? '. Only the beginning is shown'
            : `. Only a part is shown, from byte ${formatCount(value.offset)}`)}
      </p>
    </div>
  );
}

function markedFields(
  own: ValueView,
  other: ValueView | null | undefined,
  fields: readonly string[],
  mark: 'del' | 'ins',
): ComponentChildren {
  const theirs = other?.kind === own.kind && !other.isCut ? sectionsOf(indented(other.text), fields) : [];
  return sectionsOf(indented(own.text), fields).map(({ field, text }) => {
    const counterpart = field === null ? text : (theirs.find((it) => it.field === field)?.text ?? '');
    return marked(visibleLines(text), visibleLines(counterpart), mark);
  });
}

function marked(own: string, other: string, Mark: 'del' | 'ins'): ComponentChildren {
  if (own === other) return own;
  const [head, tail] = equalEnds(own, other);
  const [mine, theirs] = [own.slice(head, own.length - tail), other.slice(head, other.length - tail)];
  const [before, after] = Mark === 'del' ? [mine, theirs] : [theirs, mine];
  const limit = { maxEditLength: EDITS_MAX };
  const parts = diffWordsWithSpace(before, after, limit) ?? diffLines(before, after, limit);
  const middle = parts?.map(({ value, added, removed }, at) => {
    if (!added && !removed) return value;
    return added === (Mark === 'ins') ? <Mark key={at}>{value}</Mark> : null;
  });
  return (
    <>
      {own.slice(0, head)}
      <span class="difference">{middle ?? <Mark>{mine}</Mark>}</span>
      {own.slice(own.length - tail)}
    </>
  );
}

/** Returns the lengths of the equal beginning and end of two texts. Neither ends within a short word or a character. */
function equalEnds(a: string, b: string): readonly [head: number, tail: number] {
  const shortest = Math.min(a.length, b.length);
  let [head, tail] = [0, 0];
  while (head < shortest && a[head] === b[head]) head += 1;
  while (head + tail < shortest && a.at(-1 - tail) === b.at(-1 - tail)) tail += 1;
  const before = /[\p{L}\p{N}]*\p{Cs}?$/u.exec(a.slice(Math.max(0, head - WORD_MAX), head))?.[0] ?? '';
  const after = /^\p{Cs}?[\p{L}\p{N}]*/u.exec(a.slice(a.length - tail, a.length - tail + WORD_MAX))?.[0] ?? '';
  return [head - before.length, tail - after.length];
}

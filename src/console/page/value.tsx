import { diffLines, diffWordsWithSpace } from 'diff';
import type { ComponentChildren, VNode } from 'preact';
import { useMemo } from 'preact/hooks';
import type { ValueView } from '../calls.js';
import { Scrolling } from './controls.jsx';
import { layOut, size, visible } from './format.js';

/** Comparing takes time quadratic in the number of differences. Beyond this many, whole lines are compared. */
const EDITS_MAX = 300;

const KINDS = { json: 'JSON', text: 'Text', bytes: 'Bytes', counter: 'Counter', set: 'Set', attachment: 'Attachment' };

export function Kind({ value }: { readonly value: ValueView }): VNode {
  return <span class="chip">{KINDS[value.kind]}</span>;
}

/** A value on one line. */
export function Preview({ value }: { readonly value: ValueView }): VNode {
  if (value.bytes === 0) return <span class="hint">empty</span>;
  return <code class="preview">{value.kind === 'bytes' ? `0x${value.text}` : visible(value.text.slice(0, 256))}</code>;
}

/** A whole value. Its differences from `other` are marked, as removed or as added. */
export function Value(props: {
  readonly value: ValueView;
  readonly other?: ValueView | null | undefined;
  readonly mark?: 'del' | 'ins';
}): VNode {
  const { value, other, mark = 'ins' } = props;
  const content = useMemo(
    () => (other ? marked(layOut(value), layOut(other), mark) : layOut(value)),
    [value.text, value.kind, other?.text, mark],
  );
  return (
    <div class="value">
      <Scrolling name="Value">
        <pre>{content}</pre>
      </Scrolling>
      <p class="hint">
        {KINDS[value.kind]}, {size(value.bytes)}
        {value.isCut && '. Only the beginning is shown'}
      </p>
    </div>
  );
}

function marked(own: string, other: string, Mark: 'del' | 'ins'): ComponentChildren {
  const [before, after] = Mark === 'del' ? [own, other] : [other, own];
  const limit = { maxEditLength: EDITS_MAX };
  const parts = diffWordsWithSpace(before, after, limit) ?? diffLines(before, after, limit);
  if (parts === undefined) return <Mark>{own}</Mark>;
  return parts.map(({ value, added, removed }, at) => {
    if (!added && !removed) return value;
    return added === (Mark === 'ins') ? <Mark key={at}>{value}</Mark> : null;
  });
}

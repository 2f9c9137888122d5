import type { VNode } from 'preact';
import { useState } from 'preact/hooks';
import { Dialog, Problem, Refusal } from './controls.jsx';
import { visible } from './format.js';
import { call, usePolled } from './server.js';
import { Preview } from './value.jsx';

/** Writes a key, and shows the value that this replaces. */
export function PutDialog(props: {
  readonly at: string;
  readonly initialKey: string;
  readonly initialText?: string;
  /** True to edit `initialKey`. A text field would drop the line breaks of a key. */
  readonly isKeyFixed?: boolean;
  readonly onClose: () => void;
}): VNode {
  const { at, isKeyFixed, onClose } = props;
  const [key, setKey] = useState(props.initialKey);
  const [text, setText] = useState(props.initialText ?? '');
  // Not refreshed while the user types: the write must fail if it would replace a value that the user has not seen.
  const { reply, failure } = usePolled('key', key === '' ? null : { at, key }, null);
  const stored = reply?.stored;
  return (
    <Dialog
      title={`Write at replica ${visible(at)}`}
      verb={stored ? 'Replace' : 'Write'}
      kind="primary"
      refusal={reply === undefined ? 'enter a key that you may write' : reply.refusal}
      action={() => call('put', { at, key, text, over: stored?.stamp ?? '' })}
      onClose={onClose}
    >
      <label class="field">
        Key
        <input
          value={isKeyFixed ? visible(key) : key}
          readOnly={isKeyFixed}
          spellcheck={false}
          autocapitalize="off"
          onInput={({ currentTarget }) => setKey(currentTarget.value)}
        />
      </label>
      <label class="field">
        Value
        <textarea
          rows={6}
          value={text}
          spellcheck={false}
          onInput={({ currentTarget }) => setText(currentTarget.value)}
        />
      </label>
      {stored && (
        <p class="hint">
          This replaces the current value{stored.expires !== null && ', and its expiry'}:{' '}
          <Preview value={stored.value} />
        </p>
      )}
      {reply?.isWriteOnly && <p class="hint">You may not read this key. This replaces any value that it has.</p>}
      <Refusal reason={reply?.refusal} />
      <Problem failure={failure} />
    </Dialog>
  );
}

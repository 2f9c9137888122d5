import type { VNode } from 'preact';
import { useMemo, useRef, useState } from 'preact/hooks';
import { toBase64 } from '../../base/base64.js';
import { DEFAULT_LIMITS } from '../../base/limits.js';
import type { Stored } from '../calls.js';
import { CodeField } from './code-field.jsx';
import { Button, Problem, Refusal } from './controls.jsx';
import { Dialog } from './dialog.jsx';
import { check, type Draft, draftOf, hasJson, KINDS, questionOf } from './draft.js';
import { spelled, visible } from './format.js';
import { indented } from './json-layout.js';
import { call, usePolled } from './server.js';
import { KEPT_TTL, TtlField, ttlOf } from './ttl-field.jsx';
import { Preview, Value } from './value.jsx';

const CHOICES: readonly Draft['kind'][] = ['text', 'json', 'counter', 'set', 'bytes'];

/** Writes a key, and shows the value that this replaces. */
export function PutDialog(props: {
  readonly at: string;
  readonly initialKey: string;
  /** True to edit the value of `initialKey`. The key is then fixed: a text field would drop its line breaks. */
  readonly isEdit?: boolean;
  readonly onClose: () => void;
}): VNode {
  const { at, initialKey, isEdit = false, onClose } = props;
  const [key, setKey] = useState(initialKey);
  // Not refreshed while the user types: the write must fail if it would replace a value that the user has not seen.
  const { reply, failure } = usePolled('key', key === '' ? null : { at, key }, null);
  const stored = reply?.stored ?? null;
  // The edit begins with the first reply, so that its text and the stamp that guards the write belong together.
  const first = useRef<Stored | null | undefined>(isEdit ? undefined : null);
  if (first.current === undefined && reply !== undefined) first.current = stored;
  const original = first.current ?? null;
  const opened = useMemo(() => draftOf(original?.value ?? null), [original]);
  const [typed, setDraft] = useState<Draft | null>(null);
  const [ttl, setTtl] = useState(KEPT_TTL);
  const draft = typed ?? opened;
  const checked = useMemo(() => check(draft, original?.value ?? null), [draft, original]);
  const isChanged = isEdit && reply !== undefined && stored?.stamp !== original?.stamp;
  const losesTtl = ttl.mode === 'keep' && original?.expires != null && stored === null;
  const put = async (): Promise<void> => {
    if (checked.problem !== null) return;
    const { value } = checked;
    const content = typeof value === 'string' ? { text: value } : { text: toBase64(value), isBase64: true };
    await call('put', { at, key, over: stored?.stamp ?? '', ...content, ...ttlOf(ttl) });
  };
  const invalid = checked.problem ?? (ttlOf(ttl) === null ? 'the time to live is invalid' : null);
  return (
    <Dialog
      title={`Write at replica ${visible(at)}`}
      verb={stored ? 'Replace' : 'Write'}
      kind="primary"
      refusal={reply === undefined ? 'enter a key that you may write' : (reply.refusal ?? invalid)}
      question={
        losesTtl
          ? 'The key has expired, or was deleted. It will be written without a time to live.'
          : questionOf(draft, checked, stored?.value ?? null)
      }
      isEdited={draft.text !== opened.text || draft.file !== null || ttl.mode !== 'keep'}
      isWide
      action={put}
      onClose={onClose}
    >
      <div class="row toolbar">
        <label class="field grow">
          Key
          <input
            value={isEdit ? spelled(key) : key}
            readOnly={isEdit}
            spellcheck={false}
            autocapitalize="off"
            onInput={({ currentTarget }) => setKey(currentTarget.value)}
          />
        </label>
        <label class="field">
          Kind
          <select
            value={draft.kind}
            disabled={first.current === undefined}
            onChange={({ currentTarget }) =>
              setDraft({ ...draft, kind: currentTarget.value as Draft['kind'], file: null })
            }
          >
            {CHOICES.map((kind) => (
              <option key={kind} value={kind}>
                {kind === 'bytes' ? 'Bytes of a file' : KINDS[kind]}
              </option>
            ))}
          </select>
        </label>
        {hasJson(draft.kind) && (
          <Button refusal={checked.problem} onClick={() => setDraft({ ...draft, text: indented(draft.text) })}>
            Format
          </Button>
        )}
      </div>
      {!isEdit && spelled(key) !== key && (
        <p class="note warn">
          The key has characters that are easy to miss: <span class="name">{spelled(key)}</span>
        </p>
      )}
      {first.current !== undefined && (
        <DraftField draft={draft} takesFocus={isEdit && typed === null} onChange={setDraft} />
      )}
      <div role="status" class="verdict">
        {checked.problem !== null && (draft.kind === 'bytes' ? draft.file !== null : draft.text !== '') && (
          <p class="note bad">{visible(checked.problem)}</p>
        )}
      </div>
      <TtlField ttl={ttl} expires={stored?.expires ?? null} onChange={setTtl} />
      {isChanged && (
        <p class="note warn">
          {stored === null ? 'The key was deleted, or has expired' : 'Another write has changed the key'} since you
          opened it.
        </p>
      )}
      {isChanged && stored && original && <Value name="The other write" value={stored.value} other={original.value} />}
      {stored && (
        <p class="hint">
          This replaces the current value: <Preview value={stored.value} />
        </p>
      )}
      {reply?.isWriteOnly && (
        <p class="hint">You may not read this key. This replaces any value and time to live that it has.</p>
      )}
      <Refusal reason={reply?.refusal} />
      <Problem failure={failure} />
    </Dialog>
  );
}

function DraftField(props: {
  readonly draft: Draft;
  readonly takesFocus: boolean;
  readonly onChange: (draft: Draft) => void;
}): VNode {
  const { draft, takesFocus, onChange } = props;
  const onInput = (text: string): void => onChange({ ...draft, text });
  const choose = async (file: File | undefined): Promise<void> => {
    // One byte beyond the limit shows that a file is too large, without reading all of it.
    const bytes = await file
      ?.slice(0, DEFAULT_LIMITS.valueBytesMax + 1)
      .arrayBuffer()
      .catch(() => undefined);
    onChange({ ...draft, file: bytes === undefined ? null : new Uint8Array(bytes) });
  };
  if (draft.kind === 'bytes') {
    return (
      <label key="file" class="field">
        File to upload
        <input type="file" onChange={({ currentTarget }) => choose(currentTarget.files?.[0])} />
      </label>
    );
  }
  if (draft.kind === 'counter') {
    return (
      <label key="counter" class="field">
        Value
        <input data-submits value={draft.text} onInput={({ currentTarget }) => onInput(currentTarget.value)} />
      </label>
    );
  }
  return (
    <CodeField label="Value" text={draft.text} isJson={hasJson(draft.kind)} takesFocus={takesFocus} onInput={onInput} />
  );
}

import { useEffect, useMemo, useState } from 'react';
import type { BaristaError } from '../base/errors.js';
import type { KeyOptions, Queryable } from '../client/query/api.js';
import { identityOf, type Maybe, useKey } from './live.js';

/** A collection of a device or an embedded replica. */
export interface Writable<V> extends Queryable<V, unknown> {
  put(key: string, value: V): Promise<unknown>;
  merge(key: string, value: never, options: { readonly create: boolean }): Promise<unknown>;
  /** A device has it. It drops an unsent keystroke that the next one overwrites. */
  writeDraft?(key: string, value: never, field?: string, create?: boolean): Promise<unknown>;
}

/** What `writeDraft` of a device resolves to. */
interface Outcome {
  /** Why a server has refused the draft; null if none has. */
  readonly refusal: BaristaError | null;
  /** True while the refusal is among the device's problems. */
  readonly isListed: boolean;
  subscribe(listener: () => void): () => void;
}

/** The declared properties of these types. An index signature, as in a loose schema, must not hide them. */
type NamesOf<V, T> = keyof { [Name in keyof V as V[Name] extends T ? Name : never]: true } & string;

/** Any name, if the type allows other properties and declares none that could be bound. */
type OtherNames<V> = string extends V
  ? string
  : [NamesOf<V, Maybe<string | number>>, string] extends [never, keyof V]
    ? string
    : never;

export interface FieldOptions<V> extends KeyOptions {
  /** The property of a JSON object that holds the text or number. Without it, that is the whole value. */
  readonly field: NamesOf<V, Maybe<string>> | NamesOf<V, number> | OtherNames<V>;
}

/** The options for a number that may be absent, so that the stored value does not show its type. */
export interface NumberFieldOptions<V> extends KeyOptions {
  readonly field: NamesOf<V, Maybe<number>> | OtherNames<V>;
  readonly type: 'number';
}

/** A text or number that is bound to a key. */
export interface Field {
  /** The properties of an `input`, `textarea`, `select` or `TextInput`. It is read-only while the stored text is unknown. */
  readonly props: {
    readonly value: string;
    readonly readOnly: boolean;
    readonly onChange: (
      event:
        | string
        | number
        | { readonly target: { readonly value: string; readonly validity?: { readonly badInput: boolean } } }
        | { readonly nativeEvent: { readonly text: string } },
    ) => void;
    readonly onBlur: () => void;
    readonly onCompositionStart: () => void;
    readonly onCompositionEnd: () => void;
  };
  readonly loading: boolean;
  /** Why the text could not be read, or why the last edit was not stored or was refused. The field then keeps that edit. */
  readonly error: BaristaError | null;
}

/** What the hook knows about the input for one set of arguments. */
interface Binding {
  /** The type of the last value that an edit replaced. */
  type?: string;
  isEditing?: boolean;
  isComposing?: boolean;
  /** True if the record had other fields at the last edit that found one. */
  hasOthers?: boolean;
  /** True if an edit since the last blur has created the record. A server may refuse that one, and accept the next. */
  isCreating?: boolean;
}

/** The user's last edit. It stays after it is stored, since the stored text may differ: a schema trims, and "1." is 1. */
interface Draft {
  readonly binding: Binding;
  readonly text: string;
  readonly error?: BaristaError;
  /** True once the live query has delivered the write. */
  readonly isStored?: boolean;
  /** The stored text at that time. Any other text is a later write. */
  readonly result?: string | undefined;
  readonly outcome?: Outcome | undefined;
  /** Set once the live query has delivered the value without the refused write. */
  readonly refusal?: BaristaError | null;
  /** True while the field shows the stored text. A refusal brings the edit back. */
  readonly isHidden?: boolean;
}

/** The draft after a render that has found the `stored` text. */
function following(draft: Draft, stored: string): Draft | null {
  const { binding, refusal, outcome, result } = draft;
  // A rollback is not another user's write.
  if (!draft.isStored || draft.isHidden || binding.isComposing || (outcome?.refusal && !refusal)) return draft;
  const isReplaced = stored !== (result ?? stored);
  if (refusal && !binding.isEditing && (isReplaced || !outcome?.isListed)) return null;
  if (!refusal && (isReplaced || !binding.isEditing)) return { ...draft, isHidden: true };
  return result === undefined ? { ...draft, result: stored } : draft;
}

/** Binds an input to a key, or to one property of its value. Each edit is written at once. */
export function useField(collection: Maybe<Writable<string>>, key: Maybe<string>, options?: KeyOptions): Field;
export function useField<V>(
  collection: Maybe<Writable<V>>,
  key: Maybe<string>,
  options: FieldOptions<V> | NumberFieldOptions<V>,
): Field;
export function useField(
  collection: Maybe<Writable<number> & Queryable<number, number>>,
  key: Maybe<string>,
  options?: KeyOptions,
): Field;
export function useField(
  collection: Maybe<Writable<number>>,
  key: Maybe<string>,
  options: KeyOptions & { readonly type: 'number' },
): Field;
export function useField(
  collection: Maybe<Writable<unknown>>,
  key: Maybe<string>,
  { field, partial, type }: KeyOptions & { readonly field?: string; readonly type?: string } = {},
): Field {
  const { data, loading, error } = useKey(collection, key, { partial });
  // biome-ignore lint/correctness/useExhaustiveDependencies: a draft belongs to these arguments
  const binding = useMemo((): Binding => ({}), [identityOf(collection), key, field]);
  const [last, setDraft] = useState<Draft | null>(null);
  const [, render] = useState<object>();
  const edited = last?.binding === binding ? last : null;
  const outcome = edited?.outcome;
  const refusal = edited?.refusal ?? outcome?.refusal ?? null;
  const draft = edited?.isHidden && refusal === null ? null : edited;
  const stored = field === undefined ? data : (data as Maybe<Record<string, unknown>>)?.[field];
  const storedText = String(stored ?? '');
  // A device shows a patch until it has refused it. The next keystrokes must not be dropped meanwhile.
  const readOnly = draft === null && (loading || error !== null || key == null);
  const next = edited && error === null ? following(edited, storedText) : edited;
  if (next !== edited) setDraft(next);

  // Live queries have delivered a change once a later query has resolved.
  const shown = (): Promise<unknown> | undefined =>
    collection?.query({ limit: 0, partial: true }).catch(() => undefined);
  // biome-ignore lint/correctness/useExhaustiveDependencies: an outcome belongs to one collection
  useEffect(() => {
    let isNoted = false;
    const check = async (): Promise<void> => {
      if (!outcome?.refusal) return;
      if (isNoted) return render({});
      isNoted = true;
      await shown();
      const refused = { refusal: outcome.refusal, isHidden: false, result: undefined };
      setDraft((current) => (current?.outcome === outcome ? { ...current, ...refused } : current));
    };
    void check();
    return outcome?.subscribe(check);
  }, [outcome]);

  const onChange: Field['props']['onChange'] = (event) => {
    if (readOnly || collection == null || key == null) return;
    const target = inputOf(event);
    if (field !== undefined && data != null) binding.hasOthers = Object.keys(data).some((name) => name !== field);
    // If the record was refused, its text stays an edit of that record.
    const isOrphan = refusal !== null && data === undefined && binding.hasOthers === true;
    const edit = { binding, text: target.value, refusal: isOrphan ? refusal : null };
    const end = (more: Partial<Draft>): void =>
      setDraft((current) => (current === edit ? { ...edit, ...more } : current));
    // React restores the previous text, and moves the caret, unless the state changes within the event.
    setDraft(edit);
    binding.isEditing = true;
    if (stored != null) binding.type = typeof stored;
    // An edit must not recreate a part of a document that someone else has deleted.
    const isOwnRecord = binding.isCreating === true && !binding.hasOthers;
    const create = !isOrphan && error === null && (data === undefined || isOwnRecord);
    binding.isCreating = create;
    const write = (value: unknown): Promise<unknown> => {
      if (collection.writeDraft) return collection.writeDraft(key, value as never, field, create);
      return field === undefined
        ? collection.put(key, value)
        : collection.merge(key, { [field]: value } as never, { create });
    };
    // Input methods produce full-width digits. An input of type number reports a text such as "-" as empty.
    const digits = edit.text.normalize('NFKC').trim();
    const number = digits ? Number(digits) : field === undefined || target.validity?.badInput ? Number.NaN : null;
    const writeNumber = (): Promise<unknown> =>
      write(number).catch((thrown: BaristaError) => {
        throw Number.isNaN(number) ? thrown.told('the text is not a number') : thrown;
      });
    const known = type ?? binding.type;
    const written =
      known === 'number'
        ? writeNumber()
        : write(edit.text).catch((thrown: BaristaError) => {
            // Without a stored value, only the schema knows the type.
            if (known || !Number.isFinite(number) || thrown.code !== 'ERR_INVALID_VALUE') throw thrown;
            return write(number).catch(() => Promise.reject(thrown));
          });
    written.then(
      async (result) => {
        await shown();
        end({ isStored: true, outcome: outcomeIn(result) });
      },
      (thrown) => end({ error: thrown }),
    );
  };
  const noting = (change: Binding) => (): void => {
    Object.assign(binding, change);
    // The render drops a draft that is no longer needed.
    render({});
  };
  const props = {
    value: draft?.text ?? storedText,
    readOnly,
    onChange,
    onBlur: noting({ isEditing: false, isComposing: false, isCreating: false }),
    onCompositionStart: noting({ isComposing: true }),
    onCompositionEnd: noting({ isComposing: false }),
  };
  return { props, loading, error: draft?.error ?? refusal ?? error };
}

/** A session's write has no outcome, since it is accepted when it resolves. */
function outcomeIn(result: unknown): Outcome | undefined {
  return 'refusal' in Object(result) ? (result as Outcome) : undefined;
}

type Change = Parameters<Field['props']['onChange']>[0];
type Input = Extract<Change, { readonly target: unknown }>['target'];

function inputOf(change: Change): Input {
  if (typeof change !== 'object') return { value: String(change) };
  // In React Native, the target is a handle without the text.
  const { nativeEvent, target } = change as {
    readonly nativeEvent?: { readonly text?: unknown };
    readonly target: Input;
  };
  return typeof nativeEvent?.text === 'string' ? { value: nativeEvent.text } : target;
}

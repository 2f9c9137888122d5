import { useMemo, useState } from 'react';
import type { BaristaError } from '../base/errors.js';
import type { KeyOptions, Queryable } from '../client/query/api.js';
import { identityOf, type Maybe, useKey } from './live.js';

/** A collection of a device or an embedded replica. */
export interface Writable<V> extends Queryable<V, unknown> {
  put(key: string, value: V): Promise<unknown>;
  merge(key: string, value: never, options: { readonly create: boolean }): Promise<unknown>;
}

export interface FieldOptions<V> extends KeyOptions {
  /** The property of a JSON object that holds the text. Without it, the text is the whole value. */
  readonly field:
    | { [Name in keyof V & string]: NonNullable<V[Name]> extends string ? Name : never }[keyof V & string]
    | (string extends V ? string : never);
}

/** A text that is bound to a key. */
export interface Field {
  /** The properties of an `input`, `textarea` or `select`. It is read-only while the stored text is unknown. */
  readonly props: {
    readonly value: string;
    readonly readOnly: boolean;
    readonly onChange: (event: string | { readonly target: { readonly value: string } }) => void;
  };
  readonly loading: boolean;
  /** Why the text could not be read, or why the last edit was not stored. The field then keeps that edit. */
  readonly error: BaristaError | null;
}

/** The user's last edit, until the live query shows it. */
interface Draft {
  readonly binding: object;
  readonly text: string;
  readonly error?: BaristaError;
}

/** Binds a text field to a key, or to one property of its value. Each edit is written at once. */
export function useField(collection: Maybe<Writable<string>>, key: Maybe<string>, options?: KeyOptions): Field;
export function useField<V>(collection: Maybe<Writable<V>>, key: Maybe<string>, options: FieldOptions<V>): Field;
export function useField(
  collection: Maybe<Writable<unknown>>,
  key: Maybe<string>,
  { field, partial }: KeyOptions & { readonly field?: string } = {},
): Field {
  const { data, loading, error } = useKey(collection, key, { partial });
  // biome-ignore lint/correctness/useExhaustiveDependencies: a draft belongs to these arguments
  const binding = useMemo(() => ({}), [identityOf(collection), key, field]);
  const [last, setDraft] = useState<Draft | null>(null);
  const draft = last?.binding === binding ? last : null;
  const stored = field === undefined ? data : (data as Maybe<Record<string, unknown>>)?.[field];
  const readOnly = loading || error !== null || key == null;

  const onChange: Field['props']['onChange'] = (event) => {
    if (readOnly || collection == null) return;
    const edit = { binding, text: typeof event === 'string' ? event : event.target.value };
    const end = (next: Draft | null): void => setDraft((current) => (current === edit ? next : current));
    // React restores the previous text, and moves the caret, unless the state changes within the event.
    setDraft(edit);
    // An edit must not recreate a part of a document that someone else has deleted.
    const create = data === undefined;
    const write =
      field === undefined
        ? collection.put(key, edit.text)
        : collection.merge(key, { [field]: edit.text } as never, { create });
    // Live queries have delivered the write once a later query has resolved.
    const shown = (): Promise<unknown> => collection.query({ limit: 0, partial: true }).catch(() => undefined);
    write.then(shown).then(
      () => end(null),
      (thrown) => end({ ...edit, error: thrown }),
    );
  };
  const value = draft?.text ?? String(stored ?? '');
  return { props: { value, readOnly, onChange }, loading, error: draft?.error ?? error };
}

import { bytesOf } from '../../base/byte-codec.js';
import { BaristaError } from '../../base/errors.js';
import { pointerOf } from '../../base/fields.js';
import type { ReadTimes } from '../../base/read-times.js';
import { objectIn } from '../../kv/machine/json-fields.js';
import { FORM_FIELDS_MAX, formPatch } from '../../kv/machine/json-forms.js';
import { PATCH_CREATING, PATCH_EXISTING } from '../../kv/machine/kv-conflicts.js';
import { checkOptions, type OptionNames } from './call-options.js';
import type { BatchPart } from './calls.js';
import { codecOfFields, encodeValue, invalidValue, isJson, withPartCodec } from './codecs.js';
import type { SaveOptions, SavePart } from './collection.js';
import { kindName } from './kind-name.js';
import { SAVED_FORM, type SavedForm } from './operations.js';
import type { ValueCodec } from './value-codec.js';

export const SAVE_OPTIONS: OptionNames<SaveOptions<unknown>> = { always: true, whole: true, version: true };

const OBJECT_ADVICE =
  'Pass the value that the form opened with, or undefined for a new record, and then the edited value.';

/** Builds the part that saves a form under a full key. */
export function savePart<V>(
  codec: ValueCodec<V>,
  key: string,
  values: { readonly opened: V | undefined; readonly edited: V },
  options: SaveOptions<V>,
  reads?: ReadTimes,
): SavePart {
  checkOptions(options, SAVE_OPTIONS, 'save');
  if (!isJson(codec)) throw new BaristaError('ERR_OPTION', `save needs the codec json(), not ${codec.name}`);
  const always = pointersOf('always', options.always);
  const whole = pointersOf('whole', options.whole);
  const version = timeOfVersion(options.version);

  const isNew = values.opened === undefined;
  const opened = isNew ? '{}' : objectTextOf(codec, 'opened', values.opened as V);
  const edited = objectTextOf(codec, 'edited', values.edited);
  const form = whole.length === 0 ? { edited } : { edited, whole };
  const patch = isNew ? edited : formPatch(opened, form, always);
  const reopened = (record: Uint8Array): string | undefined => textThrough(codec, record);
  const changedAt =
    (isNew ? undefined : reads?.changeTimeOf(key, { ...values, version }, edited, showing(codec, opened))) ?? (() => 0);
  if (patch === undefined) return withPartCodec(codec, { kind: 'save', key, patch: null });

  const merge = {
    kind: 'merge',
    key,
    value: codecOfFields(codec).decode(bytesOf(patch)),
    procedure: isNew ? PATCH_CREATING : PATCH_EXISTING,
    [SAVED_FORM]: { opened: { json: opened, changedAt, reopened }, form } satisfies SavedForm,
  };
  return withPartCodec(codec, { kind: 'save', key, patch: withPartCodec(codec, merge) as BatchPart<never> });
}

/** The `version` for the save of a value that a read of the full key has returned. */
export function formVersion<V>(codec: ValueCodec<V>, key: string, opened: V, reads: ReadTimes): string {
  if (!isJson(codec)) throw new BaristaError('ERR_OPTION', `versionOf needs the codec json(), not ${codec.name}`);
  const time = reads.versionOf(key, opened, showing(codec, objectTextOf(codec, 'opened', opened)));
  if (time !== undefined) return String(time);
  throw new BaristaError('ERR_OPTION', `the value is not from a recent read of ${JSON.stringify(key)}`, {
    advice: 'Pass versionOf the object that the read returned.',
  });
}

function timeOfVersion(version: unknown = '0'): number {
  if (typeof version === 'string' && /^\d+$/.test(version) && Number.isSafeInteger(+version)) return +version;
  throw new BaristaError('ERR_OPTION', 'version must be a string that versionOf has returned');
}

/** Returns a test of whether a form on a record would show this JSON. */
function showing<V>(codec: ValueCodec<V>, json: string): (record: Uint8Array) => boolean {
  return (record) => {
    const shown = textThrough(codec, record);
    return shown !== undefined && formPatch(json, { edited: shown }, []) === undefined;
  };
}

/** True if a batch has saves of unchanged forms, and no other write. */
export function areUnchanged(parts: readonly { readonly kind: string }[]): boolean {
  const writesNothing = (part: (typeof parts)[number]): boolean =>
    isSave(part) ? !part.patch : part?.kind === 'check';
  return Array.isArray(parts) && parts.some(isSave) && parts.every(writesNothing);
}

/** Replaces the saves among the parts of a batch by their patches. */
export function withPatches<Part extends { readonly kind: string }>(
  parts: readonly (Part | SavePart)[],
): readonly (Part | BatchPart<never>)[] {
  if (!Array.isArray(parts) || !parts.some(isSave)) return parts as readonly Part[];
  return parts.flatMap<Part | BatchPart<never>>((part) => (isSave(part) ? (part.patch ?? []) : [part]));
}

function isSave(part: { readonly kind: string }): part is SavePart {
  return part?.kind === 'save';
}

function objectTextOf<V>(codec: ValueCodec<V>, name: string, value: V): string {
  const text = value === undefined ? undefined : objectIn(encodeValue(codec, value));
  if (text !== undefined) return text;
  throw invalidValue(
    `the ${name} value of save must be a JSON object, not ${kindName(value)}`,
    undefined,
    OBJECT_ADVICE,
  );
}

function textThrough<V>(codec: ValueCodec<V>, record: Uint8Array): string | undefined {
  try {
    return objectIn(encodeValue(codec, codec.decode(record)));
  } catch {
    return undefined;
  }
}

function pointersOf(option: string, names: unknown = []): readonly string[] {
  if (Array.isArray(names) && names.length <= FORM_FIELDS_MAX && names.every((it) => typeof it === 'string'))
    return names.map((name: string) => (name.startsWith('/') ? name : pointerOf([name])));
  const example = "such as ['dose', '/address/city']";
  throw new BaristaError(
    'ERR_OPTION',
    `${option} must be an array of up to ${FORM_FIELDS_MAX} field names, ${example}`,
  );
}

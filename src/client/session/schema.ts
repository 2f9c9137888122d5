import { isObject } from '../../base/is-object.js';

/** A validator that implements Standard Schema (https://standardschema.dev), as Zod, Valibot and ArkType do. */
export interface Schema<Output = unknown> {
  readonly '~standard': {
    readonly validate: (value: unknown) => SchemaResult<Output> | Promise<SchemaResult<Output>>;
    readonly types?: { readonly output: Output } | undefined;
  };
}

/** A schema that may also declare the type of its input. */
export interface SchemaWithInput<Output, Input> {
  readonly '~standard': {
    readonly validate: Schema<Output>['~standard']['validate'];
    readonly types?: { readonly input?: Input; readonly output: Output } | undefined;
  };
}

export type SchemaResult<Output> =
  { readonly value: Output; readonly issues?: undefined } | { readonly issues: readonly SchemaIssue[] };

export interface SchemaIssue {
  readonly message: string;
  readonly path?: readonly (PropertyKey | { readonly key: PropertyKey })[] | undefined;
}

/** The most issues that a message lists. The error's `cause.issues` has all. */
const ISSUES_MAX = 3;

/** Returns the schema's output for a value. Throws if the value is invalid. */
export function outputOf<V>(schema: Schema<V>, value: unknown): V {
  const result = resultOf(schema, value);
  // Zod also returns a promise if one of its callbacks throws.
  if (result === null) throw new TypeError('the schema is asynchronous, or one of its functions has thrown');
  if (result.issues !== undefined) throw failure(result.issues);
  return result.value;
}

/**
 * Validates the fields that a JSON merge patch sets or removes. A schema takes only whole values, so this ignores its
 * issues with any other field, and with the objects that the patch fills in part.
 */
export function checkPatch(schema: Schema, patch: unknown): void {
  if (!isObject(patch)) return void outputOf(schema, patch);
  let issues: readonly SchemaIssue[] = [];
  try {
    issues = resultOf(schema, withoutNulls(patch))?.issues ?? [];
  } catch {
    // A transform may rely on a field that the patch does not have.
  }
  const own = issues.filter((issue) => {
    let part: unknown = patch;
    for (const key of pathOf(issue)) if (isObject(part)) part = Object.hasOwn(part, key) ? part[key] : undefined;
    return part !== undefined && !isObject(part);
  });
  if (own.length > 0) throw failure(own);
}

/** Null if the result is a promise. */
function resultOf<V>(schema: Schema<V>, value: unknown): SchemaResult<V> | null {
  const result = schema['~standard'].validate(value);
  if (!('then' in result)) return result;
  result.then(undefined, () => undefined);
  return null;
}

function withoutNulls(patch: unknown): unknown {
  if (!isObject(patch)) return patch;
  return Object.fromEntries(
    Object.entries(patch).flatMap(([key, it]) => (it === null ? [] : [[key, withoutNulls(it)]])),
  );
}

function pathOf({ path = [] }: SchemaIssue): string[] {
  return Array.from(path, (step) => String(typeof step === 'object' ? step.key : step));
}

function failure(issues: readonly SchemaIssue[]): TypeError {
  const listed = [...issues].slice(0, ISSUES_MAX).map((issue) => {
    const path = pathOf(issue).join('.');
    return path === '' ? issue.message : `${issue.message} (at ${path})`;
  });
  return Object.assign(new TypeError(`it failed validation: ${listed.join('; ')}`), { issues });
}

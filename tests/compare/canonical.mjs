/** JSON whose fields are sorted, since their order means nothing. */
export function canonical(value) {
  const isRecord = (inner) => inner?.constructor === Object;
  return JSON.stringify(value, (_, inner) =>
    isRecord(inner) ? Object.fromEntries(Object.entries(inner).sort()) : inner,
  );
}

/** The fields of a record or patch, by JSON Pointer. */
export function fieldsOf(value, pointer = '') {
  if (value?.constructor !== Object) return value === undefined ? {} : { [pointer]: value };
  return Object.assign({}, ...Object.entries(value).map(([name, it]) => fieldsOf(it, `${pointer}/${name}`)));
}

/** JSON whose fields are sorted, since their order means nothing. */
export function canonical(value) {
  const isRecord = (inner) => inner?.constructor === Object;
  return JSON.stringify(value, (_, inner) =>
    isRecord(inner) ? Object.fromEntries(Object.entries(inner).sort()) : inner,
  );
}

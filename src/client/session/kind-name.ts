/** Names the kind of a value for a message: `an array`, `a Promise`, `null`. */
export function kindName(value: unknown): string {
  if (value === null || value === undefined) return `${value}`;
  const name = typeof value === 'object' ? value.constructor?.name || 'Object' : typeof value;
  return `${/^[aeiou]/i.test(name) ? 'an' : 'a'} ${name === 'Array' || name === 'Object' ? name.toLowerCase() : name}`;
}

/** The name of a built-in class, such as `Map`, also for an instance of another realm. */
export function classOf(value: unknown): string {
  return Object.prototype.toString.call(value).slice(8, -1);
}

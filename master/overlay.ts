/** Returns the target with some members replaced. The others stay bound to it, since they may use private fields. */
export function overlay<Target extends object>(target: Target, replaced: object): Target {
  return new Proxy(target, {
    get(_, key): unknown {
      if (Object.hasOwn(replaced, key)) return Reflect.get(replaced, key);
      const member: unknown = Reflect.get(target, key);
      return typeof member === 'function' ? member.bind(target) : member;
    },
  });
}

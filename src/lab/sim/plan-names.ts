import type { Action } from './actions.js';
import type { Plan } from './plan.js';

/** Returns the ids of the replicas and clients that an action names. */
function namesIn(action: Action): readonly string[] {
  const fields: {
    readonly [name in 'kind' | 'client' | 'device' | 'replica' | 'from' | 'to' | 'at' | 'who']?: string;
  } = action;
  const { client, device, replica, from, to, at, who } = fields;
  return [client, device, replica, from, to, at, who].filter((name) => name !== undefined);
}

/** Returns the ids of all replicas of a plan, including those that join later. */
export function replicasOf({ replicas, actions }: Plan): readonly string[] {
  return [...replicas, ...actions.flatMap(({ action }) => (action.kind === 'join' ? [action.replica] : []))];
}

/** Returns the ids of all replicas, clients and devices of a plan. */
export function namesOf(plan: Plan): ReadonlySet<string> {
  return new Set([...replicasOf(plan), ...plan.clients.map(({ id }) => id), ...(plan.devices ?? [])]);
}

/** Returns an unknown id that the action names; undefined if all are known. */
export function unknownIdIn(action: Action, known: ReadonlySet<string>): string | undefined {
  return namesIn(action).find((name) => !known.has(name));
}

type Links = NonNullable<Plan['links']>;

/**
 * Removes unknown replicas from the links. Their neighbours are linked with each other instead, so that writes still
 * reach all replicas.
 */
function linksAmong(links: Links, known: ReadonlySet<string>): Links {
  let left = links;
  for (const gone of new Set(links.flat().filter((id) => !known.has(id)))) {
    const ends = left.filter((link) => link.includes(gone)).map(([a, b]) => (a === gone ? b : a));
    const isThere = (a: string, b: string): boolean => left.some((link) => link.includes(a) && link.includes(b));
    const [first = gone, ...others] = ends;
    const added = others.filter((other) => !isThere(first, other)).map((other) => [first, other] as const);
    left = [...left.filter((link) => !link.includes(gone)), ...added];
  }
  return left;
}

/** Returns the plan without the actions and links that name an unknown id. */
export function withoutUnknownIds(plan: Plan): Plan {
  const known = namesOf(plan);
  const actions = plan.actions.filter(({ action }) => unknownIdIn(action, known) === undefined);
  return { ...plan, actions, ...(plan.links === undefined ? {} : { links: linksAmong(plan.links, known) }) };
}

import { NO_OWNER } from '../machine/owners.js';

/** A claim lasts until this many other names have been used, which is more than can have requests in flight. */
const CLAIMS_MAX = 100_000;

/** Returns the name of a user's client whose ID belongs to another user. */
export function aliasOf(client: string, user: string): string {
  return `${client}~${user}`;
}

/**
 * Keeps the clients of different users apart at the leader. The first user of a client ID keeps it, and any other gets an
 * alias. If all users got one, a retry through a member of release 0.5.0, which names no user, would be executed again.
 */
export class ClientNames {
  readonly #ownerOf: (client: string) => string | undefined;
  /** By name, the users of recent requests, which the log may not have yet. */
  #claims = new Map<string, string>();
  #olderClaims = new Map<string, string>();

  /** `ownerOf` reads the result cache. All entries of earlier leaders must have been applied to that. */
  constructor(ownerOf: (client: string) => string | undefined) {
    this.#ownerOf = ownerOf;
  }

  /** Returns the name under which a user's requests with this client ID are executed. */
  claim(client: string, user: string): string {
    const name = this.#nameOf(client, user);
    if (this.#claims.size >= CLAIMS_MAX) [this.#olderClaims, this.#claims] = [this.#claims, new Map()];
    this.#claims.set(name, user);
    return name;
  }

  #nameOf(client: string, user: string): string {
    const owner = this.#ownerOf(client);
    if (owner === user) return client;

    // An alias stays in use after the first user's client was evicted. A snapshot of release 0.5.0 lacks its owner.
    const alias = aliasOf(client, user);
    const aliasOwner = this.#ownerOf(alias) ?? this.#claimOf(alias);
    if (aliasOwner === user || aliasOwner === NO_OWNER) return alias;

    const holder = owner || (this.#claimOf(client) ?? user);
    return holder === user ? client : this.#nameOf(alias, user);
  }

  #claimOf(name: string): string | undefined {
    return this.#claims.get(name) ?? this.#olderClaims.get(name);
  }
}

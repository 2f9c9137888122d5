import type { ByteReader, ByteWriter } from '../../base/byte-codec.js';

/** The owner of a client whose requests have named no user. */
export const NO_OWNER = '';

/**
 * A client of a result cache. Only a leader consults its owner, before it proposes a request. That never affects how an
 * entry is applied, so members of earlier releases reach the same state without it.
 */
export interface OwnedClient {
  /** The user of the first request that named one. */
  owner: string;
}

/** Write this at the end of a snapshot, where earlier releases ignore it. */
export function writeOwners(writer: ByteWriter, clients: readonly OwnedClient[]): void {
  if (clients.some(({ owner }) => owner !== NO_OWNER)) for (const { owner } of clients) writer.text(owner);
}

export function restoreOwners(reader: ByteReader, clients: readonly OwnedClient[]): void {
  if (reader.remaining > 0) for (const client of clients) client.owner = reader.text();
}

import { hashText } from './hash.js';
import type { ClientId } from './ids.js';

/**
 * The identity of the write that restores a lost increment, append or accumulating merge. It follows from the lost write's
 * stamp, so a second restore is a retry of the first, whoever makes it and whichever replica accepts it.
 */
export function restorerOf(stamp: string): { readonly client: ClientId; readonly clientTime: number } {
  return { client: `restore~${hashText(stamp).toString(36)}` as ClientId, clientTime: 1 };
}

import type { Meta } from './meta.js';

/** The stored time may be this much older than the true one, so that an idle device rarely commits. */
const UNSTORED_MS_MAX = 5 * 60_000;

/** The last time at which a device had all that its server had sent, and no pending write. It is by the device's clock. */
export class LastSync {
  /** This instance's own time, in the storage `store`. */
  #own: { readonly store: string; readonly at: number } | null = null;

  /** Null if it never was. */
  in({ store, syncedAt }: Meta): number | null {
    return this.#own?.store === store ? this.#own.at : (syncedAt ?? null);
  }

  /** True if the time should be stored now. */
  note({ store, syncedAt = 0 }: Meta, now: number): boolean {
    this.#own = { store, at: now };
    return Math.abs(now - syncedAt) >= UNSTORED_MS_MAX;
  }

  /** Another instance takes over. */
  forget(): void {
    this.#own = null;
  }

  /** Null if the time is stored. */
  unstored(meta: Meta): { readonly meta: Partial<Meta> } | null {
    const syncedAt = this.in(meta);
    return syncedAt === null || syncedAt === meta.syncedAt ? null : { meta: { syncedAt } };
  }
}

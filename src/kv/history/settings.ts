import { lossyTextOf } from '../../base/byte-codec.js';
import { BaristaError } from '../../base/errors.js';
import { SETTING_KEYS } from '../../base/history-keys.js';
import { CLOCK_ERROR_MS } from '../../base/limits.js';
import { quoted } from '../../base/printable.js';
import { isReservedKey } from '../../base/reserved-keys.js';
import { formatUtc } from '../../base/utc.js';
import type { KeptHistory } from '../core/messages/kept-history.js';
import type { Core } from './stored.js';

/** The prefixes whose history is kept. The storage is read again only after one of their keys has changed. */
export class Settings {
  /** Longer prefixes precede those that they extend. */
  #all: readonly KeptHistory[] = [];
  #core: Core | null = null;
  #changes = 0;

  all(core: Core, now: number): readonly KeptHistory[] {
    const { claimed } = core.reader;
    if (core === this.#core && claimed.settingChanges === this.#changes) return this.#all;

    const all: KeptHistory[] = [];
    let isSettled = true;
    claimed.walk(SETTING_KEYS, null, (key, entry) => {
      isSettled &&= !claimed.hasUnclaimed(key, entry);
      const value = claimed.find(key, now)?.value;
      const [keepMs = 0, sinceMs = 0] = value === undefined ? [] : lossyTextOf(value).split(' ').map(Number);
      if (keepMs > 0) all.unshift({ prefix: key.slice(SETTING_KEYS.length), keepMs, sinceMs });
      return true;
    });
    // A claim changes the value of a key without a change of the storage.
    this.#core = isSettled ? core : null;
    this.#changes = claimed.settingChanges;
    this.#all = all;
    return all;
  }

  /** The setting that applies to a key; undefined if its history is not kept. */
  of(key: string, core: Core, now: number): KeptHistory | undefined {
    return isReservedKey(key) ? undefined : this.all(core, now).find(({ prefix }) => key.startsWith(prefix));
  }

  /** The settings that apply to some key with the prefix. */
  under(prefix: string, core: Core, now: number): readonly KeptHistory[] {
    const outer = this.of(prefix, core, now);
    return this.all(core, now)
      .filter((it) => it === outer || it.prefix.startsWith(prefix))
      .toReversed();
  }
}

/** The earliest Unix time that a setting covers at the time `utcMs`. */
export function coveredFrom({ keepMs, sinceMs }: KeptHistory, utcMs: number): number {
  return Math.max(sinceMs, utcMs - keepMs);
}

/** Throws unless the setting of a key or prefix covers the time `atMs`. */
export function checkCovered(name: string, kept: KeptHistory | undefined, atMs: number, utcMs: number): void {
  if (kept === undefined) {
    const advice = 'An administrator can keep it from now on: barista history --prefix PREFIX --keep 30d';
    throw new BaristaError('ERR_GONE', `the history of ${quoted(name)} is not kept`, { advice });
  }
  if (atMs > utcMs + CLOCK_ERROR_MS)
    throw new BaristaError('ERR_OPTION', `the time is in the future: it is now ${formatUtc(utcMs)}`);
  const fromMs = coveredFrom(kept, utcMs);
  if (atMs >= fromMs) return;
  const message = `the history of ${quoted(name)} begins at ${formatUtc(Math.ceil(fromMs / 1_000) * 1_000)}`;
  throw new BaristaError('ERR_GONE', message, { advice: 'Choose a later time, or read the value from a backup.' });
}

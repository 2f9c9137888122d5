import { BaristaError } from '../../base/errors.js';
import type { Random } from '../../base/random.js';
import { PREFIXES_MAX } from '../protocol/limits.js';
import { isUnder, outermost } from '../protocol/values.js';
import { fillingOf, nextFilling } from './filling.js';
import type { Update } from './journal.js';
import { type Meta, randomHex } from './meta.js';
import type { Store } from './store.js';

/* Changes the prefixes that a device follows. */

/** `open` adds those of the option `follow`, and `only` replaces all. */
export type FollowMode = 'open' | 'add' | 'remove' | 'only';

/** Null if nothing changes. It deletes the keys that no prefix covers any more; pending writes stay. */
export function followed(store: Store, mode: FollowMode, prefixes: readonly string[], random: Random): Update | null {
  const { meta, pages } = store;
  const named = [...new Set(prefixes)];
  const follow = nextPrefixes(meta, mode, named);
  if (follow.length > PREFIXES_MAX) {
    const advice = 'Remove some with device.unfollow() or device.followOnly().';
    throw new BaristaError('ERR_OPTION', `a device follows at most ${PREFIXES_MAX} prefixes`, { advice });
  }
  const isCall = mode === 'add' || mode === 'only';
  const called = follow.filter((it) => meta.called.includes(it) || (isCall && named.includes(it)));
  if (meta.follow.every((prefix) => follow.includes(prefix))) {
    // A device must open without a commit, since its storage may be full.
    const isSame = follow.length === meta.follow.length && called.length === meta.called.length;
    return isSame ? null : { meta: { follow, called } };
  }
  const loaded = outermost([...meta.loaded, ...follow].filter((it) => isUnder(meta.loaded, it) && isUnder(follow, it)));
  const filling = fillingOf(meta).filter(([prefix]) => isUnder(follow, prefix));
  const held = [...loaded, ...filling.map(([prefix]) => prefix)];
  const isCovered = [...meta.loaded, ...(meta.filling?.prefixes ?? []).map(([it]) => it)].every((it) =>
    isUnder(held, it),
  );
  const version = randomHex(random, 16);
  const entries = isCovered ? [] : pages.range({ from: '', before: null }).entries;
  const denied = meta.denied.filter((prefix) => follow.includes(prefix));
  return {
    meta: { follow, called, loaded, denied, version, filling: nextFilling(meta, version, filling) },
    changes: new Map(entries.filter(([key]) => !isUnder(held, key)).map(([key]) => [key, [key]])),
    pages: 'rewrite',
  };
}

function nextPrefixes({ follow, called }: Meta, mode: FollowMode, named: readonly string[]): readonly string[] {
  const others = follow.filter((prefix) => !named.includes(prefix));
  if (mode === 'only') return named;
  if (mode === 'remove') return others;
  // The application cannot unfollow before the device is open, so former values of the option make room.
  const excess = mode === 'open' ? Math.max(others.length + named.length - PREFIXES_MAX, 0) : 0;
  const dropped = [...others.filter((it) => !called.includes(it)), ...others.filter((it) => called.includes(it))];
  return [...others.filter((prefix) => !dropped.slice(0, excess).includes(prefix)), ...named];
}

import type { VNode } from 'preact';
import { TTL_MS_MAX } from '../../base/limits.js';
import type { Stored } from '../calls.js';
import { expiry } from './format.js';

const UNITS = { seconds: 1_000, minutes: 60_000, hours: 3_600_000, days: 86_400_000 };

export interface Ttl {
  readonly mode: 'keep' | 'none' | 'new';
  readonly amount: string;
  readonly unit: keyof typeof UNITS;
}

export const KEPT_TTL: Ttl = { mode: 'keep', amount: '1', unit: 'hours' };

/** Returns the field of a put; null if the input is invalid. */
export function ttlOf({ mode, amount, unit }: Ttl): { readonly ttlMs?: number } | null {
  if (mode !== 'new') return mode === 'keep' ? {} : { ttlMs: 0 };
  const ttlMs = Math.round(Number(amount) * UNITS[unit]);
  return ttlMs >= 1 && ttlMs <= TTL_MS_MAX ? { ttlMs } : null;
}

export function TtlField(props: {
  readonly ttl: Ttl;
  readonly expires: Stored['expires'];
  readonly onChange: (ttl: Ttl) => void;
}): VNode {
  const { ttl, expires, onChange } = props;
  return (
    <div class="row toolbar">
      <label class="field">
        Time to live
        <select
          value={ttl.mode}
          onChange={({ currentTarget }) => onChange({ ...ttl, mode: currentTarget.value as Ttl['mode'] })}
        >
          <option value="keep">{expires === null ? 'None' : `Keep: expires ${expiry(expires)}`}</option>
          {(expires !== null || ttl.mode === 'none') && <option value="none">Remove</option>}
          <option value="new">Expire after…</option>
        </select>
      </label>
      {ttl.mode === 'new' && (
        <>
          <input
            class="amount"
            aria-label="Duration"
            inputMode="decimal"
            value={ttl.amount}
            onInput={({ currentTarget }) => onChange({ ...ttl, amount: currentTarget.value })}
          />
          <select
            aria-label="Unit"
            value={ttl.unit}
            onChange={({ currentTarget }) => onChange({ ...ttl, unit: currentTarget.value as Ttl['unit'] })}
          >
            {Object.keys(UNITS).map((unit) => (
              <option key={unit}>{unit}</option>
            ))}
          </select>
        </>
      )}
      {ttlOf(ttl) === null && <p class="note bad">Enter a positive duration of at most ten years.</p>}
    </div>
  );
}

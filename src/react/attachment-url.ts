import { useMemo, useSyncExternalStore } from 'react';
import { passiveBlob } from '../attachments/passive-type.js';
import type { BaristaError } from '../base/errors.js';
import type { KeyOptions, Live } from '../client/query/api.js';
import { LOADING } from '../client/query/live-store.js';
import type { DeviceAttachments } from '../device/api.js';
import { identityOf, type Maybe, useKey } from './live.js';

/** The first and the longest pause before content that could not be read is tried again. */
const RETRY_MS_MIN = 1_000;
const RETRY_MS_MAX = 30_000;

/**
 * An object URL of an attachment's content, for `src` or `href`; undefined if the key does not exist. It follows the
 * key, and is revoked when the content changes or the component unmounts.
 */
export function useAttachmentUrl(
  attachments: Maybe<DeviceAttachments>,
  key: Maybe<string>,
  options?: KeyOptions,
): Live<string | undefined> {
  const live = useKey(attachments?.references, key, options);
  const reference = live.data;
  // biome-ignore lint/correctness/useExhaustiveDependencies: the content is the same for as long as its hash is
  const store = useMemo(() => {
    let state: Live<string> = LOADING;
    const subscribe = (changed: () => void): (() => void) => {
      if (attachments == null || key == null || reference === undefined) return () => undefined;
      const aborter = new AbortController();
      const { signal } = aborter;
      let timer: ReturnType<typeof setTimeout> | undefined;
      const load = async (pauseMs: number): Promise<void> => {
        try {
          const blob = await attachments.open(key, reference).blob({ signal });
          if (signal.aborted) return;
          state = { data: URL.createObjectURL(passiveBlob(blob)), loading: false, error: null, complete: true };
        } catch (error) {
          if (signal.aborted) return;
          state = { data: undefined, loading: false, error: error as BaristaError, complete: false };
          timer = setTimeout(load, pauseMs, Math.min(2 * pauseMs, RETRY_MS_MAX));
        }
        changed();
      };
      void load(RETRY_MS_MIN);
      return () => {
        aborter.abort();
        clearTimeout(timer);
        if (state.data !== undefined) URL.revokeObjectURL(state.data);
        state = LOADING;
      };
    };
    return { subscribe, current: () => state };
  }, [identityOf(attachments?.references), key, reference?.hash, reference?.type]);
  const url = useSyncExternalStore(store.subscribe, store.current, () => LOADING);
  return reference === undefined ? (live as Live<undefined>) : url;
}

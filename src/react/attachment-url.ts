import { useMemo, useSyncExternalStore } from 'react';
import { passiveBlob, passiveType } from '../attachments/passive-type.js';
import { toBase64 } from '../base/base64.js';
import type { BaristaError } from '../base/errors.js';
import { backoffMs } from '../base/retry/backoff.js';
import type { KeyOptions, Live } from '../client/query/api.js';
import { LOADING } from '../client/query/live-store.js';
import type { DeviceAttachments } from '../device/api.js';
import { identityOf, type Maybe, useKey } from './live.js';

/** The first and the longest pause before content that could not be read is tried again. */
const RETRY_MS_MIN = 1_000;
const RETRY_MS_MAX = 30_000;

/**
 * An object URL of an attachment's content, for `src` or `href`; undefined if the key does not exist. It follows the
 * key, and is revoked when the content changes or the component unmounts. In React Native it is a `data:` URL.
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
          const attachment = attachments.open(key, reference);
          const content = await (isReactNative() ? attachment.bytes({ signal }) : attachment.blob({ signal }));
          if (signal.aborted) return;
          const data =
            content instanceof Blob ? URL.createObjectURL(passiveBlob(content)) : dataUrlOf(content, reference.type);
          state = { data, loading: false, error: null, complete: true };
        } catch (error) {
          if (signal.aborted) return;
          state = { data: undefined, loading: false, error: error as BaristaError, complete: false };
          timer = setTimeout(load, pauseMs, backoffMs(pauseMs, 1, RETRY_MS_MAX));
        }
        changed();
      };
      void load(RETRY_MS_MIN);
      return () => {
        aborter.abort();
        clearTimeout(timer);
        if (state.data?.startsWith('data:') === false) URL.revokeObjectURL(state.data);
        state = LOADING;
      };
    };
    return { subscribe, current: () => state };
  }, [identityOf(attachments?.references), key, reference?.hash, reference?.type]);
  const url = useSyncExternalStore(store.subscribe, store.current, () => LOADING);
  return reference === undefined ? (live as Live<undefined>) : url;
}

/** An `Image` cannot show an object URL on Android without a provider in the application's manifest. */
function isReactNative(): boolean {
  return (globalThis as { readonly navigator?: { readonly product?: string } }).navigator?.product === 'ReactNative';
}

function dataUrlOf(bytes: Uint8Array, type: string): string {
  return `data:${passiveType(type).replace(' ', '')};base64,${toBase64(bytes)}`;
}

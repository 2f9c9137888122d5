// What the native side of React Native supplies, over the bridge. Its classes are React Native's own, where they are JavaScript.
import { fromByteArray } from 'base64-js';
import { call, forget, soon, start } from './bridge.js';

const utf8Of = (text) => Uint8Array.from(unescape(encodeURIComponent(text)), (it) => it.charCodeAt(0));

/** The native memory behind each `Blob`. */
const blobs = new Map();
const bytesOf = ({ blobId, offset, size }) => blobs.get(blobId).subarray(offset, offset + size);

class WebSocket {
  listeners = {};
  constructor(url) {
    // A binary message is an ArrayBuffer, as by default in React Native.
    this.id = start('connect', [url], ({ type, data }) => this.listeners[type]?.({ type, data: data?.buffer ?? data }));
  }
  addEventListener(type, listener) {
    this.listeners[type] = listener;
  }
  send(message) {
    void call('send', this.id, message);
  }
  close() {
    void call('disconnect', this.id);
  }
}

async function fetch(url, { method, headers, body }) {
  // As on Android. A string has a type by default.
  if (body instanceof Uint8Array && !('content-type' in headers)) throw new TypeError('Network request failed');
  const response = await call('fetch', url, { method, headers, body });
  return {
    status: response.status,
    headers: new Map(response.headers),
    text: async () => new TextDecoder().decode(response.body),
    arrayBuffer: async () => response.body.buffer,
  };
}

Object.assign(globalThis, {
  global: globalThis,
  window: globalThis,
  navigator: { product: 'ReactNative' },
  console: { log: globalThis.print, warn: globalThis.print, error: globalThis.print },
  performance: { now: Date.now },
  setImmediate: soon,
  queueMicrotask: soon,
  setTimeout: (run, ms, ...parameters) => start('sleep', [ms], () => run(...parameters)),
  clearTimeout: forget,
  WebSocket,
  fetch,
  RN$Bridgeless: true,
  RN$registerCallableModule: () => undefined,
  nativeModuleProxy: {
    AppState: { getConstants: () => ({ initialAppState: 'active' }), getCurrentAppState: () => undefined },
    PlatformConstants: {},
    BlobModule: {
      getConstants: () => ({ BLOB_URI_SCHEME: 'blob' }),
      createFromParts: (parts, id) => {
        const pieces = parts.map(({ type, data }) => [...(type === 'blob' ? bytesOf(data) : utf8Of(data))]);
        blobs.set(id, Uint8Array.from(pieces.flat()));
      },
    },
    FileReaderModule: { readAsDataURL: async (data) => `data:;base64,${fromByteArray(bytesOf(data))}` },
    RNGetRandomValues: {
      getRandomBase64: (length) => fromByteArray(Uint8Array.from({ length }, () => Math.random() * 256)),
    },
  },
});

/** Adds the one native function of Expo that Barista uses. */
export function addExpo() {
  const unstable_createBlobData = async (bytes) => {
    blobs.set(`expo-${blobs.size}`, bytes);
    return `expo-${blobs.size - 1}`;
  };
  globalThis.expo = { modules: { ExpoFetchModule: { unstable_createBlobData } } };
}

// Hermes 0.12 is the last that was released as a program. Later versions have these built in.
require('core-js/stable/array/at');
require('core-js/stable/string/at');
require('core-js/stable/typed-array/at');
Promise.allSettled = (all) =>
  Promise.all(
    all.map((it) =>
      Promise.resolve(it).then(
        (value) => ({ status: 'fulfilled', value }),
        (reason) => ({ status: 'rejected', reason }),
      ),
    ),
  );

globalThis.Blob = require('./node_modules/react-native/Libraries/Blob/Blob').default;
globalThis.FileReader = require('./node_modules/react-native/Libraries/Blob/FileReader').default;
globalThis.AbortController =
  require('./node_modules/react-native/src/private/webapis/dom/abort-api/AbortController').AbortController;
// As in earlier releases of React Native.
delete Object.getPrototypeOf(new AbortController().signal).throwIfAborted;

export function setAppState(state) {
  const emitter = require('./node_modules/react-native/Libraries/EventEmitter/RCTDeviceEventEmitter').default;
  emitter.emit('appStateDidChange', { app_state: state });
}

export function addUrl() {
  Object.assign(globalThis, require('./node_modules/react-native/Libraries/Blob/URL'));
}

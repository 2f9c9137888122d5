import { EventEmitter } from 'node:events';
import { afterEach, beforeEach, describe, expect, test, vi } from 'vitest';
import { keepAlive } from '../../src/hub/heartbeat.js';
import { PacedSender } from '../../src/hub/paced-sender.js';

/* The connection between a site and a worker, on fake timers. */

beforeEach(() => void vi.useFakeTimers());
afterEach(() => void vi.useRealTimers());

/** A WebSocket on which nothing arrives, and the socket below it. */
function silentSockets() {
  const methods = { send: vi.fn(), ping: vi.fn(), terminate: vi.fn() };
  const webSocket = Object.assign(new EventEmitter(), { OPEN: 1, readyState: 1, ...methods });
  return { webSocket, socket: { bytesRead: 0, cork: vi.fn(), uncork: vi.fn() } };
}

describe('a quiet connection', () => {
  function quiet() {
    const { webSocket, socket } = silentSockets();
    const state = { call: null };
    keepAlive(webSocket, socket, () => state.call);
    return { webSocket, state };
  }

  test('gets no ping, and is closed after two silent minutes', () => {
    const { webSocket } = quiet();
    vi.advanceTimersByTime(119_000);
    expect(webSocket.terminate).not.toHaveBeenCalled();
    vi.advanceTimersByTime(1_000);
    expect(webSocket.terminate).toHaveBeenCalled();
    expect(webSocket.ping).not.toHaveBeenCalled();
  });

  test('gives a call 30 seconds for a sign of life, however long it was idle before', () => {
    const { webSocket, state } = quiet();
    vi.advanceTimersByTime(55_000);
    state.call = 1;
    vi.advanceTimersByTime(30_000);
    expect(webSocket.terminate).not.toHaveBeenCalled();
    vi.advanceTimersByTime(10_000);
    expect(webSocket.terminate).toHaveBeenCalled();
  });
});

test('a proxy that drops pongs delays only the first large message, by about 20 seconds', () => {
  const { webSocket, socket } = silentSockets();
  const sender = new PacedSender(webSocket, socket);
  const sentBytes = () => webSocket.send.mock.calls.reduce((sum, [fragment]) => sum + fragment.length, 0);
  sender.send(new Uint8Array(1_000_000));
  expect(sentBytes()).toBeLessThan(100_000);
  vi.advanceTimersByTime(25_000);
  expect(sentBytes()).toBe(1_000_000);
  sender.send(new Uint8Array(1_000_000));
  expect(sentBytes()).toBe(2_000_000);
});

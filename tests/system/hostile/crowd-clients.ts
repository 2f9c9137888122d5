import { connect, type Socket } from 'node:net';
import { setTimeout as delay } from 'node:timers/promises';
import { eachFrame } from '../../../bench/round-trips.js';
import type { Address } from '../../../src/base/address.js';
import type { ClientId } from '../../../src/base/ids.js';
import { FRAME_BYTES_MAX } from '../../../src/net/limits.js';
import { BinaryWriter } from '../../../src/net/thrift.js';
import { METHODS, type Method } from '../../../src/rpc/services.js';

/* Fast, slow and idle clients. They use raw sockets, so that thousands fit on the server's machine. */

const LARGE_BYTES = 100_000;
const LARGE_KEY = 'crowd-large';
/** How often a slow client sends or reads a little, in milliseconds. */
const SLOW_MS = 250;
const SLOW_BYTES = 2_048;
/** The number of large values that a slow client requests concurrently. */
const ASKED = 20;

export interface Crowd {
  /** The number of connections that the server has closed. */
  readonly ended: () => number;
  close(): void;
}

/** The bytes of one call. */
export function callFrame<Request>(method: Method<Request, unknown>, request: Request, sequenceId = 1): Buffer {
  const writer = new BinaryWriter(FRAME_BYTES_MAX);
  writer.begin(method.callHead, sequenceId);
  method.arguments.write(writer, request);
  writer.end();
  return Buffer.from(writer.frames());
}

export function putFrame(key: string, bytes: number, clientTime: number, client = 'crowd'): Buffer {
  const operation = { kind: 'put' as const, value: new Uint8Array(bytes).fill(120) };
  return callFrame(METHODS.put, { client: client as ClientId, clientTime, key, operation, after: 0, needs: null });
}

export function getFrame(key: string): Buffer {
  return callFrame(METHODS.get, { key, needs: null });
}

/** Makes one call over a connection of its own. */
export function callOnce(address: Address, frame: Buffer): Promise<Buffer> {
  return new Promise((resolve, reject) => {
    const socket = open(address);
    let rest: Buffer = Buffer.alloc(0);
    socket.on('error', reject).on('data', (chunk: Buffer) => {
      rest = eachFrame(rest, chunk, (answer) => {
        socket.destroy();
        resolve(Buffer.from(answer));
      });
    });
    socket.write(frame);
  });
}

/**
 * Opens equal numbers of idle and slow connections. Half of the idle ones make one call first; half of the slow ones
 * only read slowly.
 */
export async function openCrowd(address: Address, count: number): Promise<Crowd> {
  await callOnce(address, putFrame(LARGE_KEY, LARGE_BYTES, 1));
  const sockets: Socket[] = [];
  const timers: NodeJS.Timeout[] = [];
  let ended = 0;
  const kinds = [() => undefined, saysOneThing, sendsSlowly, readsSlowly];
  for (let i = 0; i < count; i++) {
    const socket = open(address);
    socket
      .on('error', () => undefined)
      .on('close', () => {
        ended += 1;
      });
    sockets.push(socket);
    const timer = (kinds[i % kinds.length] as (socket: Socket, i: number) => NodeJS.Timeout | undefined)(socket, i);
    if (timer !== undefined) timers.push(timer);
    if (i % 50 === 49) await delay(10);
  }
  return {
    ended: () => ended,
    close: () => {
      for (const timer of timers) clearInterval(timer);
      for (const socket of sockets) socket.destroy();
    },
  };
}

function saysOneThing(socket: Socket): undefined {
  socket.resume();
  socket.write(getFrame('small'));
}

/** Sends large values, a little at a time. The first ones have many lengths, so that the clients are not in step. */
function sendsSlowly(socket: Socket, i: number): NodeJS.Timeout {
  let time = 0;
  let left: Buffer = Buffer.alloc(0);
  socket.resume();
  return setInterval(() => {
    if (left.length === 0) {
      const bytes = time === 0 ? (i * SLOW_BYTES) % LARGE_BYTES : LARGE_BYTES;
      left = putFrame(`slow-${i}`, bytes, ++time, `slow-${i}`);
    }
    socket.write(left.subarray(0, SLOW_BYTES));
    left = left.subarray(SLOW_BYTES);
  }, SLOW_MS);
}

/** Requests many large values concurrently, and reads a little at a time. */
function readsSlowly(socket: Socket): NodeJS.Timeout {
  socket.pause();
  const asked = Buffer.concat(Array.from({ length: ASKED }, () => getFrame(LARGE_KEY)));
  socket.write(asked);
  return setInterval(() => void socket.read(SLOW_BYTES), SLOW_MS);
}

/**
 * Measures clients that each have one call in flight, with pauses between calls. Resolves with the round-trip times in
 * milliseconds.
 */
export async function fastClients(address: Address, count: number, pauseMs: number, durationMs: number) {
  const times: number[] = [];
  let failed = 0;
  const until = performance.now() + durationMs;
  const client = (i: number): Promise<void> =>
    new Promise((resolve) => {
      const socket = open(address);
      let rest: Buffer = Buffer.alloc(0);
      let askedAt = 0;
      let clientTime = Date.now() * 1000;
      const end = (): void => {
        socket.destroy();
        resolve();
      };
      const ask = (): void => {
        if (performance.now() > until) return end();
        clientTime += 1;
        const frame =
          clientTime % 2 === 0 ? putFrame(`fast-${i}`, 100, clientTime, `fast-${i}`) : getFrame(`fast-${i}`);
        askedAt = performance.now();
        socket.write(frame);
      };
      socket.on('data', (chunk: Buffer) => {
        rest = eachFrame(rest, chunk, () => {
          times.push(performance.now() - askedAt);
          setTimeout(ask, pauseMs);
        });
      });
      socket
        .on('error', () => undefined)
        .on('close', () => {
          if (performance.now() < until) failed += 1;
          resolve();
        });
      setTimeout(ask, (pauseMs * i) / count);
    });
  await Promise.all(Array.from({ length: count }, (_, i) => client(i)));
  return { times, failed };
}

/** The numbers of served and rejected calls, and the state afterwards. */
export interface Flood {
  readonly answered: number;
  readonly refused: number;
  readonly answeredPerSecond: number;
}

/**
 * Sends `perSecond` reads of 200 keys over 40 connections, without waiting for replies. With null, each connection
 * waits for its previous reply. Resolves when none is in flight.
 */
export async function flood(address: Address, perSecond: number | null, durationMs: number): Promise<Flood> {
  const keys = Array.from({ length: 200 }, (_, i) => `key ${i}`);
  const frame = callFrame(METHODS.getMany, { keys, needs: null });
  let answered = 0;
  let refused = 0;
  const startedAt = performance.now();
  const isOver = (): boolean => performance.now() - startedAt >= durationMs;
  const clients = Array.from({ length: 40 }, () => {
    const socket = open(address);
    let rest: Buffer = Buffer.alloc(0);
    const client = {
      left: 0,
      socket,
      ask: (): void => {
        client.left += 1;
        socket.write(frame);
      },
    };
    socket.on('data', (chunk: Buffer) => {
      rest = eachFrame(rest, chunk, (answer) => {
        client.left -= 1;
        if (answer.includes('ERR_OVERLOADED')) refused += 1;
        else answered += 1;
        if (perSecond === null && !isOver()) client.ask();
      });
    });
    if (perSecond === null) client.ask();
    return client;
  });
  for (let sent = 0; !isOver();) {
    const due = ((performance.now() - startedAt) / 1_000) * (perSecond ?? 0);
    for (; sent < due; sent++) clients[sent % clients.length]?.ask();
    await delay(5);
  }
  while (clients.some(({ left }) => left > 0)) await delay(5);
  for (const { socket } of clients) socket.destroy();
  return { answered, refused, answeredPerSecond: answered / ((performance.now() - startedAt) / 1_000) };
}

function open(address: Address): Socket {
  return connect({ ...address, noDelay: true });
}

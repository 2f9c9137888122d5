import { fork } from 'node:child_process';
import { fdatasync, openSync, write } from 'node:fs';
import { connect, createServer, type Socket } from 'node:net';
import { fileURLToPath } from 'node:url';
import { promisify } from 'node:util';
import { type Call, eachFrame, gatheredWriter } from './round-trips.js';
import { killed, minded } from './scratch.js';

/*
 * The machine's baseline: a server that only splits frames and replies. If given a file, it first appends each frame
 * and syncs, once for all that arrived together. It runs in its own process, like a replica.
 */

export interface Raw {
  readonly call: Call;
  readonly port: number;
  close(): Promise<void>;
}

/**
 * Requests and replies have these lengths, including the four-byte prefix. `file`: null to reply immediately.
 * `gathers`: coalesce the writes of one event loop turn. `followers`: the ports of similar durable servers that receive
 * all requests too; the reply waits for the first of them.
 */
export async function startRaw(
  requestBytes: number,
  replyBytes: number,
  file: string | null,
  gathers = true,
  followers: readonly number[] = [],
): Promise<Raw> {
  const words = ['serve', String(replyBytes), String(gathers), file ?? '', ...followers.map(String)];
  const child = minded(fork(fileURLToPath(import.meta.url), words));
  const port = await new Promise<number>((resolve, reject) => {
    child.once('message', (message) => resolve(Number(message)));
    child.once('exit', () => reject(new Error('the raw server ended')));
  });
  const socket = connect({ host: '127.0.0.1', port, noDelay: true });
  const waiting: (() => void)[] = [];
  let rest: Buffer = Buffer.alloc(0);
  socket.on('data', (chunk: Buffer) => {
    rest = eachFrame(rest, chunk, () => waiting.shift()?.());
  });
  const request = frameOf(requestBytes);
  const send = gathers ? gatheredWriter(socket) : (bytes: Buffer) => void socket.write(bytes);
  return {
    port,
    call: (done) => {
      waiting.push(done);
      send(request);
    },
    close: async () => {
      socket.destroy();
      await killed(child);
    },
  };
}

function frameOf(bytes: number): Buffer {
  const frame = Buffer.alloc(bytes);
  frame.writeInt32BE(bytes - 4);
  return frame;
}

type Answer = (socket: Socket, frames: readonly Buffer[]) => void;

function answerAtOnce(reply: Buffer, gathers: boolean): Answer {
  return (socket, frames) => {
    if (gathers) socket.write(frames.length === 1 ? reply : Buffer.concat(frames.map(() => reply)));
    else for (const _ of frames) socket.write(reply);
  };
}

/** One sync for all pending requests, and one write for all their replies. */
function answerDurably(reply: Buffer, file: string, followers: readonly number[]): Answer {
  const descriptor = openSync(file, 'a');
  const send = followers.length === 0 ? () => undefined : sender(followers);
  let waiting: { readonly socket: Socket; readonly frames: readonly Buffer[] }[] = [];
  let busy = false;
  const pump = async (): Promise<void> => {
    busy = true;
    while (waiting.length > 0) {
      const served = waiting;
      waiting = [];
      const bytes = served.flatMap(({ frames }) => frames);
      const agreed = send(bytes);
      await promisify(write)(descriptor, Buffer.concat(bytes));
      await promisify(fdatasync)(descriptor);
      await agreed;
      for (const { socket, frames } of served) socket.write(Buffer.concat(frames.map(() => reply)));
    }
    busy = false;
  };
  return (socket, frames) => {
    waiting.push({ socket, frames });
    if (!busy) void pump();
  };
}

/** Sends frames to all these servers. Resolves when the first has acknowledged them all. */
function sender(ports: readonly number[]): (frames: readonly Buffer[]) => Promise<void> {
  let sent = 0;
  let agreed = 0;
  let told: (() => void) | null = null;
  const sockets = ports.map((port) => {
    const socket = connect({ host: '127.0.0.1', port, noDelay: true });
    let rest: Buffer = Buffer.alloc(0);
    let answered = 0;
    socket.on('data', (chunk: Buffer) => {
      rest = eachFrame(rest, chunk, () => answered++);
      agreed = Math.max(agreed, answered);
      if (agreed === sent) told?.();
    });
    return socket;
  });
  return (frames) => {
    sent += frames.length;
    const bytes = Buffer.concat(frames);
    for (const socket of sockets) socket.write(bytes);
    return new Promise((resolve) => {
      told = resolve;
    });
  };
}

function serve(replyBytes: number, gathers: boolean, file: string, followers: readonly number[]): void {
  const reply = frameOf(replyBytes);
  const answer = file === '' ? answerAtOnce(reply, gathers) : answerDurably(reply, file, followers);
  const server = createServer({ noDelay: true }, (socket) => {
    let rest: Buffer = Buffer.alloc(0);
    socket.on('data', (chunk: Buffer) => {
      const frames: Buffer[] = [];
      rest = eachFrame(rest, chunk, (frame) => frames.push(frame));
      if (frames.length > 0) answer(socket, frames);
    });
    socket.on('error', () => socket.destroy());
  });
  process.on('disconnect', () => process.exit());
  server.listen(0, '127.0.0.1', () => {
    const bound = server.address();
    process.send?.(typeof bound === 'object' && bound !== null ? bound.port : 0);
  });
}

if (process.argv[1] === fileURLToPath(import.meta.url)) {
  serve(Number(process.argv[3]), process.argv[4] === 'true', process.argv[5] ?? '', process.argv.slice(6).map(Number));
}

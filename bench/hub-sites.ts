import { type ChildProcess, spawn } from 'node:child_process';
import { randomBytes } from 'node:crypto';
import { once } from 'node:events';
import { readFileSync } from 'node:fs';
import { createInterface } from 'node:readline';
import { fileURLToPath } from 'node:url';
import { WebSocket } from 'ws';
import { type Row as HubRow, newPageId } from '../src/hub/engine.js';
import { decodeMessage, encodeMessage, QUIET_HEADER, SITE_HEADER, SUBPROTOCOL } from '../src/hub/protocol.js';
import { DeflateHistory } from '../src/net/deflate-history.js';
import { minded } from './scratch.js';

/* The simulated sites and the real workers of the hub's benchmarks. */

const CLI = fileURLToPath(new URL('../src/bin/main.cjs', import.meta.url));
/** About the size of the cursor of a site with three replicas. */
const CURSOR = 'x'.repeat(650);
const REPORT = { replica: 'till-1', backlog: 0, applied: [], problem: null };
/** The part of a put's state that the rows of a till share. The whole state has 82 bytes. */
const STATE = randomBytes(62);

export interface Site {
  readonly name: string;
  readonly token: string;
  page: string;
}

export interface Worker {
  readonly child: ChildProcess;
  readonly port: number;
}

/** A sale of 200 bytes, with its key and stamp. */
export function saleOf(i: number): HubRow {
  const value = JSON.stringify({
    item: `item-${i % 500}`,
    count: 1 + (i % 3),
    cents: 240 + i,
    receipt: randomBytes(45).toString('hex'),
  });
  return {
    key: `sale/${String(i).padStart(11, '0')}`,
    value: Buffer.from(value),
    stamp: `${3_682_850_000_000_000 + i}@till-1#1798266979000`,
    expires: null,
    state: Buffer.concat([randomBytes(20), STATE]),
  };
}

export function chunksOf<T>(items: readonly T[], size: number): (readonly T[])[] {
  return Array.from({ length: Math.ceil(items.length / size) }, (_, i) => items.slice(i * size, (i + 1) * size));
}

/** The CPU seconds of a process and its children, including those that have exited; 0 without /proc. */
export function cpuOf(pid: number | undefined): number {
  try {
    const ticks = (readFileSync(`/proc/${pid}/stat`, 'utf8').split(') ')[1] ?? '').split(' ').slice(11, 15);
    const children = readFileSync(`/proc/${pid}/task/${pid}/children`, 'utf8').match(/\d+/g) ?? [];
    return [...ticks.map((tick) => Number(tick) / 100), ...children.map((child) => cpuOf(Number(child)))].reduce(
      (a, b) => a + b,
    );
  } catch {
    return 0;
  }
}

export async function startWorker(url: string): Promise<Worker> {
  const words = [CLI, 'hub', 'serve', '--engine', url, '--port', '0'];
  const child = minded(spawn(process.execPath, words, { stdio: ['ignore', 'pipe', 'inherit'] }));
  const [line] = await once(createInterface({ input: child.stdout }), 'line');
  return { child, port: JSON.parse(line).port };
}

/** Connects the sites, and encodes the pages for each. Returns the function that sends them. */
export async function prepareSending(
  sites: readonly Site[],
  pages: readonly (readonly HubRow[])[],
  workers: readonly Worker[],
): Promise<() => Promise<unknown>> {
  const senders: (() => Promise<void>)[] = [];
  for (const [i, site] of sites.entries()) {
    const headers = { [SITE_HEADER]: site.name, [QUIET_HEADER]: '1', authorization: `Bearer ${site.token}` };
    const socket = new WebSocket(`ws://127.0.0.1:${workers[i % workers.length]?.port}`, SUBPROTOCOL, { headers });
    await once(socket, 'open');
    const messages = pages.map((rows) => {
      const follows = site.page;
      site.page = newPageId();
      return encodeMessage(
        {
          call: 'commit',
          follows,
          position: { page: site.page, cursor: CURSOR, copy: 1, isWhole: true },
          report: REPORT,
        },
        rows,
      );
    });
    senders.push(async () => {
      const history = new DeflateHistory();
      for (const message of messages) {
        socket.send(message);
        const answer = JSON.stringify(decodeMessage((await once(socket, 'message'))[0], history).head);
        if (answer !== '{"reply":{"isCommitted":true}}') throw new Error(`a page of ${site.name} got ${answer}`);
      }
      socket.terminate();
    });
  }
  return () => Promise.all(senders.map((send) => send()));
}

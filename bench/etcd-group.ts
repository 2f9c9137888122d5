import { type ChildProcess, spawn } from 'node:child_process';
import { type ClientHttp2Session, connect } from 'node:http2';
import { setTimeout as delay } from 'node:timers/promises';
import { hasServer, notInstalled } from './peers.js';
import { freePort, freshPath, killed, minded } from './scratch.js';

/*
 * etcd members in their own processes, called by gRPC over plain HTTP/2, which costs the client less than a library
 * would.
 */

export interface EtcdGroup {
  /** Both calls wait for a quorum, which is etcd's default. */
  readonly put: (key: string, value: Uint8Array) => Promise<void>;
  readonly get: (key: string) => Promise<void>;
  close(): Promise<void>;
}

const START_MS_MAX = 20_000;

interface Member {
  readonly child: ChildProcess;
  readonly at: string;
}

/** Returns the group, or the reason why it is unavailable. */
export async function startEtcdGroup(size: number): Promise<EtcdGroup | string> {
  if (!hasServer('etcd')) return notInstalled('etcd');
  const ports: { readonly name: string; readonly clients: string; readonly peers: string }[] = [];
  for (let i = 0; i < size; i++) {
    const urls = [`http://127.0.0.1:${await freePort()}`, `http://127.0.0.1:${await freePort()}`] as const;
    ports.push({ name: `m${i}`, clients: urls[0], peers: urls[1] });
  }
  const cluster = ports.map(({ name, peers }) => `${name}=${peers}`).join();
  const members = ports.map(({ name, clients, peers }): Member => {
    const options = {
      name,
      'data-dir': freshPath('etcd'),
      'listen-client-urls': clients,
      'advertise-client-urls': clients,
      'listen-peer-urls': peers,
      'initial-advertise-peer-urls': peers,
      'initial-cluster': cluster,
    };
    const words = Object.entries(options).map(([option, value]) => `--${option}=${value}`);
    return { child: minded(spawn('etcd', words, { stdio: 'ignore' })), at: clients };
  });
  const session = connect(await leaderOf(members));
  return {
    put: async (key, value) =>
      void (await ask(session, 'Put', [bytesField(1, Buffer.from(key)), bytesField(2, value)])),
    get: async (key) => {
      const answer = await ask(session, 'Range', [bytesField(1, Buffer.from(key))]);
      if (!answer.includes(key)) throw new Error(`etcd has no ${key}`);
    },
    close: async () => {
      session.close();
      for (const { child } of members) await killed(child);
    },
  };
}

async function leaderOf(members: readonly Member[]): Promise<string> {
  for (let waited = 0; waited < START_MS_MAX; waited += 50) {
    await delay(50);
    for (const { at } of members) {
      const answer = await fetch(`${at}/v3/maintenance/status`, { method: 'POST', body: '{}' }).catch(() => null);
      if (answer?.ok !== true) continue;
      const { leader, header } = (await answer.json()) as { leader?: string; header: { member_id: string } };
      if (leader === header.member_id) return at;
    }
  }
  throw new Error('the members of etcd found no leader');
}

/** A field of a message in Protocol Buffers, shorter than 16 KiB. */
function bytesField(number: number, bytes: Uint8Array): Buffer {
  const { length } = bytes;
  const varint = length < 0x80 ? [length] : [(length & 0x7f) | 0x80, length >> 7];
  return Buffer.concat([Buffer.of((number << 3) | 2, ...varint), bytes]);
}

function ask(session: ClientHttp2Session, method: string, fields: readonly Buffer[]): Promise<Buffer> {
  const message = Buffer.concat(fields);
  const frame = Buffer.alloc(5);
  frame.writeUInt32BE(message.length, 1);
  return new Promise((resolve, reject) => {
    const stream = session.request({
      ':method': 'POST',
      ':path': `/etcdserverpb.KV/${method}`,
      'content-type': 'application/grpc',
      te: 'trailers',
    });
    const chunks: Buffer[] = [];
    let status = '';
    stream.on('data', (chunk: Buffer) => chunks.push(chunk));
    stream.on('trailers', (trailers) => {
      status = `${trailers['grpc-status']}`;
    });
    stream.on('end', () => (status === '0' ? resolve(Buffer.concat(chunks)) : reject(new Error(`etcd: ${status}`))));
    stream.on('error', reject);
    stream.end(Buffer.concat([frame, message]));
  });
}

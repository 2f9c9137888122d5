import { spawnSync } from 'node:child_process';
import { createRequire } from 'node:module';
import { fileURLToPath } from 'node:url';
import { IS_QUICK } from './quick.js';

/*
 * The systems that Barista is compared with. None is needed to build or run Barista: packages have their own
 * package.json in bench/peers, servers are looked up on the PATH, and a run lists the missing ones before it starts.
 */

const require = createRequire(fileURLToPath(new URL('../../bench/peers/package.json', import.meta.url)));

const INSTALL_PACKAGES = 'npm ci --prefix bench/peers';
const INSTALL_SERVERS: Readonly<Record<string, string>> = {
  chromium: 'apt-get install chromium',
  etcd: 'apt-get install etcd-server, or conda install -c conda-forge etcd',
  mosquitto: 'apt-get install mosquitto mosquitto-clients',
  'redis-server': 'apt-get install redis-server, or conda install -c conda-forge redis-server',
};

type Needs = Readonly<Record<string, readonly string[]>>;

/** The servers and packages that each benchmark compares with. */
const NEEDS: Needs = {
  ycsb: ['redis-server', 'etcd'],
  durable: ['better-sqlite3'],
  network: ['redis-server', 'etcd', 'etcd3'],
  catchup: ['pouchdb-adapter-leveldb', 'yjs', 'loro-crdt', '@automerge/automerge'],
  links: ['pouchdb-adapter-leveldb', 'pouchdb-adapter-http'],
  'link-stories': ['pouchdb-adapter-leveldb', 'pouchdb-adapter-http'],
  traffic: ['mosquitto', 'pouchdb-adapter-leveldb', 'pouchdb-adapter-http'],
  growth: ['yjs', 'loro-crdt', '@automerge/automerge'],
  opening: ['better-sqlite3'],
  group: ['etcd'],
  devices: ['chromium', 'dexie', 'pouchdb-browser', 'y-indexeddb'],
  indexes: ['chromium', 'dexie'],
};
const QUICK_NEEDS: Needs = { network: ['redis-server'] };

/** A package of bench/peers, null if it is not installed. The caller knows its type. */
export function peerPackage<Module>(name: string): Module | null {
  try {
    return require(name) as Module;
  } catch (error) {
    if (error instanceof Error && 'code' in error && error.code === 'MODULE_NOT_FOUND') return null;
    throw error;
  }
}

export function hasPackage(name: string): boolean {
  try {
    require.resolve(name);
    return true;
  } catch {
    return false;
  }
}

export function hasServer(command: string): boolean {
  // Not every server knows this option, or exits with 0 for it.
  return spawnSync(command, ['--version'], { stdio: 'ignore' }).error === undefined;
}

/** The row text for a peer that is not installed. */
export function notInstalled(name: string): string {
  return `${name} is not installed`;
}

/** One line for each peer that these benchmarks need and that is not installed, with the command that installs it. */
export function missingPeers(benches: readonly string[]): string[] {
  const needs = IS_QUICK ? QUICK_NEEDS : NEEDS;
  return [...new Set(benches.flatMap((bench) => needs[bench] ?? []))].flatMap((peer) => {
    const command = INSTALL_SERVERS[peer];
    if (command === undefined ? hasPackage(peer) : hasServer(peer)) return [];
    const users = benches.filter((bench) => needs[bench]?.includes(peer)).join(', ');
    return [`${notInstalled(peer)} (for ${users}): ${command ?? INSTALL_PACKAGES}`];
  });
}

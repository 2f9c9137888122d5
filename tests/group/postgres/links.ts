import { readdirSync, readFileSync, readlinkSync } from 'node:fs';
import { connect, createServer } from 'node:net';

/**
 * The links between members on this machine. The others reach a member at a host of its own, which forwards connections
 * unless the member is partitioned. Clients reach it directly. Only Linux has such hosts.
 */
export class Links {
  static areThere = process.platform === 'linux';

  constructor() {
    /** By host and port. */
    this.servers = new Map();
    this.connections = new Set();
    /** The ids of the partitioned members. */
    this.cut = new Set();
    /** The ids of the members by their processes. */
    this.members = new Map();
  }

  hostOf(number) {
    return `127.0.0.${11 + number}`;
  }

  /** Forwards from the host of a member to its port. */
  async lead(id, number, port) {
    const host = this.hostOf(number);
    if (this.servers.has(`${host}:${port}`)) return;
    const server = createServer({ pauseOnConnect: true, noDelay: true }, (near) => {
      const far = connect({ port, host: '127.0.0.1', noDelay: true });
      const connection = { from: undefined, to: id, near, far, isCut: false, closes: [] };
      this.connections.add(connection);
      const forward = (close) => (connection.isCut ? connection.closes.push(close) : close());
      for (const [from, to] of [
        [near, far],
        [far, near],
      ]) {
        from.on('data', (chunk) => to.write(chunk)).on('error', () => undefined);
        from.on('end', () => forward(() => to.end())).on('close', () => forward(() => to.destroy()));
      }
      near.on('close', () => forward(() => this.connections.delete(connection)));
      this.regulate(connection);
    });
    await new Promise((resolve, reject) => {
      server.once('error', reject).listen(port, host, resolve);
    });
    this.servers.set(`${host}:${port}`, server);
  }

  /** Lets a connection flow, or holds back its data and its closing: neither side is notified of the partition. */
  regulate(connection) {
    const { to, near, far } = connection;
    // This is slow, and most connections close before any partition.
    if (this.cut.size > 0) connection.from ??= ownerOf(near.remotePort, this.members);
    const isCut = connection.from !== to && [connection.from, to].some((id) => this.cut.has(id));
    for (const socket of [near, far]) isCut ? socket.pause() : socket.resume();
    connection.isCut = isCut;
    if (!isCut) for (const close of connection.closes.splice(0)) close();
  }

  set(id, isCut) {
    if (isCut) this.cut.add(id);
    else this.cut.delete(id);
    for (const connection of this.connections) this.regulate(connection);
  }

  /** Resets the connections to a member, and refuses new ones. The member can still open its own. */
  refuse(id, number) {
    for (const [at, server] of this.servers) if (at.startsWith(`${this.hostOf(number)}:`)) server.close();
    for (const { to, near } of this.connections) if (to === id) near.destroy();
  }

  close() {
    for (const server of this.servers.values()) server.close();
    for (const { near, far } of this.connections) for (const socket of [near, far]) socket.destroy();
  }
}

/** Returns the id of the member whose process has a connection from a port; null if none has. */
function ownerOf(port, members) {
  const end = `:${port.toString(16).toUpperCase().padStart(4, '0')}`;
  const lines = readFileSync('/proc/net/tcp', 'utf8').split('\n');
  const inode = lines.map((line) => line.trim().split(/\s+/)).find((words) => words[1]?.endsWith(end))?.[9];
  const owner = [...members].find(([pid]) => linksOf(`/proc/${pid}/fd`).includes(`socket:[${inode}]`));
  return owner?.[1] ?? null;
}

function linksOf(folder) {
  const names = ifThere(() => readdirSync(folder)) ?? [];
  return names.map((name) => ifThere(() => readlinkSync(`${folder}/${name}`)));
}

/** Returns null if the process has ended, or has closed the file, meanwhile. */
function ifThere(read) {
  try {
    return read();
  } catch {
    return null;
  }
}

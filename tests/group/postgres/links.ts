import { connect, createServer } from 'node:net';
import { openFilesOf, tcpSockets } from '../../support/open-files.js';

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
      this.identify([connection]);
      this.regulate(connection);
    });
    await new Promise((resolve, reject) => {
      server.once('error', reject).listen(port, host, resolve);
    });
    this.servers.set(`${host}:${port}`, server);
  }

  /** Finds the members that opened connections. This is slow, and most connections close before any partition. */
  identify(connections) {
    if (this.cut.size === 0) return;
    // No link forwards meanwhile. On a busy machine, a lookup for each connection takes long enough to cause a failover.
    const owners = socketOwners(this.members);
    for (const connection of connections) {
      const { remoteAddress, remotePort, localAddress, localPort } = connection.near;
      connection.from ??= owners.get(`${remoteAddress}:${remotePort} ${localAddress}:${localPort}`);
    }
  }

  /** Lets a connection flow, or holds back its data and its closing: neither side is notified of the partition. */
  regulate(connection) {
    const { to, near, far } = connection;
    const isCut = connection.from !== to && [connection.from, to].some((id) => this.cut.has(id));
    for (const socket of [near, far]) isCut ? socket.pause() : socket.resume();
    connection.isCut = isCut;
    if (!isCut) for (const close of connection.closes.splice(0)) close();
  }

  set(id, isCut) {
    if (isCut) this.cut.add(id);
    else this.cut.delete(id);
    this.identify(this.connections);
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

/**
 * Returns the ids of the members by the local and remote address of their sockets. The local port alone is ambiguous:
 * Linux gives one port to connections with different destinations, and keeps closed ones listed for a minute.
 */
function socketOwners(members) {
  const files = new Map([...members].flatMap(([pid, id]) => filesIfRunning(pid).map((file) => [file, id])));
  const owned = tcpSockets().filter(({ file }) => files.has(file));
  return new Map(owned.map(({ file, local, remote }) => [`${local} ${remote}`, files.get(file)]));
}

function filesIfRunning(pid) {
  try {
    return openFilesOf(pid);
  } catch {
    // The process has ended meanwhile.
    return [];
  }
}

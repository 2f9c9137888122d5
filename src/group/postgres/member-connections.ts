import type { Socket } from 'node:net';

/** A member that neither answers nor sends for this many milliseconds loses its connections, and the locks that they hold. */
const TIMEOUT_MS = 10_000;

/** The group, as far as a member needs it to watch the others. */
export interface Peers {
  isMember(number: number): boolean;
  /** Calls `done` with true if the member answers. */
  ping(number: number, done: (isAlive: boolean) => void): void;
}

interface Peer {
  readonly sockets: Map<Socket, number>;
  heardAt: number;
  isPinging: boolean;
}

/** The connections between the primary and other members. Each side closes those of a member that has left or timed out. */
export class MemberConnections {
  readonly #peers: Peers;
  readonly #members = new Map<number, Peer>();

  constructor(peers: Peers) {
    this.#peers = peers;
  }

  add(number: number, socket: Socket): void {
    const peer = this.#members.get(number) ?? { sockets: new Map<Socket, number>(), heardAt: 0, isPinging: false };
    this.#members.set(number, peer);
    peer.heardAt = performance.now();
    peer.sockets.set(socket, 0);
    socket.on('close', () => peer.sockets.delete(socket));
  }

  /** Call it about every second. */
  check(): void {
    const now = performance.now();
    for (const [number, peer] of this.#members) {
      for (const [socket, read] of peer.sockets) {
        if (socket.bytesRead > read) peer.heardAt = now;
        peer.sockets.set(socket, socket.bytesRead);
      }
      if (peer.sockets.size === 0 || !this.#peers.isMember(number)) this.#drop(number, peer);
      else if (peer.heardAt < now && !peer.isPinging) this.#ping(number, peer, now);
    }
  }

  #ping(number: number, peer: Peer, askedAt: number): void {
    peer.isPinging = true;
    this.#peers.ping(number, (isAlive) => {
      peer.isPinging = false;
      if (isAlive) peer.heardAt = performance.now();
      else if (askedAt > peer.heardAt + TIMEOUT_MS) this.#drop(number, peer);
    });
  }

  #drop(number: number, peer: Peer): void {
    for (const socket of peer.sockets.keys()) socket.destroy();
    if (this.#members.get(number) === peer) this.#members.delete(number);
  }
}

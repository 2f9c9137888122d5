import { execFileSync } from 'node:child_process';
import { connect, createServer, type Socket } from 'node:net';

/** The delay in each direction. Without one, replicas would take the link for local. */
const DELAY_MS = 10;

let lastPort = 20_000;
let links = 0;

/** A free port: the network namespace is this benchmark's own. */
export function nextPort(): number {
  return ++lastPort;
}

function nft(command: string): string {
  return `${execFileSync('nft', [command])}`;
}

/** A metered link. The kernel counts its IP packets in both directions. */
export class MeteredLink {
  readonly #counter = `link${++links}`;
  readonly #sockets = new Set<Socket>();
  #isDown = false;

  constructor() {
    nft('add table ip bench; add chain ip bench output { type filter hook output priority 0; }');
    nft(`add counter ip bench ${this.#counter}`);
  }

  get bytes(): number {
    return Number(/bytes (\d+)/.exec(nft(`list counter ip bench ${this.#counter}`))?.[1]);
  }

  set isDown(isDown: boolean) {
    this.#isDown = isDown;
    if (isDown) for (const socket of this.#sockets) socket.destroy();
  }

  /** Counts the packets to and from a port. */
  count(port: number): void {
    for (const end of ['sport', 'dport'])
      nft(`add rule ip bench output tcp ${end} ${port} counter name ${this.#counter}`);
  }

  /** Returns the address at which `port` is reached over this link. */
  to(port: number): string {
    const near = nextPort();
    this.count(near);
    createServer({ noDelay: true }, (socket) => this.#carry(socket, port)).listen(near, '127.0.0.1');
    return `127.0.0.1:${near}`;
  }

  #carry(near: Socket, port: number): void {
    if (this.#isDown) return void near.destroy();
    const far = connect({ port, host: '127.0.0.1', noDelay: true });
    for (const [from, to] of [
      [near, far],
      [far, near],
    ] as const) {
      this.#sockets.add(from);
      from.on('error', () => undefined).on('data', (bytes) => setTimeout(() => to.write(bytes), DELAY_MS));
      from.once('close', () => {
        this.#sockets.delete(from);
        setTimeout(() => to.end(), DELAY_MS);
      });
    }
  }
}

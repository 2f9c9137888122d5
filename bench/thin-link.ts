import { once } from 'node:events';
import { type AddressInfo, connect, createServer, type Server, type Socket } from 'node:net';

/* A link between processes, as a proxy: it has a rate and a delay, which all its connections share. It loses no packets. */

export interface LinkSpeed {
  readonly bytesPerSecond: number;
  readonly roundTripMs: number;
}

export type Side = 'site' | 'office';

/** An empty packet closes its connection, after the bytes before it have arrived. */
const END = Buffer.alloc(0);
const TICK_MS = 5;
/** The connections take turns in packets of this part of a second, or of the smallest size. */
const PACKETS_PER_SECOND = 1_000;
const PACKET_BYTES_MIN = 256;

/** One direction of a link. */
class Lane {
  readonly #speed: LinkSpeed;
  /** The bytes that wait for each socket. Its place in the map is its turn. */
  readonly #queues = new Map<Socket, Buffer[]>();
  readonly #travelling: { readonly to: Socket; readonly packet: Buffer; readonly at: number }[] = [];
  /** When the last packet has left. */
  #freeAt = 0;
  bytes = 0;

  constructor(speed: LinkSpeed) {
    this.#speed = speed;
  }

  send(to: Socket, data: Buffer): void {
    if (this.#queues.size === 0) this.#freeAt = Math.max(this.#freeAt, performance.now());
    const queue = this.#queues.get(to);
    if (queue === undefined) this.#queues.set(to, [data]);
    else queue.push(data);
  }

  /** Sends the packets whose turn has come. A late tick sends more, so a busy machine does not lower the rate. */
  transmit(): void {
    const { bytesPerSecond, roundTripMs } = this.#speed;
    const now = performance.now();
    for (const [to, queue] of this.#queues) {
      if (this.#freeAt > now) return;
      this.#queues.delete(to);
      if (to.destroyed) continue;
      const data = queue.shift() as Buffer;
      const packet = data.subarray(0, Math.max(PACKET_BYTES_MIN, bytesPerSecond / PACKETS_PER_SECOND));
      if (packet.length < data.length) queue.unshift(data.subarray(packet.length));
      if (queue.length > 0) this.#queues.set(to, queue);
      this.#freeAt += (1_000 * packet.length) / bytesPerSecond;
      this.bytes += packet.length;
      this.#travelling.push({ to, packet, at: this.#freeAt + roundTripMs / 2 });
    }
  }

  deliver(): void {
    const now = performance.now();
    const due = this.#travelling.findIndex(({ at }) => at > now);
    for (const { to, packet } of this.#travelling.splice(0, due < 0 ? this.#travelling.length : due))
      if (packet.length === 0) to.end();
      else if (to.writable) to.write(packet);
  }
}

/** The link between a site and an office. */
export class ThinLink {
  readonly #speed: LinkSpeed;
  readonly #lanes: Readonly<Record<Side, Lane>>;
  readonly #servers: Server[] = [];
  readonly #sockets = new Set<Socket>();
  readonly #timer: NodeJS.Timeout;
  /** When the site first connected since the last `stopClock`. */
  #usedAt: number | null = null;

  constructor(speed: LinkSpeed) {
    this.#speed = speed;
    this.#lanes = { site: new Lane(speed), office: new Lane(speed) };
    this.#timer = setInterval(() => {
      for (const lane of Object.values(this.#lanes)) {
        lane.transmit();
        lane.deliver();
      }
    }, TICK_MS);
  }

  /** The bytes that the link has carried in its busier direction. */
  get bytes(): number {
    return Math.max(this.#lanes.site.bytes, this.#lanes.office.bytes);
  }

  /** The seconds since the site first connected, which leave out the start of its process. */
  get seconds(): number {
    return this.#usedAt === null ? 0 : (performance.now() - this.#usedAt) / 1_000;
  }

  /** Opens a port that leads across the link, to a port at that side. */
  portTo(side: Side, port: number): Promise<number> {
    const { site, office } = this.#lanes;
    const [there, back] = side === 'office' ? [office, site] : [site, office];
    return this.#listen((near) => {
      if (side === 'office') this.#usedAt ??= performance.now();
      const far = connect({ host: '127.0.0.1', port, noDelay: true });
      this.#carry(far, near, back);
      this.#carry(near, far, there);
      // The handshake of TCP takes a round trip.
      near.pause();
      setTimeout(() => near.resume(), this.#speed.roundTripMs);
    });
  }

  /** Opens a port that leads nowhere, like the address of a machine behind NAT. */
  closedPort(): Promise<number> {
    return this.#listen((socket) => socket.destroy());
  }

  /** Breaks all connections, and loses what they have in flight. */
  cut(): void {
    for (const socket of this.#sockets) socket.destroy();
  }

  /** Resets `seconds`, and stops them until the site connects again. */
  stopClock(): void {
    this.#usedAt = null;
  }

  close(): void {
    clearInterval(this.#timer);
    for (const server of this.#servers) server.close();
    this.cut();
  }

  async #listen(accept: (socket: Socket) => void): Promise<number> {
    const server = createServer({ noDelay: true }, accept);
    this.#servers.push(server);
    await once(server.listen(0, '127.0.0.1'), 'listening');
    return (server.address() as AddressInfo).port;
  }

  #carry(from: Socket, to: Socket, lane: Lane): void {
    this.#sockets.add(from);
    from.on('data', (data: Buffer) => lane.send(to, data)).on('error', () => undefined);
    from.on('close', () => {
      this.#sockets.delete(from);
      lane.send(to, END);
    });
  }
}

import { BlockList } from 'node:net';
import type { NetworkInterfaceInfoIPv4 } from 'node:os';
import multicastDns from 'multicast-dns';
import type { Address } from '../../base/address.js';
import { messageOf } from '../../base/errors.js';
import type { ReplicaId } from '../../base/ids.js';
import { backoffMs } from '../../base/retry/backoff.js';
import type { Cancel, Timers } from '../../base/time.js';
import { type Announcement, announcementsIn, goodbyeOf, oneShotReply, recordsOf, SERVICE } from './announcements.js';

/** The delay before the second announcement. It doubles each time, up to the maximum. */
const ANNOUNCE_MS = 1_000;
const ANNOUNCE_MS_MAX = 60_000;
/** RFC 6762 allows one multicast of a record in a second. */
const ANSWER_MS_MIN = 1_000;
/** How long a stopping replica waits for its goodbye to be sent. */
const GOODBYE_MS = 500;
const MDNS_PORT = 5353;
/** The most one-shot queries that are answered in a second. Their source address may be forged. */
const ONE_SHOTS_MAX = 20;

export interface BeaconParts {
  readonly own: () => Announcement;
  readonly onHeard: (id: ReplicaId, address: Address) => void;
  readonly timers: Timers;
}

/** Announces a replica by multicast DNS at one address of one interface, and reports the others of its cluster there. */
export class Beacon {
  /** Why the socket does not work; null if it does, as far as is known. */
  failure: string | null = null;
  readonly #host: string;
  readonly #parts: BeaconParts;
  readonly #socket: multicastDns.MulticastDNS;
  #cancelRound: Cancel | null = null;
  /** Set for a second after each announcement. */
  #cancelPause: Cancel | null = null;
  #isAsked = false;
  /** The records of the last announcement; null before the first. */
  #announced: ReturnType<typeof recordsOf> | null = null;
  #oneShots = 0;
  #cancelCount: Cancel | null = null;

  constructor({ address, cidr }: NetworkInterfaceInfoIPv4, parts: BeaconParts) {
    this.#host = address;
    this.#parts = parts;
    // Every socket on the port receives the packets of all interfaces, and unicast ones from anywhere.
    const subnet = new BlockList();
    subnet.addSubnet(address, Number(cidr?.split('/')[1] ?? 32));
    this.#socket = multicastDns({ interface: address, bind: '0.0.0.0' });
    this.#socket.on('error', (error) => this.#note(error));
    this.#socket.on('warning', (error) => {
      // The other warnings are about malformed packets.
      if ('syscall' in error) this.#note(error);
    });
    this.#socket.on('ready', () => this.#round(ANNOUNCE_MS));
    this.#socket.on('query', ({ id, questions = [] }, from) => {
      if (!subnet.check(from.address)) return;
      const records = recordsOf(parts.own(), address);
      const asked = questions.filter(({ name }) => records.some((record) => record.name === name.toLowerCase()));
      if (asked.length === 0) return;
      if (from.port === MDNS_PORT) return this.#announce();
      // Sending to port 0 throws. A failure to reach one resolver says nothing about the socket.
      if (from.port === 0 || !this.#mayAnswerOneShot()) return;
      this.#socket.respond({ id, questions: asked, ...oneShotReply(records, asked) }, from, () => undefined);
    });
    this.#socket.on('response', ({ answers = [], additionals = [] }, from) => {
      if (!subnet.check(from.address)) return;
      for (const { cluster, id, port } of announcementsIn([...answers, ...additionals])) {
        // The sender's address, not the A record, so that an announcement cannot direct a replica to another machine.
        if (cluster === parts.own().cluster) parts.onHeard(id, { host: from.address, port });
      }
    });
  }

  close(): void {
    this.#silence();
    this.#socket.destroy();
  }

  /** Says goodbye, and closes. Otherwise browsers would list the replica until its records expire. */
  async leave(): Promise<void> {
    this.#silence();
    const records = this.#announced;
    if (records !== null)
      await new Promise<void>((resolve) => {
        const cancel = this.#parts.timers.after(GOODBYE_MS, resolve);
        this.#socket.respond(goodbyeOf(records), () => {
          cancel();
          resolve();
        });
      });
    this.#socket.destroy();
  }

  #silence(): void {
    this.#cancelRound?.();
    this.#cancelPause?.();
    this.#cancelCount?.();
    for (const event of ['ready', 'query'] as const) this.#socket.removeAllListeners(event);
  }

  /** Asks for the others only at first. After that their own periodic announcements suffice. */
  #round(delayMs: number): void {
    this.#announce();
    if (delayMs < ANNOUNCE_MS_MAX) this.#socket.query([{ name: SERVICE, type: 'PTR' }], (error) => this.#note(error));
    this.#cancelRound = this.#parts.timers.after(delayMs, () => this.#round(backoffMs(delayMs, 1, ANNOUNCE_MS_MAX)));
  }

  #announce(): void {
    this.#isAsked = this.#cancelPause !== null;
    if (this.#isAsked) return;
    this.#announced = recordsOf(this.#parts.own(), this.#host);
    this.#socket.respond(this.#announced, (error) => this.#note(error));
    this.#cancelPause = this.#parts.timers.after(ANSWER_MS_MIN, () => {
      this.#cancelPause = null;
      if (this.#isAsked) this.#announce();
    });
  }

  #mayAnswerOneShot(): boolean {
    if (this.#oneShots === 0)
      this.#cancelCount = this.#parts.timers.after(ANSWER_MS_MIN, () => {
        this.#oneShots = 0;
      });
    return ++this.#oneShots <= ONE_SHOTS_MAX;
  }

  #note(error: Error | null | undefined): void {
    if (error != null) this.failure = `${this.#host}: ${messageOf(error)}`;
  }
}

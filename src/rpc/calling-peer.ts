import type { Socket } from 'node:net';
import { type Origin, type ReplicaId, replicaIdOf } from '../base/ids.js';
import type { Principal } from '../base/principal.js';
import { carrierOf } from '../net/carrier.js';
import type { TrafficMeter } from '../net/traffic-meter.js';
import type { Method } from './services.js';

/** From this edition on, a replica names itself in its calls for the content of attachments. */
const NAMING_EDITION = 7;

/** What a server needs to know of the linked peers, to attribute their connections. */
export interface LinkedPeers {
  /** The meter for a connection from a replica; undefined if that is not linked. */
  from(peer: ReplicaId): TrafficMeter | undefined;
  /** Records the host from which a peer will ask for content without naming itself; null if it names itself. */
  noteUnnamed(peer: ReplicaId, host: string | null): void;
  /** The only such peer at the host; undefined if there is none, or several. */
  unnamedAt(host: string): ReplicaId | undefined;
}

/** The fields of a request that say who makes it. */
interface Naming {
  readonly from?: Origin;
  readonly edition?: number;
  readonly replicates?: boolean;
}

export function isContentCall({ call }: Pick<Method<unknown, unknown>, 'call'>): boolean {
  return call === 'readAttachment' || call === 'writeAttachment' || call === 'missingAttachments';
}

/** Attributes a server's connection to the linked peer that has opened it, whose link then counts and limits it. */
export class CallingPeer {
  readonly #socket: Socket;
  readonly #peers: LinkedPeers | undefined;
  #id: ReplicaId | undefined;
  #count: (() => void) | undefined;
  /** True if the connection is a replica's, for content; null before the first call. That of a backup begins otherwise. */
  #carriesContent: boolean | null = null;

  constructor(socket: Socket, principal: Principal, peers: LinkedPeers | undefined) {
    this.#socket = socket;
    this.#peers = peers;
    if (principal.kind === 'replica') this.#attribute(principal.id as ReplicaId);
  }

  /** Undefined unless the client is known to be a linked replica. */
  get id(): ReplicaId | undefined {
    return this.#id;
  }

  /** Call it whenever data has arrived. */
  countTraffic(): void {
    this.#count?.();
  }

  /** Learns what a call says about its sender. Only without TLS does the caller's word count. */
  called(method: Method<unknown, unknown>, request: unknown, principal: Principal): void {
    this.#carriesContent ??=
      method.call === 'missingAttachments' ||
      (method.call === 'readAttachment' && (request as Naming).replicates === true);
    if (!method.usesDeltas && !isContentCall(method)) return;
    // A certificate may have named the peer before it was linked.
    if (principal.kind === 'replica') this.#attribute(principal.id as ReplicaId);
    if (principal.kind !== 'anybody') return;
    const { from, edition } = request as Naming;
    if (from === undefined) {
      const host = this.#carriesContent && this.#id === undefined ? this.#host : null;
      if (host !== null) this.#attribute(this.#peers?.unnamedAt(host));
      return;
    }
    const peer = replicaIdOf(from);
    this.#attribute(peer);
    if (method.call === 'pull' && edition !== undefined)
      this.#peers?.noteUnnamed(peer, edition < NAMING_EDITION ? this.#host : null);
  }

  get #host(): string | null {
    return carrierOf(this.#socket).remoteAddress ?? null;
  }

  #attribute(peer: ReplicaId | undefined): void {
    if (this.#id !== undefined || peer === undefined) return;
    this.#count = this.#peers?.from(peer)?.watch(this.#socket);
    if (this.#count !== undefined) this.#id = peer;
  }
}

import { RECORD_KEY } from '../postgres/failover/record.js';
import type { MemberNumber } from '../raft/entry.js';
import type { GroupHost } from './host.js';

const SERVICES = ['sql', 'postgres'] as const;

/** An optional part of a member, named as its option. It works only while the leader runs it. */
export type Service = (typeof SERVICES)[number];

type Host = Pick<GroupHost, 'members' | 'isWitness' | 'sql' | 'nodes'>;

/** Tracks which members run which services, from their probes. */
export class Services {
  readonly #own: readonly Service[];
  /** Null for a peer whose release does not report them. */
  readonly #reported = new Map<MemberNumber, readonly string[] | null>();

  constructor(own: readonly Service[]) {
    this.#own = own;
  }

  reported(peer: MemberNumber, services: readonly string[] | undefined): void {
    this.#reported.set(peer, services ?? null);
  }

  /** Returns the services that this member does not run, although another one does or the group has SQL databases. */
  missing(host: Host): readonly Service[] {
    if (host.isWitness) return [];
    const holders = [...host.members].filter(([, { part }]) => part !== 'witness');
    // The primary record is permanent, so alone it does not show that PostgreSQL is still wanted.
    const isUsed = (service: Service): boolean =>
      (service === 'sql' && hasData(host, service)) || holders.some(([number]) => this.#runs(host, number, service));
    return SERVICES.filter((service) => !this.#own.includes(service) && isUsed(service));
  }

  /**
   * Positive if a peer is a better leader than this member, negative if it is a worse one, and 0 before its first probe.
   * A service with data counts double. All members rank alike, so leadership does not circle.
   */
  advantageOf(host: Host, peer: MemberNumber): number {
    if (!this.#reported.has(peer)) return 0;
    return SERVICES.reduce((sum, service) => {
      const difference = Number(this.#runs(host, peer, service)) - Number(this.#own.includes(service));
      return sum + difference * (hasData(host, service) ? 2 : 1);
    }, 0);
  }

  /** False before the peer's first probe. */
  runsSql(host: Host, peer: MemberNumber): boolean {
    return this.#runs(host, peer, 'sql');
  }

  /** A peer that does not report its services is taken to run those of this member, and those with data. */
  #runs(host: Host, peer: MemberNumber, service: Service): boolean {
    const services = this.#reported.get(peer);
    return services === null
      ? this.#own.includes(service) || hasData(host, service)
      : services?.includes(service) === true;
  }
}

function hasData(host: Host, service: Service): boolean {
  return service === 'sql' ? host.sql.databases().size > 0 : host.nodes('keys').get(RECORD_KEY) != null;
}

/** Returns the options that enable services, such as `--sql and --postgres`. */
export function optionsOf(services: readonly string[]): string {
  return services.map((service) => `--${service}`).join(' and ');
}

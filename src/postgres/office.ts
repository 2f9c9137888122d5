import { randomUUID } from 'node:crypto';
import { promised } from '../base/outcome.js';
import type { GroupCalls, GroupService } from '../group/calls.js';

type Answer = GroupCalls['agree'][1];

/** The agreed key that holds the office. No key of a program begins so. */
export const OFFICE_KEY = '\u0000postgres/office';
const AGREE_MS = 5_000;

/** A place in the write-ahead log of PostgreSQL, in bytes. */
export type Position = number;

/**
 * The office of the primary, as the group has agreed on it. Each change of the primary has a higher epoch, which is also the number
 * of PostgreSQL's timeline. A member that has heard of an epoch takes no more WAL from the primary of an earlier one.
 */
export interface Office {
  readonly epoch: number;
  /** The number of the member that leads; null while the members say how much WAL they have. */
  readonly primary: number | null;
  /** Earlier primaries that may still answer clients. A new one waits until their leases are over. */
  readonly leased: readonly number[];
  /** True once the primary takes standbys, at `port`. */
  readonly isReady: boolean;
  readonly port: number;
  /** True once there is a database. From then on no member makes another one. */
  readonly isFounded: boolean;
  /** The earlier epochs whose WAL the primary has, each with the place up to which it has it. */
  readonly history: readonly (readonly [epoch: number, upTo: Position])[];
  /** The members of whom a majority has each commit. */
  readonly voters: readonly number[];
  /** The settings that `alter system` has made at the primary. The others take them over. */
  readonly settings?: string;
}

/** The office as a member sees it. */
export interface SeenOffice extends Office {
  /** The version of the key. */
  readonly version: number;
}

/** Reads and changes the office in the group. */
export class OfficeKey {
  readonly #group: GroupService;
  readonly #client = `postgres-${randomUUID()}`;
  #clientTime = 0;

  constructor(group: GroupService) {
    this.#group = group;
  }

  /** Calls `seen` at once with the office as this member has it; null if there is none yet. */
  read(seen: (office: SeenOffice | null) => void): void {
    this.#group.readNode({ space: 'keys', path: OFFICE_KEY, at: 'here', isAlone: true, budgetMs: 0 }, (outcome) => {
      const node = outcome.ok ? outcome.value.node : null;
      if (!outcome.ok || node === null) return seen(null);
      seen({ ...(JSON.parse(Buffer.from(node.value).toString()) as Office), version: node.version });
    });
  }

  /** Changes the office, unless it has changed since `before`. Resolves to false then. */
  async change(before: SeenOffice | null, office: Office, budgetMs = AGREE_MS): Promise<boolean> {
    const clientTime = ++this.#clientTime;
    const { version: _, ...value } = office as SeenOffice;
    const bytes = Buffer.from(JSON.stringify(value));
    const change = { kind: 'put', path: OFFICE_KEY, value: bytes, version: before?.version ?? 0 } as const;
    const action = { kind: 'change', space: 'keys', changes: [change] } as const;
    const command = { client: this.#client, clientTime, answered: clientTime, action, budgetMs };
    const { result } = await promised<Answer>((done) => this.#group.agree(command, done));
    return result.kind === 'changed';
  }
}

/** The office without a primary, in a new epoch. `isClosed`: the one that led answers nobody any more. */
export function vacant(office: SeenOffice, isClosed: boolean): SeenOffice {
  const { epoch, primary, leased } = office;
  const others = leased.filter((number) => number !== primary);
  return {
    ...office,
    epoch: epoch + 1,
    primary: null,
    leased: isClosed || primary === null ? others : [...others, primary],
    isReady: false,
  };
}

/** Says how far the data of a member counts. It is on disk before anything rests on it. */
export interface Standing {
  /** The last epoch whose primary it has followed, or was. */
  readonly followed: number;
  /** The epoch whose WAL it takes now, and the place where that begins. Without any of it the data is as old as before. */
  readonly next?: { readonly epoch: number; readonly from: Position };
  /** False while the data is being copied, until it is whole. */
  readonly counts: boolean;
}

/** The epoch of the last WAL that data has, which ends at `at`. */
export function epochAt({ followed, next }: Omit<Standing, 'counts'>, at: Position): number {
  return next !== undefined && at >= next.from ? next.epoch : followed;
}

/** How many of these members are a majority. */
export function majorityOf(voters: readonly number[]): number {
  return Math.floor(voters.length / 2) + 1;
}

/**
 * Returns the voters that decide. Members that were given up for lost cannot say how much WAL they have: once a majority of the
 * voters is no longer in the group, the others decide.
 */
export function decidingVoters(voters: readonly number[], members: readonly number[]): readonly number[] {
  const left = voters.filter((number) => members.includes(number));
  if (left.length >= majorityOf(voters)) return voters;
  return left.length > 0 ? left : members;
}

/** The name by which a PostgreSQL that follows asks for the primary. */
export const FOLLOWER = 'walreceiver';

/** The name under which a member confirms commits. */
export function standbyName(member: number): string {
  return `barista_${member}`;
}

/** Reads a place as PostgreSQL writes it, such as 0/4018058. */
export function readPosition(text: string): Position {
  const [high = '0', low = '0'] = text.split('/');
  return Number.parseInt(high, 16) * 2 ** 32 + Number.parseInt(low, 16);
}

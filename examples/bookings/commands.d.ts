// The types of commands.js.
import type { Store } from 'barista';

/** A handler throws it to refuse its command. The user sees the message. */
export class Refusal extends Error {}

/** The state as a handler sees it. Values are JSON. */
export interface Transaction {
  readonly user: string;
  /** The ID of the command. */
  readonly id: string;
  get<Value = unknown>(key: string): Promise<Value | undefined>;
  put(key: string, value: unknown): void;
  delete(key: string): void;
}

/** The type of `args` binds only your own calls of `submit`. Users can send anything, so a handler must validate them. */
export type Handler<Args = never, Result = unknown> = (tx: Transaction, args: Args) => Result | Promise<Result>;
export type Handlers = Readonly<Record<string, Handler>>;

export type Verdict<Result = unknown> =
  | { readonly state: 'accepted'; readonly result: Result; readonly reason?: undefined }
  | { readonly state: 'refused'; readonly reason: string; readonly result?: undefined };

export type Outcome<Result = unknown> =
  /** `number` counts the decisions, and `at` is the primary's time in Unix milliseconds. */
  | (Verdict<Result> & { readonly number: number; readonly at: number })
  | { readonly state: 'rejected'; readonly reason: string; readonly result?: undefined }
  | { readonly state: 'tentative' | 'expired' | 'unknown'; readonly reason?: undefined; readonly result?: undefined };

export interface Command {
  readonly user: string;
  readonly id: string;
  readonly name?: string;
  readonly args?: unknown;
}

export interface Views {
  readonly committed: Map<string, unknown>;
  readonly tentative: Map<string, unknown>;
  /** `expected` is undefined for a command that has no handler here. */
  readonly pending: (Omit<Command, 'user'> & { readonly expected: Verdict | undefined })[];
}

export interface Commands<All extends Handlers> {
  /** Stores a command, also while offline. Resolves to its ID. */
  submit<Name extends keyof All & string>(name: Name, args: Parameters<All[Name]>[1]): Promise<string>;
  outcome<Name extends keyof All = keyof All>(id: string): Promise<Outcome<Awaited<ReturnType<All[Name]>>>>;
  views(): Promise<Views>;
  /** Needs a device or an embedded replica. Returns a function that stops it. */
  live(show: (views: Views) => void, onError?: (error: unknown) => void): () => void;
}

/** The commands of one user. `store` is a session or a device. */
export function openCommands<All extends Handlers>(store: Store, user: string, handlers: All): Commands<All>;

/** The result of `authorize` for a user. Their device follows `read`. Throws a TypeError for an invalid name. */
export function permissionsOf(user: string | null | undefined): { user: string; read: string[]; write: string[] };

export function execute(
  handler: Handler,
  command: Command,
  read: (key: string) => Promise<unknown>,
): Promise<{ verdict: Verdict; writes: [key: string, value: unknown][]; bug?: unknown }>;

export function sizeOf(value: unknown): number;
export function timeOf(id: string | undefined): number;

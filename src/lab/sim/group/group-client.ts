import { bytesOf, lossyTextOf } from '../../../base/byte-codec.js';
import type { BaristaError } from '../../../base/errors.js';
import type { Random } from '../../../base/random.js';
import type { NodeReply, ProposeRequest } from '../../../group/host/calls.js';
import type { Answer } from '../../../group/machine/group-state.js';
import type { NodeChange } from '../../../group/machine/nodes.js';
import type { GroupChangeEvent, GroupPart, GroupReadEvent, GroupSpace } from '../../check/group/events.js';
import type { GroupAction } from '../actions.js';
import type { ReplicaHost } from '../replica-calls.js';
import type { MemberCalls } from './member-calls.js';
import type { GroupObserver } from './observer.js';

/** The timeout of a call, and that of a change that is abandoned early, in milliseconds. */
const TIMEOUT_MS = 20_000;
const SHORT_TIMEOUT_MS = 2_000;
/** Milliseconds between two calls. */
const PAUSE_MS = 100;
/** One in this many changes is abandoned after the short timeout. Its outcome is then unknown. */
const GIVEN_UP_ONE_OF = 40;
/** The most queued operations. Further ones are dropped. */
const WAITING_MAX = 8;
/** The long-poll timeout of a watch, in milliseconds. */
const WATCH_MS = 30_000;

export interface GroupClientParts {
  readonly host: ReplicaHost;
  readonly calls: MemberCalls;
  readonly observer: GroupObserver;
  readonly random: Random;
}

/**
 * A client of the group. It executes one operation at a time, and retries a change under the same client time until it
 * is acknowledged. It also keeps its session alive, and watches for changes. Every result is recorded.
 */
export class GroupClient {
  readonly #parts: GroupClientParts;
  readonly #waiting: Exclude<GroupAction, { readonly kind: 'watchTree' }>[] = [];
  #isBusy = false;
  #clientTime = 0;
  /** The client id in the group. After its session has closed, the client continues under a new id. */
  #id: string;
  #sessions = 0;
  /** The log index of the last answer. */
  #seen = 0;
  #session: { timeoutMs: number; keptAt: number } | null = null;

  constructor(parts: GroupClientParts) {
    this.#parts = parts;
    this.#id = parts.host.name;
  }

  get isIdle(): boolean {
    return !this.#isBusy && this.#waiting.length === 0;
  }

  do(action: GroupAction): void {
    if (action.kind === 'watchTree') return this.#watch(action.path, null);
    if (this.#waiting.length >= WAITING_MAX) return this.#parts.observer.leftOut();
    this.#waiting.push(action);
    this.#parts.host.process.run(() => this.#next());
  }

  #next(): void {
    if (this.#isBusy) return;
    const action = this.#waiting.shift();
    if (action === undefined) return;
    this.#isBusy = true;
    switch (action.kind) {
      case 'agreedGet':
      case 'agreedKeys':
        return this.#read('keys', action.key, action.mode, action.kind === 'agreedKeys');
      case 'treeList':
        return this.#read('tree', action.path, action.mode, true);
      case 'openSession':
        // The new timeout may apply before the reply arrives.
        if (this.#session !== null) {
          this.#session.timeoutMs = Math.min(this.#session.timeoutMs, action.timeoutMs);
        }
        return this.#propose([{ kind: 'open' }], { kind: 'open', timeoutMs: action.timeoutMs });
      case 'endSession':
        this.#session = null;
        return this.#propose([{ kind: 'end' }], { kind: 'end' });
      default: {
        const parts = partsOf(action);
        const space = action.kind.startsWith('tree') ? 'tree' : 'keys';
        this.#propose(parts, { kind: 'change', space, changes: parts.map(changeOf) });
      }
    }
  }

  #end(): void {
    this.#parts.host.process.soon(() => {
      this.#isBusy = false;
      this.#next();
    });
  }

  /** Proposes a command. Unless it is abandoned, it is retried until it is answered, which checks liveness. */
  #propose(parts: readonly GroupPart[], action: ProposeRequest['action']): void {
    const { host, calls, observer, random } = this.#parts;
    this.#clientTime += 1;
    const clientTime = this.#clientTime;
    const begin = observer.now;
    const space = action.kind === 'change' ? action.space : 'tree';
    const givesUp = random.below(GIVEN_UP_ONE_OF) === 0;
    let request = { client: this.#id, clientTime, answered: clientTime, action, since: this.#seen };
    const { duplicates } = observer;
    let mayHaveRun = false;
    const options = { timeoutMs: givesUp ? SHORT_TIMEOUT_MS : TIMEOUT_MS, onFailure: this.#onFailure };
    const record = (answer: Partial<GroupChangeEvent>): void => {
      const event = { type: 'groupChange', client: request.client, space, begin, end: null, parts, outcome: 'unknown' };
      observer.change({ ...event, ...answer } as GroupChangeEvent);
      this.#end();
    };
    const attempt = (): void =>
      calls.ask('agree', request, options, (outcome, isUnknown) => {
        // A duplicate stands for a retry over another connection, of which a real caller knows.
        mayHaveRun ||= !outcome.ok || isUnknown || observer.duplicates > duplicates;
        if (outcome.ok) {
          const { index, result, isStale = false } = outcome.value;
          this.#seen = index;
          if (isStale) observer.stale();
          if (isStale && !mayHaveRun) {
            request = { ...request, since: index };
            return attempt();
          }
          if (result.kind === 'fault' && result.fault === 'forgotten') return record({});
          if (action.kind === 'open' && request.client === this.#id) this.#begin(action.timeoutMs, begin);
          record({ end: observer.now, ...answerOf(outcome.value) });
          if (action.kind === 'end') this.#becomeAnother();
          return;
        }
        if (givesUp) return record({});
        host.process.after(PAUSE_MS, attempt);
      });
    attempt();
  }

  #read(space: GroupSpace, path: string, at: 'current' | 'here', isList: boolean): void {
    const { host, calls, observer } = this.#parts;
    const begin = observer.now;
    const request = { space, path, at, isAlone: !isList };
    const event = { type: 'groupRead', client: host.name, space, path, at, begin } as const;
    calls.ask('readNode', request, { timeoutMs: TIMEOUT_MS, onFailure: this.#onFailure }, (outcome) => {
      const result = outcome.ok ? shownBy(outcome.value, isList) : ({ outcome: 'failed' } as const);
      observer.read({ ...event, end: observer.now, ...result });
      this.#end();
    });
  }

  #becomeAnother(): void {
    this.#session = null;
    this.#sessions += 1;
    this.#id = `${this.#parts.host.name}/${this.#sessions}`;
  }

  /**
   * Sends heartbeats until the session closes. It may expire only after a full timeout without an acknowledged
   * heartbeat.
   */
  #begin(timeoutMs: number, openedAt: number): void {
    const { host, calls, observer } = this.#parts;
    const isFirst = this.#session === null;
    const session = { timeoutMs, keptAt: openedAt };
    this.#session = session;
    if (!isFirst) return;
    const keep = (): void => {
      const current = this.#session;
      if (current === null) return;
      const begin = observer.now;
      calls.ask('keepSession', { client: this.#id }, { timeoutMs: current.timeoutMs }, (outcome) => {
        if (this.#session === null) return;
        if (outcome.ok) this.#session.keptAt = Math.max(this.#session.keptAt, begin);
        else if (outcome.error.code === 'ERR_SESSION' && this.#session === current) {
          // It was not opened again meanwhile.
          observer.sessionEnded(host.name, observer.now - this.#session.keptAt, this.#session.timeoutMs);
          this.#becomeAnother();
          return;
        }
        host.process.after(outcome.ok ? Math.ceil(this.#session.timeoutMs / 3) : PAUSE_MS, keep);
      });
    };
    host.process.after(Math.ceil(timeoutMs / 3), keep);
  }

  /** Watches a node and its descendants, from the index `from`, or from now if that is null. */
  #watch(path: string, from: number | null): void {
    const { host, calls, observer } = this.#parts;
    const again = (after: number | null): void => {
      host.process.after(PAUSE_MS, () => this.#watch(path, after));
    };
    if (from === null) {
      const request = { space: 'tree', path, at: 'current', isAlone: true } as const;
      return calls.ask('readNode', request, { timeoutMs: TIMEOUT_MS }, (outcome) =>
        again(outcome.ok ? outcome.value.index : null),
      );
    }
    const request = { space: 'tree', path, isDeep: true, after: from, requireLeader: true } as const;
    calls.ask('watchNodes', request, { timeoutMs: 2 * WATCH_MS, waitMs: WATCH_MS }, (outcome) => {
      if (!outcome.ok) return again(from);
      observer.watched(host.name, path, from, outcome.value);
      again(outcome.value.upTo);
    });
  }

  readonly #onFailure = (error: BaristaError): void => this.#parts.observer.failed(this.#parts.host.name, error);
}

function answerOf({ index, result }: Answer): Partial<GroupChangeEvent> {
  if (result.kind === 'fault') {
    return { index, outcome: 'refused', fault: [result.fault, result.at, result.version] };
  }
  return { index, outcome: 'changed', nodes: result.nodes.map(({ path, version }) => [path, version]) };
}

function shownBy({ index, node, children }: NodeReply, isList: boolean) {
  const below = isList ? { below: children } : {};
  if (node === null) return { index, outcome: 'absent', ...below } as const satisfies Partial<GroupReadEvent>;
  return { index, outcome: 'found', value: lossyTextOf(node.value), version: node.version, ...below } as const;
}

type ChangeAction = Exclude<
  GroupAction,
  { readonly kind: 'agreedGet' | 'agreedKeys' | 'treeList' | 'openSession' | 'endSession' | 'watchTree' }
>;

function partsOf(action: ChangeAction): readonly GroupPart[] {
  switch (action.kind) {
    case 'agreedPut': {
      const { key: path, value, version } = action;
      return [{ kind: 'put', path, value, ...expected(version) }];
    }
    case 'agreedDelete':
      return [{ kind: 'remove', path: action.key }];
    case 'agreedBatch':
      return action.keys.map((path) => ({ kind: 'put', path, value: action.value }));
    case 'treeCreate': {
      const { path, value, how } = action;
      const ephemeral = how.startsWith('ephemeral') ? ({ ephemeral: true } as const) : {};
      const numbered = how.endsWith('numbered') ? ({ numbered: true } as const) : {};
      return [{ kind: 'create', path, value, ...ephemeral, ...numbered }];
    }
    case 'treeSet':
      return [{ kind: 'set', path: action.path, value: action.value, ...expected(action.version) }];
    case 'treeRemove':
      return [{ kind: 'remove', path: action.path }];
  }
}

function expected(version: number | null): { readonly version?: number } {
  return version === null ? {} : { version };
}

function changeOf({ kind, path = '', value = '', ephemeral, numbered, ...part }: GroupPart): NodeChange {
  const bytes = bytesOf(value);
  const { version = null } = part;
  switch (kind) {
    case 'create':
      return { kind, path, value: bytes, isEphemeral: ephemeral === true, isNumbered: numbered === true };
    case 'remove':
      return { kind, path, version };
    case 'set':
      return { kind, path, value: bytes, version };
    default:
      return { kind: 'put', path, value: bytes, version };
  }
}

import type { BaristaError } from '../../../base/errors.js';
import { fail, type Outcome, succeed } from '../../../base/outcome.js';
import type { Random } from '../../../base/random.js';
import { forgottenError, type SqlReply, type SqlRequest } from '../../../group/host/calls.js';
import { decodeAnswer, encodeParameters, type SqlAnswer, type SqlValue } from '../../../group/machine/sql-values.js';
import type { Append, ListRead, TransactionEvent } from '../../check/transactions/events.js';
import type { SqlAction } from '../actions.js';
import type { MemberCalls } from '../group/member-calls.js';
import type { GroupObserver } from '../group/observer.js';
import type { ReplicaHost } from '../replica-calls.js';

/** The timeouts of calls, in milliseconds. Each call draws one. */
const TIMEOUTS_MS = [60_000, 8_000];
/** The most queued operations. Further ones are dropped. */
const WAITING_MAX = 4;

export const DATABASE = 'lists';
/** The lists that transactions append to. */
export const LISTS = ['a', 'b', 'c', 'd', 'e'] as const;

/** A row is a list: its items, the sum of their signs, and bytes that make changes large. */
const SETUP =
  'create table if not exists lists(name text primary key, items text not null, sum integer not null, pad text)';
export const SEE = 'select name, items, sum from lists order by name';
const ADD = `insert into lists values (?, ?, ?, ?) on conflict(name) do update
  set items = items || ' ' || excluded.items, sum = sum + excluded.sum, pad = excluded.pad returning name, items, sum`;
/** Statements that append an item, or do nothing if their precondition fails. */
const ADDING = {
  always: ADD,
  new: 'insert into lists values (?, ?, ?, ?) returning name, items, sum',
  alone: 'insert or rollback into lists values (?, ?, ?, ?) returning name, items, sum',
  even: `update lists set items = items || ' ' || new.items, sum = sum + new.sum, pad = new.pad
    from (select ? as name, ? as items, ? as sum, ? as pad) as new
    where lists.name = new.name and length(lists.items) % 2 = 0 returning lists.name, lists.items, lists.sum`,
} as const;
const TIDYING = {
  vacuum: { kind: 'run', text: 'vacuum' },
  index: { kind: 'run', text: 'create index if not exists by_sum on lists(sum, items)' },
  unindex: { kind: 'run', text: 'drop index if exists by_sum' },
  check: { kind: 'check' },
} as const;

export interface SqlClientParts {
  readonly host: ReplicaHost;
  readonly calls: MemberCalls;
  readonly observer: GroupObserver;
  readonly random: Random;
}

type Ask = Pick<SqlRequest, 'kind'> &
  Partial<Pick<SqlRequest, 'text' | 'at'>> & { readonly values?: readonly SqlValue[] };

/** A client id in the group, and its last client time. */
interface Caller {
  readonly id: string;
  time: number;
}

/**
 * A client of an SQL database. It executes one transaction at a time, and retries requests as the library does. Every
 * result is recorded.
 */
export class SqlClient {
  readonly #parts: SqlClientParts;
  readonly #waiting: SqlAction[] = [];
  #isBusy = false;
  #isSetUp = false;
  #callers = 0;
  #caller: Caller;
  #items = 0;
  /** The log index of the last result. */
  #seen = 0;
  /** The id of the leader, according to the last reply that named one. */
  #leader: string | null = null;

  constructor(parts: SqlClientParts) {
    this.#parts = parts;
    this.#caller = this.#newCaller();
  }

  get isIdle(): boolean {
    return !this.#isBusy && this.#waiting.length === 0;
  }

  do(action: SqlAction): void {
    if (this.#waiting.length >= WAITING_MAX) return this.#parts.observer.leftOut();
    this.#waiting.push(action);
    this.#parts.host.process.run(() => this.#next());
  }

  #newCaller(): Caller {
    this.#callers += 1;
    return { id: `${this.#parts.host.name}/sql${this.#callers}`, time: 0 };
  }

  #next(): void {
    if (this.#isBusy) return;
    const action = this.#waiting.shift();
    if (action === undefined) return;
    this.#isBusy = true;
    if (this.#isSetUp) return this.#begin(action);
    this.#ask({ kind: 'run', text: SETUP }, (outcome) => {
      this.#isSetUp = outcome.ok;
      if (outcome.ok) this.#begin(action);
      else this.#end();
    });
  }

  #end(): void {
    this.#parts.host.process.soon(() => {
      this.#isBusy = false;
      this.#next();
    });
  }

  #begin(action: SqlAction): void {
    switch (action.kind) {
      case 'sqlAdd':
        return this.#add(action);
      case 'sqlMove':
        return this.#move(action);
      case 'sqlSee':
        return this.#see(action.mode);
      case 'sqlTidy':
        return this.#ask(TIDYING[action.how], () => this.#end());
    }
  }

  /** Returns a statement that appends an item, and its step. */
  #adding(
    list: string,
    sign: '+' | '-',
    how: keyof typeof ADDING,
    bytes: number,
  ): { readonly ask: Ask; readonly step: Append } {
    this.#items += 1;
    const item = `${this.#parts.host.name}.${this.#items}${sign}`;
    const pad = String.fromCharCode(97 + (this.#items % 26)).repeat(bytes);
    const values = [list, item, sign === '+' ? 1n : -1n, pad];
    return { ask: { kind: 'run', text: ADDING[how], values }, step: { append: list, item } };
  }

  #add({ list, how, bytes }: Extract<SqlAction, { kind: 'sqlAdd' }>): void {
    const { ask, step } = this.#adding(list, '+', how, bytes);
    const record = this.#recorder('current');
    this.#ask(ask, (outcome, isUnknown) => {
      if (!outcome.ok) return record(isUnknown ? 'unknown' : 'failed', [step]);
      const { index, answer } = outcome.value;
      // SQLite refused the statement, or found no such list.
      if (answer.rows.length === 0) return record('failed', [step]);
      record('done', [step, ...this.#readsIn(answer)], index);
    });
  }

  #see(at: SqlRequest['at']): void {
    const record = this.#recorder(at);
    this.#ask({ kind: 'read', text: SEE, at }, (outcome) => {
      if (!outcome.ok) return record('failed', []);
      record('done', this.#allIn(outcome.value.answer), outcome.value.index);
    });
  }

  /** Transfers one unit between two lists, and reads all lists, in one transaction. */
  #move({ list, other, how, pauseMs }: Extract<SqlAction, { kind: 'sqlMove' }>): void {
    const { host } = this.#parts;
    const record = this.#recorder('current');
    const caller = this.#newCaller();
    const steps: (Append | ListRead)[] = [];
    const asks = [this.#adding(list, '-', 'always', 0), this.#adding(other, '+', 'always', 0)];
    const end = (kind: 'commit' | 'rollback'): void =>
      this.#ask(
        { kind },
        (outcome, isUnknown) => {
          if (kind === 'rollback') return record('failed', steps);
          const isDone = outcome.ok && outcome.value.answer.failure === null;
          if (isDone) record('done', steps, outcome.value.index);
          else record(isUnknown ? 'unknown' : 'failed', steps);
        },
        caller,
      );
    const next = (): void => {
      const adding = asks.shift();
      const ask = adding?.ask ?? { kind: 'run', text: SEE };
      if (adding !== undefined) steps.push(adding.step);
      this.#ask(
        ask,
        (outcome) => {
          // A transaction that is not committed has no effect.
          if (!outcome.ok || outcome.value.answer.failure !== null) return end('rollback');
          const { answer } = outcome.value;
          steps.push(...(adding === undefined ? this.#allIn(answer) : this.#readsIn(answer)));
          if (adding === undefined) end(how);
          else host.process.after(pauseMs, next);
        },
        caller,
      );
    };
    this.#ask({ kind: 'begin' }, (outcome) => (outcome.ok ? next() : record('failed', [])), caller);
  }

  #recorder(
    at: SqlRequest['at'],
  ): (outcome: TransactionEvent['outcome'], steps: TransactionEvent['steps'], index?: number) => void {
    const { host, observer } = this.#parts;
    const begin = observer.now;
    return (outcome, steps, index = 0) => {
      const end = outcome === 'unknown' ? null : observer.now;
      const placed = index > 0 ? { index } : {};
      observer.transaction({ type: 'transaction', client: host.name, begin, end, at, steps, outcome, ...placed });
      this.#end();
    };
  }

  #allIn(answer: SqlAnswer): readonly ListRead[] {
    const reads = new Map(this.#readsIn(answer).map((read) => [read.read, read]));
    return LISTS.map((list) => reads.get(list) ?? { read: list, items: [] });
  }

  #readsIn({ rows }: SqlAnswer): readonly ListRead[] {
    return rows.map(([name, text, sum]) => {
      const items = `${text}`.split(' ');
      const expected = items.reduce((total, item) => total + (item.endsWith('+') ? 1 : -1), 0);
      if (sum !== expected) this.#parts.observer.wrong(`list ${name} has the sum ${sum}, and its items ${expected}`);
      return { read: `${name}`, items };
    });
  }

  /** Sends a request with the library's retry policy. `isUnknown`: it may have taken effect, or may still. */
  #ask(
    { kind, text = '', at = 'current', values = [] }: Ask,
    done: (outcome: Outcome<Omit<SqlReply, 'answer'> & { readonly answer: SqlAnswer }>, isUnknown: boolean) => void,
    caller?: Caller,
  ): void {
    const { host, observer, calls, random } = this.#parts;
    const { id: client } = caller ?? this.#caller;
    const begun = caller?.time === 0 || caller === undefined ? 0 : 1;
    const counting = caller ?? this.#caller;
    counting.time += 1;
    const clientTime = counting.time;
    const request = {
      database: DATABASE,
      kind,
      text,
      parameters: encodeParameters(values),
      client,
      clientTime,
      answered: clientTime,
      transaction: begun,
      at,
      after: this.#seen,
      foreignKeys: true,
      looseQuotes: false,
      isAgain: false,
    } as const;
    const options = {
      timeoutMs: TIMEOUTS_MS[random.below(2)] as number,
      onFailure: (error: BaristaError) => observer.failed(host.name, error),
      ...(kind === 'read' ? { pin: { to: null } } : { first: this.#leader }),
    };
    const failed = (error: BaristaError, isUnknown: boolean): void => {
      if (isUnknown && caller === undefined) this.#caller = this.#newCaller();
      done(fail(error), isUnknown);
    };
    const send = (since: number | undefined): void =>
      calls.ask('sql', { ...request, since }, options, (outcome, isUnknown) => {
        if (!outcome.ok) return failed(outcome.error, isUnknown);
        const { index, answer, leader = this.#leader, isStale = false } = outcome.value;
        this.#seen = Math.max(this.#seen, index);
        this.#leader = leader;
        if (!isStale) return done(succeed({ index, answer: decodeAnswer(answer, Number) }), false);
        observer.stale();
        if (isUnknown && kind !== 'begin') failed(forgottenError(), true);
        else send(index);
      });
    const hasSince = begun === 0 ? kind === 'run' || kind === 'begin' : kind === 'commit';
    send(hasSince ? this.#seen : undefined);
  }
}

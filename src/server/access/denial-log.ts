import type { BaristaError } from '../../base/errors.js';
import type { Log, LogFields } from '../../base/log.js';
import type { Done } from '../../base/outcome.js';
import type { Principal } from '../../base/principal.js';
import { printable } from '../../base/printable.js';
import type { Cancel, Timers } from '../../base/time.js';

/** The period to which the limits apply. It starts with its first denial. */
const DENIAL_PERIOD_MS = 60_000;
/** The most lines about one caller in a period. */
export const DENIAL_LINES_MAX = 10;
/** The most authenticated callers that are named in a period, and the most others. */
export const DENIAL_CALLERS_MAX = 100;
/** The most characters of a reason, which may quote the caller's input. */
const REASON_LENGTH_MAX = 400;

interface Caller {
  readonly description: string;
  readonly fields: LogFields;
  /** The messages of this period. */
  readonly logged: Set<string>;
  suppressed: number;
}

/** Logs denied requests at a limited rate, and reports the number of the others at the end of each period. */
export class DenialLog {
  readonly #log: Log;
  readonly #timers: Timers;
  /** By description. They are kept apart so that callers without credentials cannot crowd out the names of users. */
  readonly #authenticated = new Map<string, Caller>();
  readonly #unauthenticated = new Map<string, Caller>();
  /** The denials of callers that did not fit into these tables. */
  #unnamed = 0;
  /** Null between periods. */
  #cancelPeriod: Cancel | null = null;
  #isClosed = false;

  constructor(log: Log, timers: Timers) {
    this.#log = log;
    this.#timers = timers;
  }

  denied(principal: Principal, call: string, { message }: BaristaError): void {
    if (principal.kind === 'user') {
      this.#add(this.#authenticated, `user ${principal.name}`, { user: principal.name }, call, message);
    } else if (principal.kind === 'replica') {
      this.#add(this.#authenticated, `replica ${principal.id}`, { peer: principal.id }, call, message);
    } else this.#add(this.#unauthenticated, 'an anonymous caller', {}, call, message);
  }

  /** `user` is the name in the token; null unless it is certain that this part of the token is no secret. */
  invalidToken(user: string | null, { message }: BaristaError): void {
    const description = user === null ? 'a caller with an unknown token' : `a caller that claims to be user ${user}`;
    this.#add(this.#unauthenticated, description, user === null ? {} : { user }, 'authenticate', message);
  }

  /** Wraps the named methods of a service, whose last two arguments are `done` and the principal. */
  watch<Service extends object>(service: Service, names: readonly (keyof Service & string)[]): Service {
    const answers = names.map((name) => {
      const method = (service[name] as (...args: readonly unknown[]) => void).bind(service);
      const answer = (...args: readonly unknown[]): void => {
        const done = args.at(-2) as Done<unknown>;
        const logging: Done<unknown> = (outcome) => {
          if (!outcome.ok && outcome.error.code === 'ERR_DENIED')
            this.denied(args.at(-1) as Principal, name, outcome.error);
          done(outcome);
        };
        method(...args.with(-2, logging));
      };
      return [name, answer];
    });
    return { ...service, ...Object.fromEntries(answers) };
  }

  close(): void {
    this.#isClosed = true;
    this.#cancelPeriod?.();
    this.#endPeriod();
  }

  #add(callers: Map<string, Caller>, description: string, fields: LogFields, call: string, reason: string): void {
    if (this.#isClosed) return;
    this.#cancelPeriod ??= this.#timers.after(DENIAL_PERIOD_MS, () => this.#endPeriod());
    let caller = callers.get(description);
    if (caller === undefined) {
      if (callers.size >= DENIAL_CALLERS_MAX) {
        this.#unnamed += 1;
        return;
      }
      caller = { description, fields, logged: new Set(), suppressed: 0 };
      callers.set(description, caller);
    }
    const message = printable(`denied "${call}" to ${description}: ${reason.slice(0, REASON_LENGTH_MAX)}`);
    if (caller.logged.size >= DENIAL_LINES_MAX || caller.logged.has(message)) caller.suppressed += 1;
    else {
      caller.logged.add(message);
      this.#log.warn({ audit: 'denied', code: 'ERR_DENIED', ...fields, call }, message);
    }
  }

  #endPeriod(): void {
    this.#cancelPeriod = null;
    for (const callers of [this.#authenticated, this.#unauthenticated]) {
      for (const { description, fields, suppressed } of callers.values()) this.#report(description, fields, suppressed);
      callers.clear();
    }
    this.#report('other callers', {}, this.#unnamed);
    this.#unnamed = 0;
  }

  #report(description: string, fields: LogFields, suppressed: number): void {
    if (suppressed === 0) return;
    const message = `denied requests of ${description} that were not logged in the last minute: ${suppressed}`;
    this.#log.warn({ audit: 'denied', ...fields, suppressed }, printable(message));
  }
}

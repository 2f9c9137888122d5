import { BaristaError } from '../base/errors.js';
import { type Done, promised } from '../base/outcome.js';
import { isReservedKey } from '../base/reserved-keys.js';
import type { Cancel } from '../base/time.js';
import { onAbort } from '../client/on-abort.js';
import { checkOptions, type OptionNames } from '../client/session/call-options.js';
import { checkedMs } from '../client/session/deadline.js';
import { PATCH_VALIDATORS, SAVED_FORMS, UPSERTS } from '../client/session/operations.js';
import { checkPatched } from '../client/session/patch-check.js';
import type { BatchPart } from '../kv/core/messages/messages.js';
import type { KvOperation } from '../kv/machine/kv-operation.js';
import type { DeviceWrite, WaitOptions } from './api.js';
import type { DeviceCore, PartCheck, Parts, WriteNotes } from './core/device-core.js';
import { isRefused, settledOf } from './core/meta.js';
import { isDismissal } from './core/problem-list.js';
import type { View } from './core/view.js';
import { DraftOutcome } from './draft-outcome.js';
import { PROBLEMS_MAX } from './protocol/limits.js';
import type { Answers, Request, WireOperation } from './protocol/messages.js';
import { fromWireError, toWire } from './protocol/values.js';
import { queriesOf } from './query-source.js';

/* The calls of a device's core, as promises with time limits. */

const READ_MS = 10_000;
const WAIT_MS = 60_000;
/** The pause before a request for a write's progress is repeated. */
const ASK_AGAIN_MS = 500;

export const WAIT_OPTIONS: OptionNames<WaitOptions> = { timeoutMs: true, signal: true };

/** Runs `start` within the limits of the options. `start` returns the function that stops it. */
function limited<T>(
  what: string,
  options: WaitOptions,
  defaultMs: number,
  start: (done: Done<T>) => Cancel,
): Promise<T> {
  return new Promise((resolve, reject) => {
    const { timeoutMs = defaultMs, signal } = options;
    const abort = (): void => end(new BaristaError('ERR_ABORTED', 'the caller aborted', { cause: signal?.reason }));
    const expire = (): void => {
      const advice = 'Pending writes stay in the outbox. `device.status` shows the state of the connection.';
      end(new BaristaError('ERR_TIMEOUT', `${what} took more than ${timeoutMs} ms`, { advice }));
    };
    const timer = setTimeout(expire, checkedMs('timeoutMs', timeoutMs));
    let isOver = false;
    let stop: Cancel | null = null;
    const end = (error: BaristaError | null): void => {
      isOver = true;
      clearTimeout(timer);
      stopListening();
      stop?.();
      if (error !== null) reject(error);
    };
    const stopListening = onAbort(signal, abort);
    if (signal?.aborted === true) return abort();
    stop = start((outcome) => {
      if (outcome.ok) resolve(outcome.value);
      end(outcome.ok ? null : outcome.error);
    });
    if (isOver) stop();
  });
}

/** Calls `done` once `check` returns true or an error. It is called now, and after each event, or only each commit. */
function watch(core: DeviceCore, check: () => boolean | BaristaError, done: Done<void>, on?: 'commits'): Cancel {
  const test = (): void => {
    const result = check() || core.closed;
    if (result === null) return;
    stop();
    done(result === true ? { ok: true, value: undefined } : { ok: false, error: result });
  };
  const stop = on === 'commits' ? core.subscribeToCommits(test) : core.subscribe(test);
  test();
  return stop;
}

/** Waits until `check` returns true, or rejects with the error that it returns. */
export async function waitFor(
  core: DeviceCore,
  what: string,
  options: WaitOptions,
  check: () => boolean | BaristaError,
): Promise<void> {
  checkOptions(options, WAIT_OPTIONS, what);
  return limited<void>(what, options, WAIT_MS, (done) => watch(core, check, done));
}

/** Reads one view. If it lacks followed keys, waits for the download while a server may be reachable. */
export async function readView<T>(core: DeviceCore, options: WaitOptions, read: (view: View) => T): Promise<T> {
  const isComing = (error: BaristaError): boolean =>
    error.code === 'ERR_NOT_LOADED' && error.reason === 'downloading' && core.linkState.link !== 'offline';
  let { loaded, denied } = core.meta;
  try {
    return await promised<T>((done) => core.read(read, done));
  } catch (error) {
    if (!(error instanceof BaristaError && isComing(error))) throw error;
    return limited<T>('the first download', options, READ_MS, (done) => {
      const retry = (): void => {
        const isSame = loaded === core.meta.loaded && denied === core.meta.denied;
        if (isSame && core.linkState.link !== 'offline') return;
        ({ loaded, denied } = core.meta);
        core.read(read, (outcome) => (outcome.ok || !isComing(outcome.error)) && done(outcome));
      };
      const stop = core.subscribe(retry);
      retry();
      return stop;
    }).catch((thrown) => {
      throw (thrown as BaristaError).code === 'ERR_TIMEOUT' ? error : thrown;
    });
  }
}

export function ask<R extends Request>(
  core: DeviceCore,
  request: R,
  options: WaitOptions,
): Promise<Answers[R['kind']]> {
  return limited('the request', options, READ_MS, (done) => core.ask(request, done));
}

/** Stores validated operations in the outbox, unless a patch would make a value invalid. */
export function writeParts(
  core: DeviceCore,
  parts: readonly BatchPart<KvOperation>[],
  notes?: WriteNotes,
): Promise<OutboxWrite> {
  if (parts.some(({ key }) => isReservedKey(key))) throw new BaristaError('ERR_INVALID_KEY', 'the key is reserved');
  const saves = parts.map(({ operation }) => SAVED_FORMS.get(operation));
  const wires = parts.map(({ key, operation }, at): Parts[number] => {
    const form = saves[at]?.form;
    const context = form
      ? { form, context: { mayCreate: true } }
      : UPSERTS.has(operation) && { context: { isUpsert: true } };
    return [key, { ...context, ...toWire(operation) } as WireOperation];
  });
  return writeWire(core, wires, { opened: saves.map((it) => it?.opened), ...notes }, checkOf(parts));
}

/** The check that each patch with a validator leaves a valid value. */
export function checkOf(parts: readonly BatchPart<KvOperation>[]): PartCheck {
  return (view, at, number) => {
    const { key, operation } = parts[at] as BatchPart<KvOperation>;
    const codec = PATCH_VALIDATORS.get(operation);
    if (codec)
      checkPatched(codec, { key, operation }, view.valueBefore(key, number + 1), () => view.valueBefore(key, number));
  };
}

/**
 * A retry or dismissal is stored even if the device has too many problems. A retry passes the problem's ID in `settles`,
 * and is made once: further calls return the first write, unless that was refused.
 */
export async function writeWire(
  core: DeviceCore,
  parts: Parts,
  notes: WriteNotes = {},
  check?: PartCheck,
): Promise<OutboxWrite> {
  const id = notes.settles;
  if (id === undefined && core.problems.size - core.problems.lostOperations >= PROBLEMS_MAX && !isDismissal(parts)) {
    const advice = 'Retry or dismiss the entries of device.problems.';
    throw new BaristaError('ERR_OVERLOADED', `the device has ${PROBLEMS_MAX} problems`, { advice });
  }
  const first = (): number | undefined => (id === undefined ? undefined : core.outbox.retryOf(id));
  if (core.outbox.isRefused(first() ?? -1)) return writeWire(core, parts, { ...notes, settles: `${id}\0` }, check);

  const stored = first() ?? promised<number>((done) => core.write(parts, done, check, notes));
  // A bound text field loses its caret unless it has the new value before the input event ends.
  queriesOf(core).flush();
  const number = await stored;
  return new OutboxWrite(core, first() ?? number, parts[0]?.[0]);
}

/** Stands for all writes that servers have accepted so far. */
export function lastWrite(core: DeviceCore): DeviceWrite {
  return new OutboxWrite(core, core.meta.mark);
}

class OutboxWrite implements DeviceWrite {
  readonly #core: DeviceCore;
  readonly #number: number;
  readonly #store: string;
  readonly #key: string;

  constructor(core: DeviceCore, number: number, key = '') {
    this.#key = key;
    this.#core = core;
    this.#number = number;
    this.#store = core.meta.store;
  }

  /** For a draft. */
  outcome(): DraftOutcome {
    return new DraftOutcome(this.#core, this.#key, this.#number);
  }

  async accepted(options: WaitOptions = {}): Promise<void> {
    checkOptions(options, WAIT_OPTIONS, 'accepted');
    return limited<void>('accepted', options, WAIT_MS, (done) => this.#watch(done));
  }

  async replicated(replicas: number, options: WaitOptions = {}): Promise<void> {
    if (!Number.isInteger(replicas) || replicas < 1 || replicas > 16_384) {
      throw new BaristaError('ERR_OPTION', `replicas must be an integer from 1 to 16,384, not ${replicas}`);
    }
    const isEnough = ({ number, holders }: Answers['progress']): boolean =>
      number >= this.#number && holders >= replicas;
    return this.#progress('replicated', { holders: replicas, stable: false }, isEnough, options);
  }

  stable(options: WaitOptions = {}): Promise<void> {
    return this.#progress('stable', { holders: 0, stable: true }, ({ stable }) => stable >= this.#number, options);
  }

  #watch(done: Done<void>): Cancel {
    return watch(this.#core, () => this.#outcome(), done, 'commits');
  }

  #outcome(): boolean | BaristaError {
    const { meta, problems } = this.#core;
    if (meta.store !== this.#store) return BaristaError.of('ERR_OUTCOME', 'the storage of the device was erased');
    const problem = problems.of(this.#number);
    if (problem === undefined && isRefused(meta.refusals, this.#number)) {
      // The problem of a keystroke gives way to that of the next.
      const next = problems.on(this.#key).find(({ kind, number = 0 }) => kind === 'refused' && number > this.#number);
      return fromWireError(next ?? { code: 'ERR_DENIED', message: 'the server refused the write' });
    }
    return problem === undefined ? settledOf(meta) >= this.#number : fromWireError(problem);
  }

  async #progress(
    what: string,
    request: { readonly holders: number; readonly stable: boolean },
    isEnough: (progress: Answers['progress']) => boolean,
    options: WaitOptions,
  ): Promise<void> {
    checkOptions(options, WAIT_OPTIONS, what);
    const core = this.#core;
    return limited<void>(what, options, WAIT_MS, (done) => {
      let stop: Cancel | null = null;
      const poll = (): void => {
        let timer: ReturnType<typeof setTimeout> | undefined;
        const cancel = core.ask({ kind: 'progress', ...request }, (outcome) => {
          if (core.closed !== null) done({ ok: false, error: core.closed });
          else if (outcome.ok && isEnough(outcome.value)) done({ ok: true, value: undefined });
          else timer = setTimeout(poll, ASK_AGAIN_MS);
        });
        stop = () => {
          cancel();
          clearTimeout(timer);
        };
      };
      const unwatch = this.#watch((outcome) => (outcome.ok ? poll() : done(outcome)));
      return () => {
        unwatch();
        stop?.();
      };
    });
  }
}

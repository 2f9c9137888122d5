import { resolve } from 'node:path';
import { pathToFileURL } from 'node:url';
import { textOf } from '../../base/byte-codec.js';
import { BaristaError, messageOf } from '../../base/errors.js';
import { parseLimited } from '../../base/json-scanner.js';
import type { Log } from '../../base/log.js';
import { type Done, fail, isRefused, succeed } from '../../base/outcome.js';
import { isReservedKey } from '../../base/reserved-keys.js';
import type { StateMachine } from '../../base/state-machine.js';
import type { Clock } from '../../base/time.js';
import type { BatchPart } from '../../kv/core/messages/messages.js';
import type { ChangeFeeds } from '../../kv/feed/feeds.js';
import type { KvOperation } from '../../kv/machine/kv.js';
import { dismissed } from '../../kv/machine/kv-conflicts.js';
import type { DecodedValue, ProposedChange, ValidateWrite } from './api.js';
import { isPromise, withinTime } from './hooks.js';
import type { WebGrant } from './http.js';

/** Fails with ERR_DENIED to refuse a write, and with another code if it may be sent again. */
export type Validator = (parts: readonly BatchPart<KvOperation>[], grant: WebGrant, done: Done<void>) => void;

interface Parts {
  readonly feeds: ChangeFeeds;
  readonly machine: StateMachine<KvOperation, Uint8Array>;
  readonly clock: Clock;
  readonly log: Log;
}

/** Adapts a program's hook. One that returns no promise completes at once, so no other write comes between. */
export function validatorOf(hook: ValidateWrite, timeoutMs: number, { feeds, machine, clock, log }: Parts): Validator {
  const read = (key: string): Uint8Array | undefined => {
    const state = feeds.core.reader.claimed;
    if (!state.isReadable) throw new Delay('the replica is catching up');
    const found = isReservedKey(key) ? null : state.read(key, state.entryOf(key), clock.now());
    if (found !== null && isRefused(found)) throw new Delay('the replica lacks a merge procedure');
    return found?.value;
  };
  const get = (key: string): DecodedValue | undefined => decoded(read(key));
  const resultOf = ({ key, operation }: BatchPart<KvOperation>): DecodedValue | undefined => {
    const folding = machine.begin(machine.isBlind(operation) ? undefined : read(key), null);
    const readings = machine.reads(operation).map((other) => ({ value: read(other), lacks: null }));
    // Without `exact`, a patch would round large numbers.
    folding.apply(operation.kind === 'merge' ? { exact: true, ...operation } : operation, 0, readings);
    return decoded(folding.value());
  };
  return (parts, { user, claims }, done) => {
    const decided = (verdict: unknown): void => {
      if (verdict === undefined || verdict === true) done(succeed(undefined));
      else
        done(fail(new BaristaError('ERR_DENIED', typeof verdict === 'string' && verdict !== '' ? verdict : REFUSED)));
    };
    const failed = (thrown: unknown): void => done(fail(errorOf(thrown, log)));
    let verdict: unknown;
    try {
      verdict = hook({ user, claims, changes: parts.map((part) => changeOf(part, get, () => resultOf(part))), get });
    } catch (thrown) {
      return failed(thrown);
    }
    if (isPromise(verdict))
      withinTime(verdict, timeoutMs, () => new Delay(`it took longer than ${timeoutMs} ms`)).then(decided, failed);
    else decided(verdict);
  };
}

const REFUSED = 'the server refused the write';

class Delay extends Error {
  readonly retry = true;
}

function errorOf(thrown: unknown, log: Log): BaristaError {
  const { retry, code } = Object(thrown) as { retry?: unknown; code?: unknown };
  // Only a plain Error is meant for the user. The text of a bug or of a library's error stays in the log.
  const isReason = thrown instanceof Error && thrown.constructor === Error && code === undefined && retry !== true;
  if (isReason || (thrown instanceof BaristaError && code === 'ERR_DENIED'))
    return new BaristaError('ERR_DENIED', thrown.message);
  log.warn({}, `the validate hook failed: ${messageOf(thrown)}`);
  if (retry === true)
    return new BaristaError('ERR_TIMEOUT', 'the server cannot validate the write now; its log has the reason');
  return new BaristaError('ERR_DENIED', 'the server failed to validate the write; its log has the reason');
}

function changeOf(
  { key, operation }: BatchPart<KvOperation>,
  get: (key: string) => DecodedValue | undefined,
  result: () => DecodedValue | undefined,
): ProposedChange {
  const isDismissal = dismissed(operation) !== null;
  const bytes = 'value' in operation ? operation.value : 'bytes' in operation ? operation.bytes : undefined;
  return {
    key,
    kind: isDismissal ? 'dismiss' : operation.kind === 'total' ? 'put' : operation.kind,
    value: isDismissal ? undefined : decoded(bytes),
    by: 'by' in operation ? operation.by : undefined,
    member: 'member' in operation ? operation.member : undefined,
    procedure: 'procedure' in operation && !isDismissal ? operation.procedure : undefined,
    ttlMs: 'ttlMs' in operation ? operation.ttlMs : undefined,
    get current() {
      return get(key);
    },
    get result() {
      return result();
    },
  };
}

/** Decodes on demand. The hook gets copies, so it cannot change what is stored. */
function decoded(bytes: Uint8Array | undefined): DecodedValue | undefined {
  if (bytes === undefined) return undefined;
  let json: { readonly value: unknown } | undefined;
  return {
    get bytes() {
      return new Uint8Array(bytes);
    },
    get text() {
      return textOf(bytes) ?? undefined;
    },
    get json() {
      json ??= { value: jsonOf(textOf(bytes)) };
      return json.value;
    },
  };
}

function jsonOf(text: string | null): unknown {
  try {
    return parseLimited(text ?? '');
  } catch {
    return undefined;
  }
}

/** Loads a hook from the default export of a module. Rejects with ERR_OPTION. */
export async function loadValidate(path: string): Promise<ValidateWrite> {
  try {
    const module: { readonly default?: unknown } = await import(pathToFileURL(resolve(path)).href);
    if (typeof module.default !== 'function') throw new TypeError('its default export is not a function');
    return module.default as ValidateWrite;
  } catch (cause) {
    const advice = 'Specify a JavaScript module whose default export is a function; see docs/operate/web.md.';
    throw new BaristaError('ERR_OPTION', `cannot load the validate hook of ${path}: ${messageOf(cause)}`, {
      cause,
      advice,
    });
  }
}

import { BaristaError, type ErrorCode } from '../../../src/base/errors.js';
import type {
  Bundles,
  Collection,
  Conflicts,
  Counters,
  Scan,
  Session,
  Sessions,
  Sets,
  Watch,
  WriteProgress,
} from '../../../src/client/library.js';

/** A program's handle to a replica, in either world. */
export type Given = Sessions & Bundles & AsyncDisposable & { close(): Promise<void> };

type Face =
  'replica' | 'session' | 'collection' | 'counters' | 'sets' | 'scan' | 'watch' | 'conflicts' | 'write' | 'loop';

type MethodsOf<T> = { [K in keyof T]-?: T[K] extends (...args: never[]) => unknown ? K : never }[keyof T];
/** Each method of an interface, with the interface that it returns, if any. */
type Gives<T> = { readonly [K in MethodsOf<T>]: Face | null };

const REPLICA: Gives<Given> = {
  session: 'session',
  watch: 'watch',
  conflicts: 'conflicts',
  exportBundle: null,
  importBundle: null,
  close: null,
  [Symbol.asyncDispose]: null,
};

const SESSION: Gives<Session> = {
  collection: 'collection',
  counters: 'counters',
  sets: 'sets',
  get: null,
  getMany: null,
  scan: 'scan',
  put: 'write',
  delete: 'write',
  increment: 'write',
  append: 'write',
  addToSet: 'write',
  removeFromSet: 'write',
  putIfAbsent: 'write',
  merge: 'write',
  write: 'write',
  batch: 'write',
  watch: 'watch',
  history: null,
  restore: 'write',
  dismiss: null,
  conflicts: 'conflicts',
  token: null,
};

const COLLECTION: Gives<Collection<string>> = {
  get: null,
  getMany: null,
  scan: 'scan',
  put: 'write',
  putIfAbsent: 'write',
  delete: 'write',
  merge: 'write',
  save: null,
  versionOf: null,
  watch: 'watch',
  conflicts: 'conflicts',
  history: null,
  restore: 'write',
  dismiss: null,
};
/** Beside those of every collection. */
const COUNTERS: Gives<Pick<Counters, 'get' | 'increment'>> = { get: null, increment: 'write' };
const SETS: Gives<Pick<Sets, 'get' | 'addToSet' | 'removeFromSet'>> = {
  get: null,
  addToSet: 'write',
  removeFromSet: 'write',
};

const WATCH: Gives<Watch<string>> = {
  begun: null,
  close: null,
  [Symbol.asyncIterator]: 'loop',
  [Symbol.asyncDispose]: null,
};

const SCAN: Gives<Scan<string>> = { toArray: null, [Symbol.asyncIterator]: 'loop' };
const CONFLICTS: Gives<Conflicts<string>> = { toArray: null, count: null, [Symbol.asyncIterator]: 'loop' };
const WRITE: Gives<WriteProgress> = { replicated: null, stable: null, state: null, effect: null };
const LOOP = { next: null, return: null };

const FACES: Readonly<Record<Face, Readonly<Record<string | symbol, Face | null>>>> = {
  replica: REPLICA,
  session: SESSION,
  collection: COLLECTION,
  counters: COUNTERS,
  sets: SETS,
  scan: SCAN,
  watch: WATCH,
  conflicts: CONFLICTS,
  write: WRITE,
  loop: LOOP,
};

const nameOf = (face: Face, method: string | symbol): string => `${face}.${String(method)}`;

/** The methods of an object and of its classes. */
function methodsOf(object: object): readonly (string | symbol)[] {
  if (object === null || object === Object.prototype) return [];
  const isMethod = (name) => typeof Object.getOwnPropertyDescriptor(object, name).value === 'function';
  const own = Reflect.ownKeys(object).filter((name) => name !== 'constructor' && isMethod(name));
  return [...own, ...methodsOf(Object.getPrototypeOf(object))];
}

/** Every method that a program may call in both worlds. */
export const METHODS: readonly string[] = (Object.keys(FACES) as Face[]).flatMap((face) =>
  Reflect.ownKeys(FACES[face]).map((method) => nameOf(face, method)),
);

/** The methods that these suites leave to another test, such as those that only one world has. */
export const TESTED_ELSEWHERE: Readonly<Record<string, string>> = {
  'replica.serveDevices': 'tests/server/web/serve-devices.test.ts',
  'replica.dropArchived': 'tests/hub/retention.slow.test.ts',
  'replica.keepHistory': 'tests/server/access/history.heavy.test.ts',
  'replica.undo': 'tests/server/access/history.heavy.test.ts',
  'replica.waitForFirstSync': 'tests/system/cut-sync/new-or-not.heavy.test.ts',
  'replica.link': 'tests/client/library/embedded.heavy.test.ts',
  'replica.throttle': 'tests/system/throttle.heavy.test.ts',
  'replica.throttleHub': 'tests/hub/pacing.slow.test.ts',
  'replica.unlink': 'tests/client/library/embedded.heavy.test.ts',
  'replica.status': 'tests/client/library/embedded.heavy.test.ts',
  'replica.initGroup': 'tests/group/sqlite/open-transactions.heavy.test.ts',
  'session.attachments': 'tests/server/attachments/library.slow.test.ts',
  'collection.index': 'tests/client/query/queries.heavy.test.ts',
  'collection.query': 'tests/client/query/queries.heavy.test.ts',
  'collection.count': 'tests/client/query/queries.heavy.test.ts',
  'collection.live': 'tests/client/query/queries.heavy.test.ts',
  'collection.liveCount': 'tests/client/query/queries.heavy.test.ts',
};

/** A protected method, and those that JavaScript gives every generator: from Node.js 24, also `asyncDispose`. */
const NOT_API = [
  'collection.writeKey',
  'loop.throw',
  nameOf('loop', Symbol.asyncIterator),
  nameOf('loop', Symbol.asyncDispose),
];

/** True if a list above has the method. Counters and sets inherit those of every collection. */
export function isListed(method: string): boolean {
  const listed = [...METHODS, ...Object.keys(TESTED_ELSEWHERE), ...NOT_API];
  return listed.includes(method) || listed.includes(method.replace(/^(?:counters|sets)\./, 'collection.'));
}

/** The methods that the programs of one world called, and the error codes that they got. */
export class Reached {
  readonly methods = new Set<string>();
  readonly codes = new Set<ErrorCode>();
  /** The methods that the objects really have. Tests are not type-checked, so only this shows a method that is not listed. */
  readonly offered = new Set<string>();

  /** A proxy that records every call to the object and to the objects that it returns. */
  through<T>(face: Face, given: T): T {
    if (typeof given !== 'object' || given === null) return given;
    for (const name of methodsOf(given)) this.offered.add(nameOf(face, name));
    return new Proxy(given, {
      get: (target, name) => {
        const value: unknown = Reflect.get(target, name, target);
        if (typeof value !== 'function') return value;
        const gives = FACES[face][name];
        if (gives === undefined) return value.bind(target);
        return (...args: unknown[]): unknown => {
          this.methods.add(nameOf(face, name));
          return this.#noting(
            () => Reflect.apply(value, target, args),
            (result) => (gives === null ? result : this.through(gives, result)),
          );
        };
      },
    });
  }

  /** The same promise; the code is noted if it rejects with one. */
  async opening<T>(opened: Promise<T>): Promise<T> {
    return this.#noting(
      () => opened,
      (result) => result,
    ) as Promise<T>;
  }

  #noting(call: () => unknown, give: (result: unknown) => unknown): unknown {
    const fail = (thrown: unknown): never => {
      if (thrown instanceof BaristaError) this.codes.add(thrown.code);
      throw thrown;
    };
    try {
      const result = call();
      return result instanceof Promise ? result.then(give, fail) : give(result);
    } catch (thrown) {
      return fail(thrown);
    }
  }
}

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
  | 'replica'
  | 'session'
  | 'collection'
  | 'counters'
  | 'sets'
  | 'scan'
  | 'watch'
  | 'conflicts'
  | 'write'
  | 'loop';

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
  watch: 'watch',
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

const SCAN: Gives<Scan<string>> = { [Symbol.asyncIterator]: 'loop' };
const CONFLICTS: Gives<Conflicts<string>> = { [Symbol.asyncIterator]: 'loop' };
const WRITE: Gives<WriteProgress> = { replicated: null, stable: null, state: null };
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

/** Every method that a program may call in both worlds. */
export const METHODS: readonly string[] = (Object.keys(FACES) as Face[]).flatMap((face) =>
  Reflect.ownKeys(FACES[face]).map((method) => nameOf(face, method)),
);

/** The methods that the programs of one world called, and the error codes that they got. */
export class Reached {
  readonly methods = new Set<string>();
  readonly codes = new Set<ErrorCode>();

  /** A proxy that records every call to the object and to the objects that it returns. */
  through<T>(face: Face, given: T): T {
    if (typeof given !== 'object' || given === null) return given;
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

import type { SessionOptions } from '../session/calls.js';
import type { Collection, Counters, Sets } from '../session/collection.js';
import type { Session, Sessions } from '../session/session.js';
import type { ValueCodec } from '../session/value-codec.js';
import type { Queryable } from './api.js';

/** A collection of an embedded replica. */
export interface LocalCollection<V, Input = never> extends Collection<V, Input>, Queryable<V> {}

/** A session of an embedded replica. Its collections also have indexes and queries, which read that replica's state. */
export interface LocalSession<V = string, Input = never> extends Session<V, Input> {
  collection(prefix: string): LocalCollection<V, Input>;
  collection<W, WInput = never>(prefix: string, codec: ValueCodec<W, WInput>): LocalCollection<W, WInput>;
  counters(prefix: string): Counters & Queryable<number, number>;
  sets(prefix: string): Sets & Queryable<readonly string[], readonly string[]>;
}

/** Opens sessions of an embedded replica. */
export interface LocalSessions extends Sessions {
  /** Opens a session, or resumes one from a token. Values are strings. */
  session(options?: SessionOptions): LocalSession;
  /** The same, with values converted by `codec`. */
  session<V, Input = never>(
    options: SessionOptions<V> & { readonly codec: ValueCodec<V, Input> },
  ): LocalSession<V, Input>;
}

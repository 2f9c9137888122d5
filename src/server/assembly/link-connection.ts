import type { LinkLimit } from '../../base/flow/link-limit.js';
import type { Done } from '../../base/outcome.js';
import type { Cancel, Timers } from '../../base/time.js';
import type { ImportBatch } from '../../kv/core/messages/bundle.js';
import type { LinkConnection } from '../../kv/core/ports/connections.js';
import { type KvOperation, kvMachine } from '../../kv/machine/kv.js';

/** A value is large from this size on, or if it takes this long at an operator's limit. */
const LARGE_BYTES = 16_384;
const LARGE_MS = 1_000;
/** The second connection closes once it has had no call for this long, in milliseconds. */
const IDLE_MS = 10_000;

type Connection = LinkConnection<KvOperation>;

interface LinkConnectionParts {
  readonly connect: () => Connection;
  readonly limit: () => LinkLimit | undefined;
  readonly timers: Timers;
}

/**
 * The connection of a link. A value is never split, so the push of a large one can occupy it for minutes. Meanwhile pulls and
 * heartbeats use a second connection: the peer's writes keep arriving, and the peer sees that this replica is present.
 */
export function linkConnection({ connect, limit, timers }: LinkConnectionParts): Connection {
  const main = connect();
  let second: Connection | null = null;
  let cancelClosing: Cancel | null = null;
  let isClosed = false;
  /** The calls in flight: the large batches on the main connection, and those on the second. */
  const open = { large: 0, pull: 0, news: 0 };

  const closeSecond = (): void => {
    const closing = second;
    second = null;
    closing?.close();
  };

  const route = <Reply>(kind: 'pull' | 'news', done: Done<Reply>): readonly [Connection, Done<Reply>] => {
    // Pipelined pulls must stay in order.
    if (isClosed || open.large + open.pull === 0) return [main, done];
    cancelClosing?.();
    second ??= connect();
    open[kind] += 1;
    const ended: Done<Reply> = (outcome) => {
      open[kind] -= 1;
      if (!isClosed && open.pull + open.news === 0) cancelClosing = timers.after(IDLE_MS, closeSecond);
      done(outcome);
    };
    return [second, ended];
  };

  return {
    pull: (request, timeoutMs, done) => {
      const [connection, ended] = route('pull', done);
      connection.pull(request, timeoutMs, ended);
    },
    news: (notice, timeoutMs, done) => {
      const [connection, ended] = route('news', done);
      connection.news(notice, timeoutMs, ended);
    },
    beginImport: (offer, timeoutMs, done) => main.beginImport(offer, timeoutMs, done),
    importBatch: (part, timeoutMs, done) => {
      const largeBytes = Math.min(LARGE_BYTES, limit()?.bytesIn(LARGE_MS) ?? LARGE_BYTES);
      if (!hasValueOf(part, largeBytes)) return main.importBatch(part, timeoutMs, done);
      open.large += 1;
      main.importBatch(part, timeoutMs, (outcome) => {
        open.large -= 1;
        done(outcome);
      });
    },
    close: () => {
      isClosed = true;
      cancelClosing?.();
      main.close();
      closeSecond();
    },
  };
}

function hasValueOf({ batch }: ImportBatch<KvOperation>, bytesMin: number): boolean {
  if (!batch.ok) return false;
  const { store, writes } = batch.value;
  return (store?.entries ?? writes).some(({ operation }) => kvMachine.sizeOf(operation) >= bytesMin);
}

import type { ClientId } from '../../../base/ids.js';
import { isRefused } from '../../../base/outcome.js';
import { trackGetMany } from '../../../client/session/bookkeeping.js';
import type { ScanRequest } from '../../../kv/core/messages/read.js';
import { GUARANTEES, Session } from '../../../kv/core/sessions/session.js';
import type { KvOperation } from '../../../kv/machine/kv.js';
import type { SimMachine } from '../sim-machine.js';

const SCAN: ScanRequest = {
  range: { from: null, before: null },
  reverse: false,
  after: null,
  entriesMax: 1,
  hold: false,
  snapshot: null,
  needs: null,
};

/** The users of one replica, who never use another: a session with all guarantees, a query and a device. */
export class Residents {
  readonly #machine: SimMachine;
  readonly #session = new Session<KvOperation>('resident' as ClientId, GUARANTEES);

  constructor(machine: SimMachine) {
    this.#machine = machine;
  }

  /** Lets each user make a request. Returns what was refused; null if all were served. */
  refusal(keys: readonly string[]): string | null {
    const { replica, driver, wallMs } = this.#machine;
    if (replica === null || driver === null) return null;
    const { request, record } = trackGetMany(this.#session, keys);
    const values = replica.reader.readMany(request, wallMs);
    if (isRefused(values) || values.kind === 'missing') return 'a read of its own session';
    record(values);
    if (this.scan() === 'refused') return 'a scan';

    // Devices and live queries get their data from feeds.
    const feed = driver.feeds.follow({ prefixes: keys.slice(0, 1), cursor: null, onChange: () => undefined });
    const page = driver.feeds.next(feed, 1);
    feed.close();
    return page === null ? 'devices and queries' : null;
  }

  /** True if the replica evaluates a check of a key that nobody has written. The check fails, so nothing is written. */
  checksAbsentKey(): boolean {
    const { replica, wallMs } = this.#machine;
    const write = new Session<KvOperation>('checker' as ClientId, []).write('never-written', { kind: 'delete' });
    const reply = replica?.accept({ precondition: () => false, ...write }, wallMs);
    return reply?.kind === 'refused' && reply.code === 'ERR_NODE';
  }

  /** Lists the store, as a new session does. */
  scan(): 'refused' | 'empty' | 'keys' {
    const page = this.#machine.replica?.reader.scan(SCAN, this.#machine.wallMs);
    if (page?.kind !== 'page') return 'refused';
    return page.entries.length === 0 && page.upTo === null ? 'empty' : 'keys';
  }
}

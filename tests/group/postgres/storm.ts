import { setTimeout as pause } from 'node:timers/promises';
import { cancel } from './cancel.js';
import { Outcomes } from './outcomes.js';

/** How long a client may take to find PostgreSQL again, also when a majority was killed on a machine that has much else to do. */
const BACK_MS_MAX = 180_000;

/** The most recent acknowledged rows that a read must show. */
const RECENT = 20;

/** Clients that write and read through all members while these fail, and record their results. */
export class Storm {
  constructor(members, random) {
    this.members = members;
    this.random = random;
    this.acknowledged = new Set();
    this.unknown = new Set();
    this.outcomes = new Outcomes(members);
    this.seen = new Set();
    /** The rows that were acknowledged last. */
    this.answered = [];
    /** The acknowledged rows that a later read did not show. */
    this.stale = [];
    /** The milliseconds from each failure to the next success of the same client. */
    this.gaps = [];
    /** The codes of the errors that clients received. */
    this.codes = new Map();
    this.isOver = false;
    this.hasFailed = false;
    this.next = 0;
  }

  /** Creates the table, and runs clients until `stop`. */
  async begin(clients) {
    const [first] = this.members.ids;
    await this.members.query(first, 'create table storm (id int, client int); create index on storm (id)');
    this.working = Promise.all(Array.from({ length: clients }, (_, n) => this.work(n)));
    this.working.catch(() => {
      this.hasFailed = true;
    });
  }

  async stop() {
    this.isOver = true;
    await this.working;
  }

  async work(number) {
    let client = null;
    let failedAt = null;
    for (let i = number; !this.isOver; i++) {
      const id = this.next++;
      let isSent = false;
      try {
        if (client === null) {
          const through = this.members.ids[i % this.members.ids.length];
          client = await this.members.connect(through);
          client.through = through;
        }
        isSent = true;
        await this.write(client, id, number);
        this.acknowledged.add(id);
        this.answered = [...this.answered, id].slice(-RECENT);
        if (failedAt !== null) this.gaps.push(performance.now() - failedAt);
        failedAt = null;
        if (this.random.below(5) === 0) await this.read(client);
      } catch (error) {
        if (isSent) this.unknown.add(id);
        this.codes.set(error.code ?? error.message, (this.codes.get(error.code ?? error.message) ?? 0) + 1);
        failedAt ??= performance.now();
        if (performance.now() - failedAt > BACK_MS_MAX)
          throw new Error('no client finds PostgreSQL again', { cause: error });
        client?.end().catch(() => undefined);
        client = null;
        await pause(20);
      }
      await pause(this.random.below(10));
    }
    await client?.end().catch(() => undefined);
  }

  /** Reads the newest rows, which must include all that were acknowledged to any client. */
  async read(client) {
    const recent = [...this.answered];
    const from = Math.min(this.next - 10 * RECENT, ...recent);
    const { rows } = await client.query({
      text: 'select id from storm where id >= $1',
      values: [from],
      rowMode: 'array',
    });
    const found = new Set(rows.flat());
    for (const id of found) this.seen.add(id);
    this.stale.push(...recent.filter((id) => !found.has(id)));
  }

  /** Writes one row, in one of several ways; now and then it is cancelled meanwhile. */
  async write(client, id, number) {
    if (this.random.below(10) === 0) void this.cancel(client);
    const insert = { text: 'insert into storm values ($1, $2)', values: [id, number] };
    if (this.random.below(2) === 0) return client.query(insert);
    await client.query('begin');
    await this.outcomes.track(client, id, async () => {
      await client.query(insert);
      await client.query('commit');
    });
  }

  async cancel(client) {
    await pause(this.random.below(5));
    cancel(this.members.running.get(client.through).postgresPort, client);
  }

  get summary() {
    const median = this.gaps.sort((a, b) => a - b)[Math.floor(this.gaps.length / 2)];
    const codes = [...this.codes].map(([code, times]) => `${code} ${times} times`).join(', ');
    return `${this.acknowledged.size} rows; after a failure the next success came in ${Math.round(median)} ms (median); ${this.outcomes.unknown.length} outcomes resolved; ${codes}`;
  }

  /** Returns what is wrong; an empty object if nothing is. */
  async faults() {
    const [first] = this.members.ids;
    const rows = (await this.members.query(first, 'select id from storm')).flat();
    const there = new Set(rows);
    const faults = {
      lost: [...this.acknowledged].filter((id) => !there.has(id)),
      twice: rows.length - there.size,
      stale: this.stale,
      takenBack: [...this.seen].filter((id) => !there.has(id)),
      wrongOutcomes: await this.outcomes.wrong(rows),
      fromNowhere: rows.filter((id) => !this.acknowledged.has(id) && !this.unknown.has(id)),
    };
    return Object.fromEntries(Object.entries(faults).filter(([, found]) => found !== 0 && found.length !== 0));
  }
}

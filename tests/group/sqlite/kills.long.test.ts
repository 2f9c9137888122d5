import { expect, test } from 'vitest';
import { connect } from '../../../src/client/library.js';
import { ORDER_NAMES } from '../../../src/group/raft/election-policy.js';
import { checkHistory } from '../../../src/lab/check/check.js';
import { Servers } from '../host/servers.js';

const ROUNDS = Number(process.env['BARISTA_KILLS'] ?? 6);
const CLIENTS = 6;
const LISTS = ['a', 'b', 'c', 'd'];
const HEADER = { type: 'history', version: 1, tieBreak: 'higher', retryWindow: 0 };

const PATIENT = { timeoutMs: 60_000 };
const APPEND = 'insert into lists(list, item) values (?, ?)';
const SEE = 'select list, item from lists order by number';

const readsIn = (rows) =>
  LISTS.map((read) => ({ read, items: rows.filter(({ list }) => list === read).map(({ item }) => item) }));

/** A client that executes transactions one at a time, and records their results. */
class Recorder {
  constructor(name, db, events) {
    Object.assign(this, { name, db, events, items: 0 });
  }

  append() {
    this.items += 1;
    return { append: LISTS[(this.items * 7) % LISTS.length], item: `${this.name}.${this.items}` };
  }

  async record(at, work) {
    const event = { type: 'transaction', client: this.name, begin: performance.now(), at, steps: [], outcome: 'done' };
    this.events.push(event);
    try {
      await work(event.steps);
    } catch (error) {
      if (error.code === 'ERR_TRANSACTION') event.outcome = 'failed';
      else if (error.code === 'ERR_OUTCOME') await error.retry(PATIENT);
      else throw error;
    }
    event.end = performance.now();
  }

  insert() {
    return this.record('current', async (steps) => {
      const step = this.append();
      steps.push(step);
      await this.db.run(APPEND, [step.append, step.item], PATIENT);
    });
  }

  see(at) {
    return this.record(at, async (steps) => {
      steps.push(...readsIn(await this.db.all(SEE, [], { ...PATIENT, read: at })));
    });
  }

  move() {
    return this.record('current', (steps) =>
      this.db.transaction(async (tx) => {
        for (const [step, amount] of [
          [this.append(), -1],
          [this.append(), 1],
        ]) {
          steps.push(step);
          await tx.run(APPEND, [step.append, step.item]);
          await tx.run('update accounts set amount = amount + ? where list = ?', [amount, step.append]);
        }
        steps.push(...readsIn(await tx.all(SEE)));
      }, PATIENT),
    );
  }
}

/*
 * Clients append to lists and move money continuously while one leader after the other is killed. Their transactions
 * must be serializable, no money may be made or lost, and all members must be equal.
 */
test.each(ORDER_NAMES)(
  '%s: transactions stay strictly serializable while leaders die',
  { timeout: 900_000 },
  async (order) => {
    const servers = new Servers('sql-kills', ['a', 'b', 'c'], ['--sql', '--order', order]);
    const clients = [];
    const events = [];
    try {
      await servers.start();
      await servers.found();
      const open = async (endpoints) => {
        const client = await connect({ endpoints });
        clients.push(client);
        return client.group.sql('bank');
      };
      const all = servers.at.split(',');
      const first = await open(all);
      await first.exec(`create table lists(number integer primary key, list, item unique);
      create table accounts(list primary key, amount); insert into accounts select value, 100 from json_each('${JSON.stringify(LISTS)}')`);
      let isOver = false;
      const answered = () => events.filter(({ end, outcome }) => end !== undefined && outcome === 'done').length;
      const work = Array.from({ length: CLIENTS }, async (_, number) => {
        const db = await open([...all.slice(number % 3), ...all.slice(0, number % 3)]);
        const client = new Recorder(`c${number}`, db, events);
        for (let i = number; !isOver; i++) {
          if (i % 5 < 2) await client.insert();
          else if (i % 5 === 2) await client.move();
          else await client.see(i % 2 === 0 ? 'current' : 'here');
        }
      });
      const failed = Promise.all(work);
      failed.catch(() => {
        isOver = true;
      });
      for (let round = 0; round < ROUNDS && !isOver; round++) {
        const before = answered();
        while (answered() < before + 40 && !isOver) await new Promise((resolve) => setTimeout(resolve, 50));
        const leader = await servers.leader();
        servers.kill(leader);
        const killed = answered();
        while (answered() < killed + 20 && !isOver) await new Promise((resolve) => setTimeout(resolve, 20));
        await servers.restart(leader);
      }
      isOver = true;
      await failed;
      const states = [];
      for (const [i, address] of all.entries()) {
        const db = await open([address]);
        await new Recorder(`end${i}`, db, events).see('current');
        states.push(await db.all(SEE, [], PATIENT));
        expect(await db.get('select sum(amount) as amount from accounts', [], PATIENT)).toEqual({ amount: 400 });
        expect(await db.all('pragma integrity_check', [], PATIENT)).toEqual([{ integrity_check: 'ok' }]);
      }
      expect(states[1]).toEqual(states[0]);
      expect(states[2]).toEqual(states[0]);
      const { violations, checks } = checkHistory({ header: HEADER, events });
      expect(violations).toEqual([]);
      const { looked } = checks.find(({ check }) => check === 'serializable');
      expect(looked).toBeGreaterThan(40 * ROUNDS);
      process.stdout.write(`${looked} transactions over ${ROUNDS} killed leaders\n`);
    } finally {
      for (const client of clients) await client.close();
      await servers.end();
    }
  },
);

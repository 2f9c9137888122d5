import { setTimeout as pause } from 'node:timers/promises';

/** How long the group may take to answer, also when a majority was killed on a machine that has much else to do. */
const ANSWER_MS_MAX = 300_000;

/** Returns the ID of the client's open transaction. */
export async function idOf(client) {
  return (await client.query('select txid_current() as id')).rows[0].id;
}

/** Resolves an unknown outcome as docs/guide/postgres.md says. Returns true if the transaction took effect. */
export async function tookEffect(members, xid) {
  let last = null;
  for (let i = 0, end = performance.now() + ANSWER_MS_MAX; performance.now() < end; i++, await pause(50)) {
    try {
      [[last]] = await members.query(members.ids[i % members.ids.length], `select txid_status(${xid})`);
      if (last !== 'in progress') return last === 'committed';
    } catch (error) {
      if (/is in the future/.test(error.message)) return false;
      last = error.message;
    }
  }
  throw new Error(`transaction ${xid} has no outcome: ${last}`);
}

/** The transactions whose clients have lost their connection. Each one inserts a row with a key of its own. */
export class Outcomes {
  constructor(members) {
    this.members = members;
    this.unknown = [];
  }

  /** Runs `finish`, the rest of the client's open transaction. If that fails, it asks for the outcome at once. */
  async track(client, key, finish) {
    const xid = await idOf(client);
    try {
      return await finish();
    } catch (error) {
      const first = tookEffect(this.members, xid);
      first.catch(() => undefined);
      this.unknown.push({ key, xid, first });
      throw error;
    }
  }

  /** Returns the answers that contradict the table's keys: the first ones, and those after many more transactions. */
  async wrong(keys) {
    const there = new Set(keys);
    const wrong = [];
    for (const { key, xid, first } of this.unknown) {
      const answers = [await first, await tookEffect(this.members, xid)];
      if (answers.some((answer) => answer !== there.has(key))) wrong.push({ key, xid, answers });
    }
    return wrong;
  }
}

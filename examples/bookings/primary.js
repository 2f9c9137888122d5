// Decides the commands of commands.js, at one embedded replica (docs/guide/final-decisions.md).
//
//   primary/appointment   { origin, term }: the replica that decides
//   private/plan          the writes of the next round, which nobody sees until enough replicas have them
//   private/roll-call     written at each start; once it is stable, this replica has the plans of all members
import { binary, json } from 'barista';
import { execute, Refusal, sizeOf, timeOf } from './commands.js';

const APPOINTMENT = 'primary/appointment';
const ROUND = 'primary/round';
const DECIDED = 'private/decided';
const PLAN = 'private/plan';
const COMMAND_KEY = /^([^/]+)\/(\d{14}-[\w-]{1,40})$/;
/** A round is one batch, which also has the keys ROUND and PLAN. */
const PLAN_KEYS_MAX = 126;
const PLAN_BYTES_MAX = 900_000;
/** How long a wait lasts before the status reports it, and the longest pause between two passes. */
const PATIENCE_MS = 2_000;
const HOUR_MS = 3_600_000;

/** Appoints the first primary. Call it once, and never at each start: a replica that has lost its disk looks new. */
export const foundPrimary = (replica) => appoint(replica, true);

/** Appoints this replica in place of the primary. It decides once every member knows that. */
export const takeOver = (replica) => appoint(replica, false);

async function appoint(replica, isFirst) {
  const keys = replica.session().collection('', json());
  const current = await keys.get(APPOINTMENT);
  if (isFirst && current !== undefined) throw new Error('the cluster has a primary; use takeOver');
  if (!isFirst && current === undefined) throw new Error('the replica has not synced with the cluster yet');
  if (current?.origin === replica.origin) return;
  await keys.put(APPOINTMENT, { origin: replica.origin, term: (current?.term ?? 0) + 1 });
}

/** Decides commands while the replica is the primary. Call it at each start. */
export const decideCommands = (replica, handlers, options = {}) => new Primary(replica, handlers, options);

class NotPrimary extends Error {}

class Primary {
  /** `state` is `starting`, `deciding`, `waiting`, `standby`, `failing` or `stopped`. The last four have a `reason`. */
  status = { state: 'starting' };
  #replica;
  #handlers;
  #options;
  #session;
  #keys;
  #stopping = new AbortController();
  #wake;
  /** The appointment and the round on which the current pass relies. */
  #appointment;
  #round;
  /** The last roll call that was answered or waived: `{ term, clockOffset, write, members }`. */
  #heard;
  #isWaived = false;
  #sweptAt = 0;

  constructor(replica, handlers, options) {
    const onStatus = ({ state, reason }) => reason && state !== 'stopped' && console.warn(`${state}: ${reason}`);
    this.#options = { copies: 2, keepMs: 30 * 24 * HOUR_MS, now: Date.now, onStatus, onBug: console.error, ...options };
    this.#replica = replica;
    this.#handlers = handlers;
    this.#session = replica.session({ guarantees: [] });
    this.#keys = this.#session.collection('', json());
    void this.#run();
  }

  /** Waives the current wait for the members. If an absent one has decisions that this replica lacks, they can change. */
  waive() {
    this.#isWaived = this.#heard === undefined;
  }

  stop(reason = 'stop() was called') {
    this.#report('stopped', reason);
    this.#stopping.abort();
    this.#wake();
  }

  #report(state, reason) {
    if (this.#stopping.signal.aborted || (state === this.status.state && reason === this.status.reason)) return;
    this.status = { state, reason };
    this.#options.onStatus(this.status);
  }

  async #run() {
    const wake = () => this.#wake?.();
    const timer = setInterval(wake, PATIENCE_MS).unref();
    const stops = [
      this.#session.collection('command/', binary).live({}, wake, { onError: wake }),
      this.#keys.live(APPOINTMENT, wake, { onError: wake }),
    ];
    while (!this.#stopping.signal.aborted) {
      const woken = new Promise((resolve) => {
        this.#wake = resolve;
      });
      await this.#pass().catch((error) => {
        if (error.code === 'ERR_CLOSED') this.stop('the replica is closed');
        // A check has failed, so the pass relied on an outdated state.
        else if (error.code === 'ERR_NODE') wake();
        else this.#report(error instanceof NotPrimary ? 'standby' : 'failing', error.message);
      });
      await woken;
    }
    clearInterval(timer);
    for (const stop of stops) stop();
  }

  async #pass() {
    this.#appointment = await this.#ownAppointment();
    await this.#hearMembers();

    // An earlier run or primary may have shown this plan's decisions already.
    this.#round = await this.#keys.get(ROUND);
    const unfinished = await this.#keys.get(PLAN);
    if (unfinished !== undefined) await this.#commit(new Map(unfinished), unfinished);

    const lacking = await this.#decideAll();
    await this.#removeOldDecisions();
    if (lacking.length === 0) this.#report('deciding');
    else this.#report('waiting', `some users wait for handlers that this primary lacks: ${JSON.stringify(lacking)}`);
  }

  async #ownAppointment() {
    const appointment = await this.#keys.get(APPOINTMENT);
    const { origin } = this.#replica;
    if (appointment?.origin === origin) return appointment;
    this.#heard = undefined;
    this.#isWaived = false;
    if (appointment === undefined) throw new NotPrimary('no primary is known; in a new cluster, call foundPrimary');
    throw new NotPrimary(
      `the primary is ${appointment.origin}, not ${origin}; if it was lost or restored, call takeOver`,
    );
  }

  /** A disk that has gone back to a snapshot looks like any restart, until a member shows what it has forgotten. */
  async #hearMembers() {
    const { term } = this.#appointment;
    // A virtual machine that resumes from a snapshot does not restart, but its wall clock takes a step.
    const clockOffset = Date.now() - performance.now();
    if (this.#heard?.term !== term || Math.abs(clockOffset - this.#heard.clockOffset) > PATIENCE_MS) {
      this.#heard = undefined;
      const write = await this.#keys.put('private/roll-call', term);
      const why = 'every member must answer after a start, unless it is retired or you call waive()';
      let answered;
      while (!answered && !this.#isWaived) answered = await this.#waitFor(write, why, (limits) => write.stable(limits));
      await this.#ownAppointment();
      this.#heard = { term, write, members: answered?.holders ?? [] };
      this.#isWaived = false;
    }

    this.#heard.clockOffset = clockOffset;
    const { stable, holders } = await this.#heard.write.state();
    if (stable) this.#heard.members = holders;
  }

  /** Resolves to the write's state. After a timeout, it reports who is missing, and resolves to undefined. */
  async #waitFor(write, why, wait) {
    try {
      return await wait({ timeoutMs: PATIENCE_MS, signal: this.#stopping.signal });
    } catch (error) {
      await this.#ownAppointment();
      if (error.code !== 'ERR_TIMEOUT') throw error;
      this.#report('waiting', `${why}; missing: ${(await write.state()).waitsFor.join(', ') || 'another replica'}`);
    }
  }

  async #waitForCopies(write) {
    const { copies } = this.#options;
    const { members } = this.#heard;
    // A later roll call could miss a new replica that some members do not know yet, so its copy does not count.
    const counts = (holder) => members.length < copies || members.includes(holder);
    for (let wanted = copies; ;) {
      const state = await this.#waitFor(write, `a decision needs ${copies} copies`, (it) =>
        write.replicated(wanted, it),
      );
      const { holders, waitsFor } = state ?? (await write.state());
      if (holders.filter((holder) => waitsFor.length === 0 || counts(holder)).length >= copies) return;
      wanted = Math.max(copies, holders.length + 1);
    }
  }

  /** Replicates a plan, and only then applies it. A successor finds the plan, so nothing that was shown is lost. */
  async #commit(plan, stored) {
    if (plan.size === 0) return;
    const { part } = this.#keys;
    const { signal } = this.#stopping;
    // The checks stop a primary that has been replaced, and a second decider at this replica.
    const checks = [part.check(APPOINTMENT, this.#appointment), part.check(ROUND, this.#round)];
    const entries = [...plan].map(([key, value]) => (value === undefined ? [key] : [key, value]));
    const proposal = [...checks, part.check(PLAN, stored), part.put(PLAN, entries)];
    await this.#waitForCopies(await this.#session.batch(proposal, { signal }));
    await this.#ownAppointment();

    const writes = entries.map(([key, value]) => (value === undefined ? part.delete(key) : part.put(key, value)));
    this.#round = (this.#round ?? 0) + 1;
    await this.#session.batch([...checks, ...writes, part.delete(PLAN), part.put(ROUND, this.#round)], { signal });
    plan.clear();
  }

  /** Adds writes that belong together to the plan. If they do not fit, it commits the plan first. */
  async #add(plan, writes) {
    if (plan.size + writes.length > PLAN_KEYS_MAX || sizeOf([...plan, ...writes]) > PLAN_BYTES_MAX)
      await this.#commit(plan);
    for (const [key, value] of writes) plan.set(key, value);
  }

  /** Decides the commands that have arrived, oldest first. Returns some names for which there is no handler. */
  async #decideAll() {
    const rows = await this.#session.collection('command/', binary).scan().toArray();
    const commands = rows.flatMap(commandOf).sort((a, b) => (a.id < b.id ? -1 : 1));
    const plan = new Map();
    const read = async (key) => (plan.has(key) ? plan.get(key) : this.#keys.get(key));
    /** The unknown command of each user. Their later commands may depend on it, so they wait too. */
    const lacking = new Map();

    for (const command of commands) {
      const { user, id, name } = command;
      const removal = [`command/${user}/${id}`, undefined];
      // A command can arrive again after its decision, and even after that has been removed.
      if ((await read(`outcome/${user}/${id}`)) !== undefined || id <= (await read(`outcome/${user}/removed`))) {
        await this.#add(plan, [removal]);
      } else if (lacking.has(user)) continue;
      else if (name !== undefined && !Object.hasOwn(this.#handlers, name)) lacking.set(user, name.slice(0, 80));
      else await this.#add(plan, [removal, ...(await this.#decide(command, read))]);
    }
    await this.#commit(plan);
    return [...new Set(lacking.values())].slice(0, 10);
  }

  /** Returns the writes of a decision. */
  async #decide(command, read) {
    const handler = command.name === undefined ? refuseMalformed : this.#handlers[command.name];
    const { verdict, writes, bug } = await execute(handler, command, (key) => read(`state/${key}`));
    if (bug !== undefined) this.#options.onBug(bug, command);
    const number = ((await read(DECIDED)) ?? 0) + 1;
    return [
      [DECIDED, number],
      [`outcome/${command.user}/${command.id}`, { number, at: this.#options.now(), ...verdict }],
      ...writes.map(([key, value]) => [`state/${key}`, value]),
    ];
  }

  async #removeOldDecisions() {
    const now = this.#options.now();
    if (Math.abs(now - this.#sweptAt) < HOUR_MS) return;
    const plan = new Map();
    for await (const { key, value } of this.#session.collection('outcome/', json()).scan({ snapshot: false })) {
      const [, user, id] = COMMAND_KEY.exec(key) ?? [];
      // An ID from a clock that was ahead must age too. Otherwise the user's next commands would count as removed.
      if (id === undefined || Math.max(value.at, timeOf(id)) > now - this.#options.keepMs) continue;
      const mark = `outcome/${user}/removed`;
      const highest = [id, (await this.#keys.get(mark)) ?? ''].sort().at(-1);
      await this.#add(plan, [
        [`outcome/${key}`, undefined],
        [mark, highest],
      ]);
    }
    await this.#commit(plan);
    this.#sweptAt = now;
  }
}

/** A key that is no command is left alone. A malformed value gives a command without a name. */
function commandOf({ key, value }) {
  const [, user, id] = COMMAND_KEY.exec(key) ?? [];
  if (id === undefined) return [];
  try {
    const { name, args } = json().decode(value);
    return typeof name === 'string' ? { user, id, name, args } : { user, id };
  } catch {
    return { user, id };
  }
}

function refuseMalformed() {
  throw new Refusal('the command is malformed');
}

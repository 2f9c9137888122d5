// Named commands with a final decision, after Bayou's primary commit (docs/guide/final-decisions.md).
// This is the users' side, for sessions and devices. primary.js decides.
//
//   command/USER/ID        { name, args }, until it is decided; the only keys that a user writes
//   outcome/USER/ID        { state, result or reason, number, at }, the final decision
//   outcome/USER/removed   the highest ID whose decision has been removed
//   state/KEY              the committed view
//   primary/round          changes with each batch of decisions
import { json } from 'barista/device';

/** A command's writes, its outcome and the primary's own keys must fit one batch. */
const WRITES_MAX = 120;
const BYTES_MAX = 500_000;
const KEY_LENGTH_MAX = 1_000;
const HANDLER_MS = 10_000;
const VIEW_ATTEMPTS_MAX = 100;

/** A handler throws it to refuse its command. The user sees the message. */
export class Refusal extends Error {}

export const sizeOf = (value) => new TextEncoder().encode(JSON.stringify(value)).length;
export const timeOf = (id) => (/^\d{14}-/.test(id) ? Number(id.slice(0, 14)) : 0);
const copyOf = (value) => (value === undefined ? undefined : JSON.parse(JSON.stringify(value)));

/** The result of `authorize` for a user. Their device follows `read`. */
export function permissionsOf(user) {
  // The keys of "kim/x" would be among those of "kim".
  if (typeof user !== 'string' || !/^[^/]+$/.test(user)) throw new TypeError('a user is a name without "/"');
  const write = [`command/${user}/`];
  return { user, write, read: [...write, `outcome/${user}/`, `state/user/${user}/`, 'state/shared/', 'primary/'] };
}

/** Runs a handler on the state that `read` returns. Resolves to its verdict, its writes, and any `bug` that it threw. */
export async function execute(handler, { user, id, args }, read) {
  const writes = new Map();
  let timer;
  let storeError;
  const checked = (key) => {
    if (typeof key === 'string' && key !== '' && key.length <= KEY_LENGTH_MAX && !/\p{Cs}/u.test(key)) return key;
    throw new Refusal('the command uses an invalid key');
  };
  const failed = (error) => {
    storeError = error;
    throw error;
  };
  const tx = {
    user,
    id,
    get: async (key) => copyOf(writes.has(checked(key)) ? writes.get(key) : await read(key).catch(failed)),
    put: (key, value) => void writes.set(checked(key), copyOf(value)),
    delete: (key) => void writes.set(checked(key), undefined),
  };

  let executed;
  try {
    const timeout = new Promise((_, reject) => {
      timer = setTimeout(() => reject(new Error(`the handler took over ${HANDLER_MS} ms`)), HANDLER_MS);
    });
    const result = copyOf(await Promise.race([handler(tx, copyOf(args)), timeout]));
    if (writes.size > WRITES_MAX || sizeOf([...writes, result]) > BYTES_MAX)
      throw new Refusal('the command is too large');
    executed = { verdict: { state: 'accepted', result }, writes: [...writes] };
  } catch (error) {
    const isRefusal = error instanceof Refusal;
    const reason = isRefusal ? error.message.slice(0, 1_000) : 'the command failed';
    executed = { verdict: { state: 'refused', reason }, writes: [], bug: isRefusal ? undefined : error };
  }
  clearTimeout(timer);

  // A failure of the store is no verdict, even if the handler has caught it.
  if (storeError !== undefined) throw storeError;
  return executed;
}

/** The commands of one user. `store` is a session or a device. */
export function openCommands(store, user, handlers) {
  const [prefix] = permissionsOf(user).write;
  const keys = store.collection('', json());
  const commands = store.collection(prefix, json());
  const removedKey = `outcome/${user}/removed`;
  // A device that has never been online can submit too.
  const local = 'problems' in store ? { partial: true } : {};
  let submitted = Promise.resolve();

  async function append(name, args) {
    if (!Object.hasOwn(handlers, name)) throw new TypeError(`unknown command ${name}`);
    // The primary decides in the order of the IDs, so they must ascend even if the clock is set back.
    const [last] = await commands.scan({ reverse: true, limit: 1, ...local }).toArray();
    const time = Math.max(Date.now(), timeOf(last?.key) + 1, timeOf(await keys.get(removedKey, local)) + 1);
    const id = `${String(time).padStart(14, '0')}-${crypto.getRandomValues(new Uint32Array(2)).join('-')}`;
    await commands.put(id, { name, args });
    return id;
  }

  /** Stores a command, also while offline. Resolves to its ID. */
  function submit(name, args) {
    const id = submitted.then(() => append(name, args));
    submitted = id.catch(() => undefined);
    return id;
  }

  /** Resolves to `{ state }`, with the `result` of an accepted command, or the `reason` for a refused or rejected one. */
  async function outcome(id) {
    const found = await keys.getMany([`outcome/${user}/${id}`, removedKey, prefix + id], local);
    const decision = found.get(`outcome/${user}/${id}`);
    if (decision !== undefined) return decision;
    if (id <= found.get(removedKey)) return { state: 'expired' };
    if (found.has(prefix + id)) return { state: 'tentative' };
    const problem = store.problems?.find(({ kind, writes }) => kind === 'refused' && writes[0]?.key === prefix + id);
    return problem === undefined ? { state: 'unknown' } : { state: 'rejected', reason: problem.error.message };
  }

  /** If a decision arrived between the reads, its command would count twice or not at all. They are then repeated. */
  async function readOneRound() {
    for (let attempt = 0; attempt < VIEW_ATTEMPTS_MAX; attempt++) {
      const round = await keys.get('primary/round', local);
      const committed = new Map();
      for (const part of ['shared/', `user/${user}/`]) {
        const rows = store.collection(`state/${part}`, json()).scan(local);
        for await (const { key, value } of rows) committed.set(part + key, value);
      }
      const waiting = [];
      for await (const { key: id, value } of commands.scan(local))
        if ((await outcome(id)).state === 'tentative') waiting.push({ id, name: value?.name, args: value?.args });
      if (round === (await keys.get('primary/round', local))) return { committed, waiting };
    }
    throw new Error('the state changes faster than it can be read');
  }

  /** Resolves to the committed state, the tentative one with the user's `pending` commands run on it, and those. */
  async function views() {
    const { committed, waiting } = await readOneRound();
    const tentative = new Map(committed);
    const pending = [];
    for (const command of waiting) {
      // A newer version of the application, on another device of the user, may have submitted it.
      const { verdict, writes = [] } = Object.hasOwn(handlers, command.name)
        ? await execute(handlers[command.name], { user, ...command }, async (key) => tentative.get(key))
        : {};
      for (const [key, value] of writes) value === undefined ? tentative.delete(key) : tentative.set(key, value);
      pending.push({ expected: verdict, ...command });
    }
    return { committed, tentative, pending };
  }

  /** Calls `show` with the views, now and after each change. Returns a function that stops it. */
  function live(show, onError = console.error) {
    let [shown, isQueued, isStopped] = [Promise.resolve(), false, false];
    const render = async () => {
      isQueued = false;
      const current = await views();
      if (!isStopped) show(current);
    };
    const changed = () => {
      if (!isQueued) shown = shown.then(render).catch((error) => isStopped || onError(error));
      isQueued = true;
    };
    const stops = [commands, store.collection('primary/')].map((it) => it.live(local, changed, { onError }));
    return () => {
      isStopped = true;
      for (const stop of stops) stop();
    };
  }

  return { submit, outcome, views, live };
}

// The calls from the Hermes VM to scripts/expo/vm.mjs. Requests are printed, and replies are typed into the VM's prompt.
import { fromByteArray, toByteArray } from 'base64-js';

const listeners = new Map();
const jobs = [];
let lastId = 0;

const encode = (_, value) => (value instanceof Uint8Array ? { base64: fromByteArray(value) } : value);
const decode = (_, value) => (value?.base64 === undefined ? value : toByteArray(value.base64));

/** Starts an operation of the host, which calls `listener` with each reply. */
export function start(name, parameters, listener) {
  listeners.set(++lastId, listener);
  globalThis.print(`\n@@${JSON.stringify([lastId, name, parameters], encode)}`);
  return lastId;
}

export const forget = (id) => void listeners.delete(id);

export function call(name, ...parameters) {
  return new Promise((resolve, reject) => {
    const id = start(name, parameters, ({ value, error }) => {
      forget(id);
      if (error === undefined) resolve(value);
      else reject(new Error(error));
    });
  });
}

export const soon = (job) => void jobs.push(job);

/** One turn of the event loop. Without a reply, it only runs the queued jobs. */
globalThis.turn = (reply = '[]') => {
  const [id, result] = JSON.parse(reply, decode);
  soon(() => listeners.get(id)?.(result));
  for (const job of jobs) {
    try {
      job();
    } catch (error) {
      start('fail', [`uncaught: ${error.stack}`]);
    }
  }
  jobs.length = 0;
};

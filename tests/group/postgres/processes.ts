import { readFileSync } from 'node:fs';
import { join } from 'node:path';

/** Returns the ids of a member's PostgreSQL processes whose titles match. Linux only. */
export function processesOf(members, id, title = /^/) {
  const postmaster = Number.parseInt(
    readFileSync(join(members.folder, id, 'postgres/data/postmaster.pid'), 'utf8'),
    10,
  );
  const children = read(`/proc/${postmaster}/task/${postmaster}/children`).split(' ').filter(Boolean).map(Number);
  return [postmaster, ...children].filter((pid) => title.test(read(`/proc/${pid}/cmdline`)));
}

export function signal(pids, name) {
  for (const pid of pids) {
    try {
      process.kill(pid, name);
    } catch (error) {
      if (error.code !== 'ESRCH') throw error;
    }
  }
}

/** Kills a member and all processes of its PostgreSQL at once. */
export function powerOff(members, id) {
  const pids =
    read(join(members.folder, id, 'postgres/data/postmaster.pid')) === '' ? [] : processesOf(members, id, /postgres/);
  members.kill(id);
  signal(pids, 'SIGKILL');
}

/** A file that has vanished is empty. */
function read(path) {
  try {
    return readFileSync(path, 'utf8');
  } catch {
    return '';
  }
}

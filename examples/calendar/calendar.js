#!/usr/bin/env node
import { basename, resolve } from 'node:path';
import { createInterface } from 'node:readline';
import { parseArgs } from 'node:util';
import { openReplica } from 'barista';
import { book, room, wish } from './rooms.js';

/*
 * An offline calendar of meeting rooms. A booking lists its acceptable times. If two bookings want the same time, the
 * earlier write gets it and the other gets its next choice. Every laptop reaches the same result once it has both writes.
 *
 *   node calendar.js DIR --listen 7070 [--peer 127.0.0.1:7071]
 *
 * DIR is the data directory, and its name is the replica ID. Enter one command per line. A time looks like mon-9:30+60.
 *
 *   book ROOM TITLE TIME...  books the first free time, and prints the tentative result
 *   show ROOM                lists the room's meetings, and the bookings that did not fit
 *   sure ROOM                waits until the last booking is stable, so that no other booking can displace it
 */

const USAGE = 'usage: node calendar.js DIR --listen PORT|HOST:PORT [--peer HOST:PORT]... [--insecure]';
const HELP = 'book ROOM TITLE TIME..., show ROOM, sure ROOM';
const DAYS = ['mon', 'tue', 'wed', 'thu', 'fri'];
const DAY_MINUTES = 24 * 60;

/** A time span, in minutes since the start of the week. */
function timeOf(word) {
  const [, day = '', hour, minute = '0', length = '60'] =
    /^(\w{3})-(\d{1,2})(?::(\d\d))?(?:\+(\d{1,3}))?$/.exec(word) ?? [];
  if (!DAYS.includes(day)) throw new Error(`${word} is not a time: use a form like mon-9:30+60`);
  const from = DAYS.indexOf(day) * DAY_MINUTES + Number(hour) * 60 + Number(minute);
  return { from, to: from + Number(length) };
}

function nameOf({ from, to }) {
  const minutes = from % DAY_MINUTES;
  const clock = `${Math.floor(minutes / 60)}:${String(minutes % 60).padStart(2, '0')}`;
  return `${DAYS[Math.floor(from / DAY_MINUTES)]}-${clock}+${to - from}`;
}

class Calendar {
  #rooms;
  #wishes;
  #last = new Map();

  constructor(replica) {
    const session = replica.session();
    this.#rooms = session.collection('room/', room);
    this.#wishes = session.collection('room/', wish); // the same keys: merges write requests, and reads return rooms
  }

  async do(line) {
    const [command, room, ...words] = line.trim().split(/\s+/);
    const isKnown = command === 'book' ? words.length >= 2 : ['show', 'sure'].includes(command) && words.length === 0;
    if (!isKnown || room === undefined) throw new Error(HELP);
    return this[command](room, ...words);
  }

  // The write states the request. The procedure assigns the time, and runs again if an earlier write arrives.
  async book(name, title, ...words) {
    const times = words.map(timeOf);
    this.#last.set(name, await this.#wishes.merge(name, { title, times }, 'book-room@1'));
    const { meetings } = await this.#read(name);
    const had = meetings.find((meeting) => meeting.title === title);
    return [had === undefined ? `${title}: no place` : `${title}: ${nameOf(had)}`];
  }

  async show(name) {
    const { meetings, unplaced } = await this.#read(name);
    return [...meetings.map((it) => `${nameOf(it)} ${it.title}`), ...unplaced.map((title) => `no place: ${title}`)];
  }

  async sure(name) {
    const last = this.#last.get(name);
    if (last === undefined) return ['there is no booking'];
    await last.stable();
    return ['sure'];
  }

  async #read(name) {
    return (await this.#rooms.get(name)) ?? { meetings: [], unplaced: [] };
  }
}

async function main() {
  const { values, positionals } = parseArgs({
    options: {
      listen: { type: 'string' },
      insecure: { type: 'boolean', default: false },
      peer: { type: 'string', multiple: true, default: [] },
    },
    allowPositionals: true,
  });
  const [dir, ...more] = positionals;
  if (dir === undefined || more.length > 0 || values.listen === undefined) throw new Error(USAGE);
  const listen = /^\d+$/.test(values.listen) ? Number(values.listen) : values.listen;
  const name = basename(resolve(dir));
  const options = {
    id: name,
    dataDir: dir,
    listen,
    insecure: values.insecure,
    peers: values.peer,
    cluster: 'calendar',
    procedures: [book],
  };
  const replica = await openReplica(options);
  try {
    console.log(`${name} at ${replica.address.host}:${replica.address.port}`);
    const calendar = new Calendar(replica);
    for await (const line of createInterface({ input: process.stdin })) {
      const lines = await calendar.do(line).catch((error) => [`? ${error.message}`]);
      for (const said of [...lines, '.']) console.log(said);
    }
  } finally {
    await replica.close();
  }
}

main().catch((error) => {
  console.error(error.code === undefined ? error.message : `${error.code}: ${error.message}. ${error.advice}`);
  process.exitCode = 1;
});

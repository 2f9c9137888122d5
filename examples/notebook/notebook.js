#!/usr/bin/env node
import { basename, resolve } from 'node:path';
import { inspectBundle, json, openReplica } from 'barista';

/*
 * A field notebook. Each observer works offline for weeks, and the notebooks sync by bundle files.
 *
 *   node notebook.js DIR write PLACE TEXT    records an observation; the name of DIR identifies the observer
 *   node notebook.js DIR list [PLACE]        lists all observations that this notebook has
 *   node notebook.js DIR give FILE [LAST]    exports a bundle; omits the contents of LAST, a bundle that both sides have
 *   node notebook.js DIR take FILE           imports a bundle from another notebook
 */

const USAGE = 'usage: node notebook.js DIR write PLACE TEXT | list [PLACE] | give FILE [LAST] | take FILE';

const isObservation = (value) => typeof value?.text === 'string' && typeof value?.by === 'string';

const COMMANDS = {
  // Each observation has a unique key, so observers never overwrite each other.
  write: async ({ seen, observer }, place, text) => {
    await seen.put(`${place}/${new Date().toISOString()}/${observer}`, { text, by: observer });
    return [];
  },
  list: async ({ seen }, place) => {
    const lines = [];
    for await (const { key, value } of seen.scan({ prefix: place === undefined ? '' : `${place}/` })) {
      const [where, when] = key.split('/');
      lines.push(`${when} ${where}: ${value.text} (${value.by})`);
    }
    return lines;
  },
  give: async ({ replica }, file, last) => {
    const since = last === undefined ? {} : { since: (await inspectBundle(last)).seen };
    const { entries } = await replica.exportBundle(file, since);
    return [`${entries} entries`];
  },
  take: async ({ replica }, file) => {
    const { from, entries } = await replica.importBundle(file);
    return [`${entries} entries from ${from.split('#')[0]}`];
  },
};

/** The number of arguments of each command. */
const WORDS = { write: [2, 2], list: [0, 1], give: [1, 2], take: [1, 1] };

async function main([dir, command, ...words]) {
  const [min, max] = WORDS[command] ?? [];
  if (dir === undefined || min === undefined || words.length < min || words.length > max) throw new Error(USAGE);
  if (command !== 'give' && command !== 'take' && words[0]?.includes('/'))
    throw new Error('a place must not contain a slash');
  const observer = basename(resolve(dir));
  const replica = await openReplica({ id: observer, dataDir: dir, cluster: 'notebooks' });
  try {
    const seen = replica.session().collection('seen/', json(isObservation));
    for (const line of await COMMANDS[command]({ replica, seen, observer }, ...words)) console.log(line);
  } finally {
    await replica.close();
  }
}

main(process.argv.slice(2)).catch((error) => {
  console.error(error.code === undefined ? error.message : `${error.code}: ${error.message}. ${error.advice}`);
  process.exitCode = 1;
});

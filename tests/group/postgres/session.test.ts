import { once } from 'node:events';
import { buffer } from 'node:stream/consumers';
import { expect, test } from 'vitest';
import { Session } from '../../../src/group/postgres/proxy/session.js';
import { message, socketPair } from './sockets.js';

const query = (text) => message('Q', `${text}\0`);
const parse = (text, name = '') => message('P', `${name}\0${text}\0\0\0`);
const bind = (statement = '', portal = '') => message('B', `${portal}\0${statement}\0\0\0\0\0\0\0`);
const execute = (portal = '') => message('E', `${portal}\0\0\0\0\0`);
const SYNC = message('S');

/** Sends round trips in an open transaction, loses the primary during the last, and returns the code that the client gets. */
async function codeAfter(trips) {
  const [[client, atProxy], [fromProxy, primary]] = [await socketPair(), await socketPair()];
  new Session(atProxy, fromProxy, {});
  const respond = async (status) => {
    primary.write(message('Z', status));
    await once(client, 'data');
  };
  await respond('I');
  const all = [[query('begin')], ...trips];
  for (const trip of all) {
    client.write(Buffer.concat(trip));
    await once(primary, 'data');
    if (trip !== all.at(-1)) await respond('T');
  }
  client.pause();
  primary.destroy();
  return /\0C(\w{5})\0/.exec((await buffer(client)).toString('latin1'))?.[1];
}

test.for([
  ['a commit', [[query('commit')]]],
  ['a rollback with a statement behind it', [[query('rollback; insert into t values (1)')]]],
  ['a commit behind a comment', [[query('/* select */ end')]]],
  ['a commit behind a statement', [[query('insert into t values (1); commit')]]],
  ['a procedure', [[query('call transfer()')]]],
  ['a prepared transaction', [[query("prepare transaction 'x'")]]],
  [
    'an unnamed statement of an earlier round trip',
    [
      [parse('commit'), SYNC],
      [bind(), execute(), SYNC],
    ],
  ],
  [
    'a named statement',
    [
      [parse('commit', 'c'), SYNC],
      [parse('select 1'), bind('c'), execute(), SYNC],
    ],
  ],
  [
    'a portal of an earlier round trip',
    [
      [parse('commit'), bind(), SYNC],
      [parse('select 1'), execute(), SYNC],
    ],
  ],
  [
    'a named portal',
    [
      [parse('commit'), bind('', 'p'), SYNC],
      [parse('select 1'), bind(), execute('p'), SYNC],
    ],
  ],
])('the outcome is unknown if the primary is lost during %s', async ([, trips]) => {
  expect(await codeAfter(trips)).toBe('08007');
});

test.for([
  ['a simple query', [[query('insert into t values (1)')]]],
  ['an extended query', [[parse('update t set n = $1'), bind(), execute(), SYNC]]],
])('a transaction is rolled back if the primary is lost during %s that cannot commit', async ([, trips]) => {
  expect(await codeAfter(trips)).toBe('57P01');
});

const LOCAL = 'set local synchronous_commit = off';

/** The table of the guide's section "Lowering synchronous_commit". */
test.for([
  [true, 'set', [[query('set synchronous_commit to off')], [query('commit')], [query('begin')]]],
  [true, 'set_config with literals', [[query("select set_config('synchronous_commit', 'off', false)")]]],
  [true, 'set local', [[query(LOCAL)]]],
  [false, 'set local in an earlier transaction', [[query(LOCAL)], [query('commit')], [query('begin')]]],
  [false, 'a name that is a parameter', [[parse('select set_config($1, $2, false)'), bind(), execute(), SYNC]]],
  [false, 'pg_settings', [[query("update pg_settings set setting = 'off' where name = 'synchronous_commit'")]]],
  [
    false,
    'set local that an earlier transaction prepared',
    [[parse(LOCAL, 's'), SYNC], [query('commit')], [query('begin')], [bind('s'), execute(), SYNC]],
  ],
])('whether a commit is held is %s after %s', async ([isHeld, , trips]) => {
  const [[client, atProxy], [fromProxy, primary]] = [await socketPair(), await socketPair()];
  const held = new Set();
  const gate = {
    pass: (run) => run(false),
    beginAsynchronous: (session) => held.add(session),
    endAsynchronous: (session) => held.delete(session),
  };
  new Session(atProxy, fromProxy, { gate });
  let status = 'I';
  for (const trip of [[query('begin')], ...trips, [query('commit')]]) {
    primary.write(message('Z', status));
    await once(client, 'data');
    client.write(Buffer.concat(trip));
    await once(primary, 'data');
    status = trip[0].includes('commit\0') ? 'I' : 'T';
  }
  expect(held.size > 0).toBe(isHeld);
  for (const socket of [client, primary]) socket.destroy();
});

import { expect, test } from 'vitest';
import { initFolder } from '../../src/net/tls/authority.js';
import { freshFolder } from '../net/tls/certificates.js';
import { addressOf, Shop } from '../server/access/shop.js';
import { runHere } from './here.js';

const TEXT = 'one\u001b[2J\u009b2J\u007f\r\ntwo';
// biome-ignore lint/suspicious/noControlCharactersInRegex: these must not be printed
const CONTROLS = /[\u0000-\u0008\u000b-\u001f\u007f-\u009f]/;

test('user data is escaped in the output of every command', async () => {
  const certs = `${freshFolder()}/certs`;
  initFolder(certs, 'shop', [{ kind: 'replica', name: 'hub' }], 1);
  const cert = `${certs}/replica-hub.crt`;
  const hub = await new Shop().open('hub', [], { tls: { cert }, group: 'g', sql: true });
  const barista = (words, options) => runHere([...words, '--at', addressOf(hub), '--tls-cert', cert], options);
  await barista(['group', 'init']);
  await hub.session().put(TEXT, TEXT);
  await hub.group.keys.put(TEXT, TEXT);
  await hub.group.tree.put(`/${TEXT}`, TEXT);
  await hub.group.sql('d').exec(`create table "${TEXT}"("${TEXT}"); insert into "${TEXT}" values ('${TEXT}')`);
  const lists = [
    [
      'user',
      'add',
      'ann',
      '--read',
      TEXT,
      '--read-tree',
      `/${TEXT}`,
      '--note',
      TEXT,
      '--no-token',
      '--authority',
      certs,
    ],
    ['limit', 'till', '--to', TEXT, '--authority', certs],
    ['tree', 'list', '/'],
    ['tree', 'create', `/${TEXT}/`, '--sequential'],
    ['tree', 'get', `/${TEXT}/absent`],
    ...[['user', 'list'], ['keys'], ['store'], ['history', TEXT], ['group-keys', 'list', '--values']].flatMap(
      (words) => [words, [...words, '--json']],
    ),
    ['log'],
    ['dump'],
    ['get', TEXT, '--json'],
    ['tree', 'get', `/${TEXT}`, '--json'],
  ];
  const values = [
    ['get', TEXT],
    ['tree', 'get', `/${TEXT}`],
    ['group-keys', 'get', TEXT],
    ['dump', '--format', 'csv'],
    ...['.schema', '.dump'].map((command) => ['sql', 'd', '-c', command]),
    ...['table', 'csv', 'json', 'list'].map((mode) => [
      'sql',
      'd',
      '-c',
      `.mode ${mode}`,
      '-c',
      `select * from "${TEXT}"`,
    ]),
  ];
  for (const words of [...lists, ...values]) {
    const isList = lists.includes(words);
    const { out, error } = await barista(words, { isTerminal: !isList });
    expect(out + error, words.join(' ')).toContain('one\\u001b[2J');
    expect(out + error, words.join(' ')).not.toMatch(CONTROLS);
    if (isList) expect(out + error, words.join(' ')).not.toContain('\ntwo');
  }
  // A pipe gets values exactly, and JSON parses to the same text.
  for (const words of values.slice(0, 3)) expect((await barista(words)).out).toBe(`${TEXT}\n`);
  expect(JSON.parse((await barista(['dump'])).out)).toEqual({ key: TEXT, value: TEXT });
});

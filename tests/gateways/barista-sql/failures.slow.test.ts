import { connect, createServer } from 'node:net';
import { afterAll, beforeAll, describe, expect, test } from 'vitest';
import { MISSING } from '../../group/postgres/installed.js';
import { startPostgres } from './postgres.js';
import { Program, startMember } from './servers.js';

/** The end of a request that commits. */
const COMMIT = 'commit\0';

/** A proxy to PostgreSQL that can drop the reply to a request that contains a given word. */
async function startLine(postgres) {
  const line = { losesAfter: null, lost: 0 };
  const server = createServer((client) => {
    const there = connect(postgres.port, '127.0.0.1');
    let isLost = false;
    client.on('error', () => undefined).on('close', () => there.destroySoon());
    there.on('error', () => undefined).on('close', () => client.destroy());
    client.on('data', (bytes) => {
      there.write(bytes);
      if (line.losesAfter === null || !bytes.includes(line.losesAfter)) return;
      line.losesAfter = null;
      isLost = true;
    });
    there.on('data', (bytes) => {
      if (!isLost) return client.write(bytes);
      line.lost += 1;
      client.destroy();
    });
  });
  await new Promise((resolve) => server.listen(0, '127.0.0.1', resolve));
  return Object.assign(line, { port: server.address().port, stop: () => server.close() });
}

describe.runIf(MISSING === null)('failures', () => {
  let postgres = null;
  let line = null;
  let member = null;

  beforeAll(async () => {
    postgres = await startPostgres();
    line = await startLine(postgres);
    member = await startMember(line);
  });

  afterAll(async () => {
    member?.stop();
    line?.stop();
    await postgres?.stop();
  });

  async function open(name) {
    const program = new Program(name, [member.port]);
    await program.open();
    return program;
  }

  test.each([
    ['numbered', undefined],
    ['unnumbered', null],
  ])('a %s statement whose commit was not acknowledged is executed once', async (name, seq) => {
    const program = await open(name);
    await program.sql(`create table ${name} (a serial)`);
    for (const word of ['insert into', COMMIT]) {
      line.losesAfter = word;
      line.lost = 0;
      const { rows } = await program.sql(`insert into ${name} default values returning a`, { seq });
      expect(line.lost).toBe(1);
      // A number that was taken but not used is not issued again.
      expect(await postgres.ask(`select max(a), count(*)::int from ${name}`)).toEqual([
        [Number(rows[0][0]), word === COMMIT ? 2 : 1],
      ]);
    }
    program.close();
  });

  test('a transaction whose commit was not acknowledged is committed, and one interrupted earlier is not', async () => {
    const program = await open('transactions');
    await program.sql('create table twice (a int)');
    for (const [word, outcome] of [
      [COMMIT, 'committed'],
      ['endless', 'rolled back'],
    ]) {
      await program.call('begin_txn');
      await program.sql(`insert into twice values (${word === COMMIT ? 1 : 2})`, { name: 'execute_sql_txn' });
      line.losesAfter = word;
      const lost = program.sql('select 1 as endless', { name: 'execute_sql_txn' });
      if (word === 'endless') await expect(lost).rejects.toThrow('was rolled back');
      else await lost;
      const end = program.call('commit_txn').then(
        () => 'committed',
        ({ message }) => message,
      );
      expect(await end).toMatch(outcome);
    }
    expect(await postgres.ask('select a from twice')).toEqual([[1]]);
    program.close();
  });

  test('calls wait for a PostgreSQL that crashed, and each takes effect once', async () => {
    const program = await open('patient');
    await program.sql('create table patient (a int)');
    const crashes = (async () => {
      for (let n = 0; n < 3; n++) {
        await postgres.crash();
        await postgres.restart();
      }
    })();
    let isOver = false;
    void crashes.then(() => {
      isOver = true;
    });
    let last = 0;
    while (!isOver)
      await program.sql(`insert into patient values (${++last})`, { seq: last % 2 === 0 ? null : undefined });
    await crashes;
    const rows = await postgres.ask('select a from patient order by ctid');
    expect(rows.flat()).toEqual(Array.from({ length: last }, (_, n) => n + 1));
    program.close();
  });
});

describe.runIf(MISSING === null)('a PostgreSQL that asks for passwords', () => {
  let postgres = null;
  let members = [];
  let ports = [];

  beforeAll(async () => {
    postgres = await startPostgres({ auth: 'scram-sha-256' });
    members = await Promise.all([startMember(postgres), startMember(postgres)]);
    ports = members.map(({ port }) => port);
    await postgres.ask("create role ann login password 'secret'");
  });

  afterAll(async () => {
    for (const member of members) member.stop();
    await postgres?.stop();
  });

  test('accepts the right password at each member that the program uses', async () => {
    const program = new Program('careful', ports, { password: 'wrong' });
    await expect(program.open()).rejects.toThrow('password authentication failed for user "postgres"');
    program.options = { password: '' };
    await expect(program.open()).rejects.toThrow('PostgreSQL asks for a password');
    program.options = {};
    await program.open();
    await program.sql('create table careful (a int)');
    await expect(program.sql('select 1', { at: 1 })).rejects.toThrow('PostgreSQL asks for a password');
    await program.open(1);
    await program.sql('insert into careful values (1)', { at: 1 });
    expect((await program.sql('select a from careful', { at: 0 })).rows).toEqual([['1']]);
    program.close();
  });

  test('a role without privileges has a session, and sees no other', async () => {
    const admin = new Program('admin', ports);
    await admin.open();
    const ann = new Program('ann', ports, { user: 'ann', password: 'secret' });
    await ann.open();
    await expect(ann.sql('create schema mine')).rejects.toThrow('permission denied');
    expect((await ann.sql('select client from barista_sql.sessions')).rows).toEqual([['ann']]);
    await ann.call('begin_txn');
    await ann.sql('select 1', { name: 'execute_sql_txn' });
    await ann.call('commit_txn');
    await ann.call('close_connection');
    for (const program of [admin, ann]) program.close();
  });

  test('a database that the role may not change reports which role must connect first', async () => {
    await postgres.ask('create database fresh');
    const ann = new Program('early', ports, { user: 'ann', password: 'secret', database: 'fresh' });
    await expect(ann.open()).rejects.toThrow('permission denied for database fresh');
    ann.close();
  });
});

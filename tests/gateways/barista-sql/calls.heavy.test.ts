import { connect, createServer } from 'node:net';
import { afterAll, afterEach, beforeAll, describe, expect, onTestFinished, test } from 'vitest';
import { MISSING } from '../../group/postgres/installed.js';
import { startPostgres } from './postgres.js';
import { Client, draftParams, Program, startMember, statement } from './servers.js';

// Without PostgreSQL on this machine, these tests are skipped.
describe.runIf(MISSING === null)('calls of Barista SQL', () => {
  let postgres = null;
  let members = [];
  let ports = [];
  const programs = [];

  beforeAll(async () => {
    postgres = await startPostgres();
    members = await Promise.all([1, 2].map(() => startMember(postgres)));
    ports = members.map(({ port }) => port);
  });

  afterEach(() => {
    for (const program of programs.splice(0)) program.close();
  });

  afterAll(async () => {
    for (const member of members) member.stop();
    await postgres.stop();
  });

  let names = 0;

  /** A program whose connection is open. */
  async function program(options) {
    const one = new Program(`program-${++names}`, ports, options);
    programs.push(one);
    await one.open();
    return one;
  }

  /** A table of its own for a test. */
  async function table(columns = 'a int') {
    const name = `t${++names}`;
    await postgres.ask(`create table ${name} (${columns})`);
    return name;
  }

  const count = async (name) => Number((await postgres.ask(`select count(*) from ${name}`))[0][0]);

  test('two users with one client_id keep their own sessions, and a call must say which it means', async () => {
    await program();
    await postgres.ask('create role ann login; create role ben login');
    const [ann, ben, nameless] = ['ann', 'ben', null].map((user) => new Program('billing', ports, { user }));
    programs.push(ann, ben, nameless);
    for (const one of [ann, ben]) await one.open();
    for (const one of [ann, ben])
      expect((await one.sql('select session_user::text')).rows).toEqual([[one.options.user]]);
    await expect(nameless.sql('select 1', { seq: 9 })).rejects.toThrow('several users');
  });

  describe('results', () => {
    test('the steps of the sample clients give their row', async () => {
      const client = new Program('client_python', ports);
      programs.push(client);
      const opened = await client.open();
      expect(Object.fromEntries(Object.entries(opened).map(([id, value]) => [id, `${value}`]))).toEqual({
        1: 'client_python',
        3: 'postgres',
        4: 'postgres',
      });
      const { cells: _, ...result } = await client.sql("select 6.824 as id, 'Distributed Systems' as name");
      expect(result).toEqual({
        status: true,
        count: 1,
        names: ['id', 'name'],
        rows: [['6.824', 'Distributed Systems']],
      });
      expect(await client.clients[0].call('get_version')).toBe(0.1);
    });

    test('tuples and names are always there, and row_count is the number of tuples', async () => {
      const client = await program();
      const name = await table();
      const results = {};
      for (const text of [
        `insert into ${name} values (1), (2), (3)`,
        `update ${name} set a = a + 1 returning a`,
        `delete from ${name} where a = 2`,
        `select a from ${name} where a > 9`,
        'select 1, 2',
        '',
        'select 1; select 2',
        `insert into ${name} values (7); select max(a) from ${name}`,
      ]) {
        const { names: columns, rows, count: rowCount } = await client.sql(text);
        expect(rowCount).toBe(rows.length);
        results[text.replace(name, 't').replace(name, 't')] = [columns.join(), ...rows.map((row) => row.join())];
      }
      expect(results).toEqual({
        'insert into t values (1), (2), (3)': [''],
        'update t set a = a + 1 returning a': ['a', '2', '3', '4'],
        'delete from t where a = 2': [''],
        'select a from t where a > 9': ['a'],
        'select 1, 2': ['?column?,?column?', '1,2'],
        '': [''],
        'select 1; select 2': ['?column?', '1'],
        'insert into t values (7); select max(a) from t': ['max', '7'],
      });
    });

    test.each([
      ['1::int2', '1'],
      ['-9223372036854775807::int8', '-9223372036854775807'],
      ['true', 'true'],
      ['false', 'false'],
      ['1000000::float8', '1e+06'],
      ['999999.5::float8', '999999.5'],
      ['123456789::float8', '1.23456789e+08'],
      ['0.0001::float8', '0.0001'],
      ['0.00001::float8', '1e-05'],
      ['1.5e-300::float8', '1.5e-300'],
      ['0.1::float4', '0.10000000149011612'],
      ["'NaN'::float8", 'NaN'],
      ["'Infinity'::float8", '+Inf'],
      ["'-Infinity'::float4", '-Inf'],
      ["'-0'::float8", '-0'],
      ['6.824', '6.824'],
      ['1.50::numeric', '1.50'],
      ["date '2014-01-02'", '2014-01-02T00:00:00Z'],
      ["timestamp '2014-01-02 03:04:05'", '2014-01-02T03:04:05Z'],
      ["timestamp '2014-01-02 03:04:05.678900'", '2014-01-02T03:04:05.6789Z'],
      ["timestamptz '2014-01-02 03:04:05+02'", '2014-01-02T01:04:05Z'],
      ["time '03:04:05.25'", '0000-01-01T03:04:05.25Z'],
      ["time '24:00:00'", '0000-01-02T00:00:00Z'],
      ["timetz '03:04:05+02'", '0000-01-01T03:04:05+02:00'],
      ["date '12014-01-02'", '12014-01-02T00:00:00Z'],
      ["timestamp '0044-03-15 01:02:03 BC'", '-0043-03-15T01:02:03Z'],
      ["timestamp 'infinity'", 'infinity'],
      ["interval '1 day 2 hours'", '1 day 02:00:00'],
      ["'{1,2}'::int[]", '{1,2}'],
      [`'{"a": 1}'::json`, '{"a": 1}'],
      ["'größer ☕'", 'größer ☕'],
      ['null::text', ''],
      ["''", ''],
    ])('the cell of %s is %s', async (value, cell) => {
      const client = await program();
      expect((await client.sql(`select ${value}`)).rows).toEqual([[cell]]);
    });

    test('binary data is returned unchanged, whatever the database settings', async () => {
      const client = await program();
      await client.sql('set bytea_output = escape');
      const { cells } = await client.sql("select '\\x00ff5c27'::bytea, '\\x00ff5c27'::bytea");
      expect(cells).toEqual([[Buffer.from([0, 0xff, 0x5c, 0x27]), Buffer.from([0, 0xff, 0x5c, 0x27])]]);
    });

    test('a time has the zone that the client has set', async () => {
      const client = await program();
      await client.sql("set time zone 'Asia/Kolkata'");
      expect((await client.sql("select timestamptz '2014-01-02 00:00:00Z'")).rows).toEqual([
        ['2014-01-02T05:30:00+05:30'],
      ]);
    });
  });

  describe('parameters', () => {
    test('are sent as text, or unchanged where binary data is expected', async () => {
      const client = await program();
      const name = await table('a int, b text, c bytea, d timestamp');
      const raw = Buffer.from([0, 0xff, 0x5c]);
      const values = ['42', "O'Neil \\ ☕", raw, '2014-01-02 03:04:05'];
      const { cells } = await client.sql(`insert into ${name} values ($1, $2, $3, $4) returning *`, { values });
      expect(cells[0].slice(0, 2).map(String)).toEqual(['42', "O'Neil \\ ☕"]);
      expect(cells[0][2]).toEqual(raw);
      expect((await client.sql(`select b from ${name} where a = $1 and c = $2`, { values: ['42', raw] })).rows).toEqual(
        [["O'Neil \\ ☕"]],
      );
    });

    test.each([
      ['select $1::int, $2::int', ['1'], 'bind message supplies 1 parameters'],
      ['select 1; select $1::int', ['1'], 'cannot insert multiple commands'],
      ['select $1::int', ['one'], 'invalid input syntax for type integer'],
      ['select $1::text', [Buffer.from([0xff])], 'the value for $1 is not UTF-8'],
      ['select $1::nothing', ['1'], 'type "nothing" does not exist'],
    ])(
      '%s with %j is an error, and the client can continue',
      async (text, values, error) => {
        const client = await program();
        await expect(client.sql(text, { values })).rejects.toThrow(error);
        expect((await client.sql('select $1::int + 1', { values: ['1'] })).rows).toEqual([['2']]);
      },
      30_000,
    );
  });

  describe('errors', () => {
    test("are DBExceptions with PostgreSQL's message and code, and change nothing", async () => {
      const client = await program();
      const name = await table('a int primary key');
      await client.sql(`insert into ${name} values (1)`);
      const error = await client
        .sql(`insert into ${name} values (2); insert into ${name} values (1)`)
        .catch((it) => it);
      expect(error.message).toBe(`duplicate key value violates unique constraint "${name}_pkey"`);
      expect(error.details).toBe('SQLSTATE 23505. Key (a)=(1) already exists.');
      // The number of 23505 in PostgreSQL's C code.
      expect(error.errorCode).toBe(2 + 3 * 64 + 5 * 64 ** 2 + 0 * 64 ** 3 + 5 * 64 ** 4);
      expect(await count(name)).toBe(1);
    });

    test('a client without a connection gets an error, and other clients are unaffected', async () => {
      const stranger = new Program('stranger', ports);
      programs.push(stranger);
      for (const name of ['execute_sql', 'execute_sql_txn']) {
        await expect(stranger.sql('select 1', { name })).rejects.toThrow('no open connection');
      }
      await expect(stranger.call('begin_txn')).rejects.toThrow('no open connection');
      await stranger.call('close_connection');
      const client = await program();
      await client.call('close_connection');
      await client.call('close_connection', 1);
      await expect(client.sql('select 1')).rejects.toThrow('no open connection');
      await client.open();
      expect((await client.sql('select 1')).rows).toEqual([['1']]);
    });

    test('COPY is refused, and the client can continue', async () => {
      const client = await program();
      const name = await table();
      await expect(client.sql(`copy ${name} from stdin`)).rejects.toThrow('use INSERT');
      await expect(client.sql(`copy (select 1) to stdout`)).rejects.toThrow('use SELECT');
      expect((await client.sql('select 1')).rows).toEqual([['1']]);
    });

    test('a database or a role that does not exist is an error of open_connection', async () => {
      const client = new Program('lost', ports, { database: 'nowhere' });
      programs.push(client);
      await expect(client.open()).rejects.toThrow('database "nowhere" does not exist');
      client.options = { user: 'nobody-here' };
      await expect(client.open()).rejects.toThrow('role "nobody-here" does not exist');
      client.options = { user: 'postgres\0replication\0true' };
      await expect(client.open()).rejects.toThrow('zero byte');
    });
  });

  describe('retries', () => {
    test('a call that is repeated, at any member, takes effect once and has the same reply', async () => {
      const client = await program();
      const name = await table('a serial, b text');
      const text = `insert into ${name} (b) values ('x') returning a`;
      const first = await client.sql(text, { seq: 7 });
      for (const at of [0, 1, 1]) expect(await client.sql(text, { at, seq: 7 })).toEqual(first);
      expect(await client.sql('select 5', { at: 1, seq: 7 })).toEqual(first);
      expect(await count(name)).toBe(1);
      await client.sql(text, { at: 1, seq: 9 });
      await expect(client.sql(text, { seq: 8 })).rejects.toThrow('seq_id 8 is not new');
      expect(await count(name)).toBe(2);
    });

    test('a select takes one round trip, and no earlier call takes effect after it', async () => {
      const client = await program();
      const name = await table('a serial');
      let asked = 0;
      const proxy = createServer((near) => {
        const far = connect(postgres.port, '127.0.0.1');
        near.on('data', () => (asked += 1)).on('error', () => undefined);
        near.pipe(far).pipe(near);
        far.on('error', () => undefined);
      });
      await new Promise((resolve) => proxy.listen(0, '127.0.0.1', resolve));
      const member = await startMember({ port: proxy.address().port });
      client.clients.push(new Client(member.port));
      const at = client.clients.length - 1;
      await client.sql('select 1', { at, seq: 4 });
      asked = 0;
      expect((await client.sql(`select count(*) from ${name}`, { at, seq: 5 })).rows).toEqual([['0']]);
      expect(asked).toBe(1);
      await expect(client.sql(`insert into ${name} default values`, { at, seq: 4 })).rejects.toThrow(
        'seq_id 4 is not new',
      );
      // A select that writes after all has its effect, once.
      expect((await client.sql(`select nextval('${name}_a_seq')`, { at, seq: 6 })).rows).toEqual([['1']]);
      member.stop();
      proxy.close();
    });

    test('concurrent duplicates at two members take effect once', async () => {
      const client = await program();
      const name = await table('a serial');
      const copies = [0, 1, 0, 1].map((at) => {
        const copy = new Program(client.client, [ports[at]]);
        programs.push(copy);
        return copy.sql(`insert into ${name} select from pg_sleep(0.1) returning a`, { seq: 5 });
      });
      expect(new Set((await Promise.all(copies)).map(({ rows }) => `${rows}`))).toEqual(new Set(['1']));
      expect(await count(name)).toBe(1);
    });

    test('a program that restarts with the same sequence numbers has its statements executed', async () => {
      const name = await table();
      for (let run = 1; run <= 3; run++) {
        const client = new Program('fixed', [ports[run % 2]]);
        await client.open();
        await client.sql(`insert into ${name} values (${run})`);
        expect((await client.sql(`select count(*) from ${name}`)).rows).toEqual([[`${run}`]]);
        client.close();
      }
    });

    test('calls without a sequence number are all executed', async () => {
      const client = await program();
      const name = await table();
      for (const at of [0, 0, 1]) await client.sql(`insert into ${name} values (1)`, { at, seq: null });
      expect(await count(name)).toBe(3);
    });

    test('the sequence number is committed atomically with the change', async () => {
      const client = await program();
      const name = await table();
      const stored = async () =>
        `${(await postgres.ask(`select seq from barista_sql.sessions where client = '${client.client}'`))[0]}`;
      await client.sql(`insert into ${name} values (1)`, { seq: 5 });
      expect(await stored()).toBe('5');
      await client.sql(`insert into ${name} values (2); select 1 / 0`, { seq: 6 }).catch(() => undefined);
      expect([await stored(), await count(name)]).toEqual(['5', 1]);
    });
  });

  describe('transactions', () => {
    test('continue at any member, and are visible to others once committed', async () => {
      const client = await program();
      const name = await table();
      await client.call('begin_txn', 0);
      await client.call('begin_txn', 1);
      for (const at of [0, 1, 0]) await client.sql(`insert into ${name} values (1)`, { at, name: 'execute_sql_txn' });
      expect(await count(name)).toBe(0);
      expect((await client.sql(`select count(*) from ${name}`, { at: 1, name: 'execute_sql_txn' })).rows).toEqual([
        ['3'],
      ]);
      await client.call('commit_txn', 1);
      expect(await count(name)).toBe(3);
      await client.call('commit_txn', 0);
      await client.call('rollback_txn', 1);
      await expect(client.sql('select 1', { name: 'execute_sql_txn' })).rejects.toThrow('there is no transaction');
    });

    test('a repeated call in one takes effect once, and so does a repeated commit', async () => {
      const client = await program();
      const name = await table();
      await client.call('begin_txn', 0, 10);
      await client.call('begin_txn', 1, 10);
      for (const at of [0, 1]) {
        await client.sql(`insert into ${name} values (1)`, { at, seq: 11, name: 'execute_sql_txn' });
      }
      for (const at of [1, 0, 1]) await client.call('commit_txn', at, 12);
      expect(await count(name)).toBe(1);
    });

    test('rollback_txn undoes one, and closing the connection does too', async () => {
      const name = await table();
      for (const [end, at] of [
        ['rollback_txn', 0],
        ['rollback_txn', 1],
        ['close_connection', 0],
        ['close_connection', 1],
      ]) {
        const client = await program();
        await client.call('begin_txn');
        await client.sql(`insert into ${name} values (1)`, { name: 'execute_sql_txn' });
        await client.call(end, at);
        // Nothing of it is left that another client would wait for.
        await postgres.ask(`set lock_timeout = 500; lock table ${name}`).catch(() => undefined);
        expect(await count(name)).toBe(0);
      }
    });

    test('after an error in one, nothing of it is committed, and commit_txn says so every time', async () => {
      const client = await program();
      const name = await table();
      await client.call('begin_txn');
      await client.sql(`insert into ${name} values (1)`, { name: 'execute_sql_txn' });
      await expect(client.sql('select 1 / 0', { name: 'execute_sql_txn' })).rejects.toThrow('division by zero');
      for (const at of [0, 1]) await expect(client.call('commit_txn', at, 50)).rejects.toThrow('was rolled back');
      expect(await count(name)).toBe(0);
      await client.call('begin_txn', 1, 51);
      await client.call('commit_txn', 0, 52);
    });

    test('do not block another client, except on the same rows', async () => {
      const [client, other] = [await program(), await program()];
      const name = await table('a int primary key, b int');
      await client.sql(`insert into ${name} values (1, 0), (2, 0)`);
      await client.call('begin_txn');
      await client.sql(`update ${name} set b = 1 where a = 1`, { name: 'execute_sql_txn' });
      await other.sql(`update ${name} set b = 2 where a = 2`);
      const waits = other.sql(`update ${name} set b = b + 5 where a = 1`, { at: 1 });
      await client.sql(`update ${name} set b = 3 where a = 2`, { name: 'execute_sql_txn' });
      await client.call('commit_txn');
      await waits;
      expect((await client.sql(`select b from ${name} order by a`)).rows).toEqual([['6'], ['3']]);
    });

    test('of an idle client are rolled back, and the client gets the reason', async () => {
      const member = await startMember(postgres, { transactionIdleMs: 1_500 });
      onTestFinished(() => member.stop());
      const [client, other] = [new Program('idle', [member.port, ports[1]]), await program()];
      programs.push(client);
      await client.open();
      const name = await table('a int primary key');
      await client.call('begin_txn');
      await client.sql(`insert into ${name} values (1)`, { name: 'execute_sql_txn' });
      await other.sql(`insert into ${name} values (1)`);
      const error = await client.sql('select 1', { name: 'execute_sql_txn' }).catch((it) => it);
      expect(`${error.message}: ${error.details}`).toMatch(/was rolled back: .*idle-in-transaction timeout/);
      await expect(client.call('commit_txn', 1)).rejects.toThrow('was rolled back');
      await client.call('commit_txn', 1);
    });

    test('are lost with their member, and another member reports that to the client', async () => {
      const member = await startMember(postgres);
      const client = new Program('survivor', [member.port, ports[0]]);
      programs.push(client);
      const name = await table();
      await client.open();
      await client.call('begin_txn');
      await client.sql(`insert into ${name} values (1)`, { name: 'execute_sql_txn' });
      member.stop();
      await expect(client.sql('select 1', { at: 1, name: 'execute_sql_txn' })).rejects.toThrow('was rolled back');
      await expect(client.call('commit_txn', 1)).rejects.toThrow('was rolled back');
      await client.call('begin_txn', 1);
      await client.sql(`insert into ${name} values (2)`, { at: 1, name: 'execute_sql_txn' });
      await client.call('commit_txn', 1);
      expect(await postgres.ask(`select * from ${name}`)).toEqual([[2]]);
    });
  });

  test('clients of the draft connect, get cells as structs, and never number their calls', async () => {
    const name = await table();
    const client = new Client(ports[0]);
    const { 1: id, 3: user } = await client.call('connect', draftParams('postgres', 'postgres', 'postgres'));
    expect(`${user}`).toBe('postgres');
    const other = new Client(ports[1]);
    for (const one of [client, other]) {
      await one.call('execute_sql', ...statement({ client: id }, `insert into ${name} values (1)`));
    }
    const { 4: tuples } = await other.call('execute_sql', ...statement({ client: id }, `select a, null from ${name}`));
    expect(tuples).toEqual([1, 1].map(() => ({ 1: [{ 1: Buffer.from('1') }, { 1: Buffer.from('') }] })));
    client.close();
    other.close();
  });
});

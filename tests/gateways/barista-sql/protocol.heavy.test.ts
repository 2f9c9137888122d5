import { afterAll, beforeAll, describe, expect, onTestFinished, test, vi } from 'vitest';
import { MessageSplitter } from '../../../src/gateways/barista-sql/message-splitter.js';
import { BaristaSql } from '../../../src/gateways/barista-sql/service.js';
import { Session } from '../../../src/gateways/barista-sql/session.js';
import { MISSING } from '../../group/postgres/installed.js';
import { onlyLong } from '../../support/length.js';
import { startPostgres } from './postgres.js';
import { Client, field, i32, message, params, readReply, startMember, statement } from './servers.js';

// Without PostgreSQL on this machine, these tests are skipped.
describe.runIf(MISSING === null)("Barista SQL's protocol", () => {
  let postgres = null;
  let member = null;

  beforeAll(async () => {
    postgres = await startPostgres();
    member = await startMember(postgres);
  });

  afterAll(async () => {
    member.stop();
    await postgres.stop();
  });

  const frame = (bytes) => {
    const length = Buffer.alloc(4);
    length.writeInt32BE(bytes.length);
    return Buffer.concat([length, bytes]);
  };

  /** Reads a value of JSON that is followed by nothing. */
  const json = (bytes) => {
    try {
      return { value: JSON.parse(bytes.toString()), length: bytes.length };
    } catch {
      throw new Error('more');
    }
  };

  const framed = (read) => (bytes) => {
    if (bytes.length < 4 || bytes.length < 4 + bytes.readInt32BE()) throw new Error('more');
    return { ...read(bytes.subarray(4)), length: 4 + bytes.readInt32BE() };
  };

  const OPEN_JSON =
    '[1,"open_connection",1,3,{"1":{"rec":{"1":{"str":"j\\u00f6"},"2":{"str":"1"},"3":{"str":"postgres"},"5":{"str":"postgres"}}}}]';
  const SQL_JSON =
    '[1,"execute_sql",1,4,{"1":{"rec":{"1":{"str":"jö"},"2":{"str":"2"},"3":{"str":"postgres"},"4":{"str":"postgres"}}},"2":{"str":"select $1::bytea as \\"[{\\", 7 as b"},"3":{"lst":["str",1,"AP9c"]}}]';

  describe('one port accepts', () => {
    test('JSON, whose binary data is in base64', async () => {
      const client = new Client(member.port);
      client.socket.write(`${OPEN_JSON}\n`);
      expect(await client.next(json)).toEqual({
        value: [
          1,
          'open_connection',
          2,
          3,
          { 0: { rec: { 1: { str: 'jö' }, 3: { str: 'postgres' }, 4: { str: 'postgres' } } } },
        ],
      });
      client.socket.write(SQL_JSON);
      const result = {
        1: { tf: 1 },
        2: { rec: {} },
        3: { i32: 1 },
        4: { lst: ['rec', 1, { 1: { lst: ['str', 2, 'AP9c', 'Nw=='] } }] },
        5: { lst: ['str', 2, '[{', 'b'] },
      };
      expect(await client.next(json)).toEqual({ value: [1, 'execute_sql', 2, 4, { 0: { rec: result } }] });
      client.socket.write('[1,"get_version",1,5,{}]');
      expect(await client.next(json)).toEqual({ value: [1, 'get_version', 2, 5, { 0: { dbl: 0.1 } }] });
      client.close();
    });

    test('frames, with both protocols', async () => {
      const client = new Client(member.port);
      client.socket.write(frame(message('get_version')));
      expect((await client.next(framed(readReply))).content).toEqual({ 0: 0.1 });
      client.socket.write(frame(Buffer.from('[1,"get_version",1,5,{}]')));
      expect((await client.next(framed((bytes) => json(bytes)))).value[4]).toEqual({ 0: { dbl: 0.1 } });
      client.close();
    });

    test('pipelined calls, in chunks of any length', () => {
      const names = { client: 'pieces', seq: '1' };
      const calls = [
        message('open_connection', params(names)),
        message('execute_sql', ...statement({ ...names, seq: '2' }, 'select $1', ['é', ''])),
        Buffer.from(OPEN_JSON),
        frame(message('get_version')),
        Buffer.from(SQL_JSON),
        frame(Buffer.from(OPEN_JSON)),
        message('get_version'),
      ];
      const all = Buffer.concat(calls);
      for (let length = 1; length <= all.length; length += length < 40 ? 1 : 37) {
        const splitter = new MessageSplitter();
        const found = [];
        for (let at = 0; at < all.length; at += length) {
          for (const { encoding: way, bytes } of splitter.split(Buffer.from(all.subarray(at, at + length)))) {
            found.push(way.isFramed ? frame(bytes) : Buffer.from(bytes));
          }
        }
        expect(found).toEqual(calls);
        expect(splitter.heldBytes).toBe(0);
      }
    });
  });

  describe('an invalid call', () => {
    test('to an unknown method gets the standard Thrift exception', async () => {
      const client = new Client(member.port);
      const error = await client.call('drop_everything', params({ client: 'a' })).catch((it) => it);
      expect([error.message, error.exception]).toEqual(['Unknown function drop_everything', 1]);
      expect(await client.call('get_version')).toBe(0.1);
      client.close();
    });

    test.each([
      ['HTTP', 'GET / HTTP/1.1\r\n\r\n', null],
      ['a list that is none of Thrift', '[1,2,3]', /the JSON of Thrift|expected/],
      ['JSON without end that nests', '['.repeat(200), /nested deeper/],
      ['a length below 0', Buffer.from([0x80, 1, 0, 1, 0xff, 0xff, 0xff, 0xff]), /a length of -1/],
      ['an empty frame', Buffer.alloc(4), null],
      ['a frame with something else', frame(Buffer.from('hello')), null],
      ["PostgreSQL's question for TLS", Buffer.from('0000000804d2162f', 'hex'), null],
    ])('%s is refused at once', async (_, bytes, refusal) => {
      const client = new Client(member.port);
      client.socket.write(bytes);
      const reply = await client.next((got) => {
        if (got.length === 0) throw new Error('more');
        return { text: got.toString('latin1'), length: got.length };
      });
      if (refusal === null) expect(reply).toBe(null);
      else expect(reply.text).toMatch(refusal);
      client.close();
    });

    const latin1 = message('execute_sql', field(11, 2, Buffer.from([0, 0, 0, 1, 0xe4])));
    const nested = message('execute_sql', ...Array.from({ length: 100 }, () => Buffer.from([12, 0, 1])));
    const named = Buffer.concat([Buffer.from([0x80, 1, 0, 3, 0, 0, 0, 11]), Buffer.from('execute_sql'), i32(7)]);

    test.each([
      ['text of another encoding', latin1, named, 'not UTF-8'],
      ['values without end', nested, named, 'nested deeper'],
      [
        'a frame that is too long',
        Buffer.concat([i32(17_000_000), latin1.subarray(0, 30)]),
        named,
        'more than 16777215',
      ],
      [
        'JSON with a wrong list',
        '[1,"execute_sql",1,7,{"3":{"lst":["str",2]}}]',
        '[1,"execute_sql",3,7,',
        'a list that',
      ],
      ['JSON without end', `[1,"execute_sql",1,7,${'['.repeat(300)}`, '[1,"execute_sql",3,7,', 'nested deeper'],
    ])('the refusal of %s names its call, since some clients wait for that', async (_, bytes, head, reason) => {
      const client = new Client(member.port);
      client.socket.write(bytes);
      const reply = await client.next((got) => {
        if (!got.includes(reason)) throw new Error('more');
        return { text: got.toString('latin1'), length: got.length };
      });
      expect(reply?.text).toContain(head.toString('latin1'));
      client.close();
    });

    onlyLong('a statement over 16 MiB is refused with a reason, and a smaller one is executed', async () => {
      const names = { client: 'long', seq: '1' };
      const client = new Client(member.port);
      await client.call('open_connection', params(names));
      const length = 15 * 1024 * 1024;
      const result = await client
        .call('execute_sql', ...statement(names, `select ${length} /*${'x'.repeat(length)}*/`))
        .catch((it) => it);
      expect(result.message).toMatch('seq_id 1 is not new');
      const { 4: tuples } = await client.call(
        'execute_sql',
        ...statement({ ...names, seq: '2' }, 'select length($1), $1', ['x'.repeat(length)]),
      );
      expect(String(tuples[0][1][0])).toBe(`${length}`);
      expect(tuples[0][1][1].length).toBe(length);
      await expect(
        client.call('execute_sql', ...statement({ ...names, seq: '3' }, 'select $1', ['x'.repeat(length * 2)])),
      ).rejects.toThrow('a message of more than');
      client.close();
    });

    onlyLong('an oversized result is an error, and the client can continue', async () => {
      const names = { client: 'longer', seq: '1' };
      const client = new Client(member.port);
      await client.call('open_connection', params(names));
      const text = "select repeat('x', 1000000) from generate_series(1, 1000000)";
      await expect(client.call('execute_sql', ...statement({ ...names, seq: '2' }, text))).rejects.toThrow(
        'more than 64 MiB',
      );
      const { 3: count } = await client.call('execute_sql', ...statement({ ...names, seq: '3' }, 'select 1'));
      expect(count).toBe(1);
      client.close();
    });
  });
});

test('a session that is opened again logs in with the password of that call', async () => {
  const open = vi.spyOn(Session.prototype, 'open').mockResolvedValue();
  onTestFinished(() => open.mockRestore());
  const service = new BaristaSql({ reachedAt: async () => 'here' });
  for (const password of ['right', 'a guess'])
    await service.answer({ name: 'open_connection', params: { client_id: 'c', user: 'ann', password } }, true);
  expect(open.mock.contexts.map(({ login }) => login.password)).toEqual(['right', 'a guess']);
});

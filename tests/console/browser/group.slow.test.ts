import { describe, expect, onTestFinished, test } from 'vitest';
import { connect, Election, Lock } from '../../../src/client/library.js';
import { hasChromium } from '../../support/browser.js';
import { running } from '../running.js';
import { browserForAll } from './tab.js';

describe.skipIf(!hasChromium)("the console's locks and SQL", () => {
  const open = browserForAll();

  async function groupOfOne() {
    const { first } = await running(['cluster', '1', '--group', '--sql', '--console']);
    const client = await connect({ endpoints: [first.replicas[0].at] });
    onTestFinished(() => client.close());
    const tab = await open(first.console);
    await tab.follow('Group');
    return { client, group: client.group, tab, page: tab.page };
  }

  test('every kind of lock is listed', async () => {
    const { client, group, tab, page } = await groupOfOne();
    const ttlMs = 600_000;
    await new Lock(group, '/locks/printer', { ttlMs }).acquire();
    await new Election(group, '/leaders/nightly', { ttlMs }).campaign('till-1');
    await (await group.session({ ttlMs })).tree.create('/backup', 'db1', { ephemeral: true });
    await group.keys.compareAndSet('table/7', 0, 'Ana', { ttlMs });
    await group.keys.put('table/8', 'permanent');
    await client.session().putIfAbsent('oven', 'Ben', { ttlMs });
    await client.session().put('offer', 'no lock', { ttlMs });
    await group.sql('shop').exec('create table t (n)');
    const transaction = await group.sql('shop').begin();
    await tab.follow('Locks');
    await tab.shows('[aria-label=Locks] tbody tr', [
      /^\/backup Ephemeral node \S+ db1/,
      /^\/leaders\/nightly Lock or election \S+ till-1/,
      /^\/locks\/printer Lock or election/,
      /^table\/7 Expiring group key – Ana/,
      /^oven Expiring key \S+ Ben/,
      new RegExp(`^shop SQL write lock process ${process.pid} on`),
    ]);
    await tab.shows('.note.warn', []);
    await tab.check('group-all-locks');
    expect(Object.keys((await group.databases())[0])).toEqual(['name', 'bytes']);
    await transaction.rollback();
    await tab.shows('[aria-label=Locks] tbody tr:last-child .name', ['oven']);
    await page.getByLabel('Below the path').fill('/backup');
    await tab.shows('[aria-label=Locks] .name', ['/backup']);
  });

  test('the SQL text outlasts other tabs, Back, a reload and a held key', async () => {
    const { tab, page } = await groupOfOne();
    const [field, query] = [
      page.getByLabel('Statement'),
      "select shop, sum(cents) -- 100% & #1\nfrom sale where x = 'a+b'",
    ];
    await tab.follow('SQL');
    await page.getByLabel('Database').fill('shop');
    await field.fill(query);
    const address = await page.evaluate(() => location.href);
    for (const leave of [
      () => tab.follow('Locks').then(() => tab.follow('SQL')),
      () => tab.follow('Cluster').then(() => page.goBack()),
      () => page.reload(),
      () => page.evaluate(() => sessionStorage.clear()).then(() => page.reload()),
    ]) {
      await leave();
      await expect.poll(() => page.url()).toBe(address);
      expect([await field.inputValue(), await page.getByLabel('Database').inputValue()]).toEqual([query, 'shop']);
    }
    await field.fill('');
    await field.pressSequentially('x'.repeat(300));
    await expect.poll(() => page.url()).toContain('x'.repeat(300));
  });

  test('a script is one transaction, and its results are exported whole, with formulas as text', async () => {
    const { group, tab, page } = await groupOfOne();
    const count = async () => (await group.sql('shop').get('select count(*) as n from sale')).n;
    await tab.follow('SQL');
    await page.getByLabel('Database').fill('shop');
    await page.getByLabel('Allow writes').check();
    const execute = async (text) => {
      await page.getByLabel('Statement').fill(text);
      await tab.click('Run');
      await tab.click('Execute');
    };
    const fails = async (text, pattern) => {
      await execute(text);
      await tab.shows('[role=alert]', [pattern]);
      expect(await page.getByRole('alert').textContent()).not.toMatch(/\w\(\)|timeoutMs/);
      await tab.click('Cancel');
    };
    await execute(`begin;
create table sale (shop text unique, cents); create table log (shop);
create trigger logged after insert on sale begin insert into log values ('a;b'); end;
insert into sale values ('=1+1', -5), ('@x', null), ('', 9007199254740993), ('é;=2,"q"', x'00ff');
commit;
select shop as "+shop", cents from sale`);
    await tab.shows('[role=status]', ['5 statements committed as one transaction, 4 rows changed', '4 rows']);
    await tab.check('sql-script');
    expect(`${await tab.download('Export CSV')}`).toBe(
      `\ufeff'+shop,cents\r\n'=1+1,-5\r\n'@x,\r\n"",9007199254740993\r\n"é;=2,""q""",0x00ff\r\n`,
    );

    await fails("delete from sale where cents = -5;\ninsert into sale values ('@x', 1)", /line 2: UNIQUE.*rolled back/);
    await fails('begin', /no commit/);
    await fails('begin; delete from sale', /no commit/);
    await fails('pragma foreign_keys = off', /no statement/);
    await execute('begin; delete from sale; rollback');
    await tab.shows('[role=status]', [/^Rolled back.* 4 rows$/]);
    expect(await count()).toBe(4);
    await execute('vacuum');
    await tab.shows('[role=status]', ['0 rows changed']);

    await execute(
      'create table a (id integer primary key); create table b (a references a on delete cascade); insert into a values (1); insert into b values (last_insert_rowid())',
    );
    await tab.shows('[role=status]', [/^4 statements committed/]);
    await execute('PRAGMA foreign_keys=OFF; BEGIN TRANSACTION; drop table a; COMMIT; select a from b;');
    await tab.shows('.result td', ['1']);

    await execute("select 1.0 as r, '＝1+1' as t");
    await tab.shows('.result td', ['1.0', '＝1+1']);
    expect(`${await tab.download('Export CSV')}`).toBe("\ufeffr,t\r\n1.0,'＝1+1\r\n");
    await execute("insert into log values (printf('%.3000c', 'x')); select * from log; rollback");
    await page.getByText('the script may have changed what the query reads').waitFor();
    expect(await tab.button('Export CSV').isDisabled()).toBe(true);
    await tab.check('sql-no-export');

    await page.getByLabel('Allow writes').uncheck();
    await page.getByLabel('Statement').fill('select 1; delete from sale');
    await tab.click('Run');
    await tab.shows('[role=alert]', [/line 1: the statement is not read-only/]);
    await page
      .getByLabel('Statement')
      .fill(
        "with recursive c(n) as (select 1 union all select n + 1 from c where n < 5000) select n, iif(n = 1, printf('%.3000c', 'x'), 'y') as t from c",
      );
    await tab.click('Run');
    await tab.shows('[role=status]', [/^Only the first 1,000 rows/]);
    const lines = `${await tab.download('Export CSV')}`.split('\r\n');
    expect([lines.length, lines[1], lines[5_000]]).toEqual([5_002, `1,${'x'.repeat(3_000)}`, '5000,y']);
  });
});

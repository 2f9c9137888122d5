import { readFileSync, writeFileSync } from 'node:fs';
import { describe, expect, onTestFinished, test } from 'vitest';
import { binary, connect, Lock } from '../../../src/client/library.js';
import { initFolder } from '../../../src/net/tls/authority.js';
import { openReplica } from '../../../src/server/library.js';
import { run } from '../../cli/running.js';
import { MISSING } from '../../group/postgres/installed.js';
import { Chain } from '../../hub/chain.js';
import { serverForAll, sql } from '../../hub/postgres-server.js';
import { freshFolder } from '../../net/tls/certificates.js';
import { hasChromium } from '../../support/browser.js';
import { caller, running } from '../running.js';
import { browserForAll, MARKUP } from './tab.js';

const PICTURE = 'docs/start/console.png';
const sizeOf = (png) => `${png.readUInt32BE(16)}x${png.readUInt32BE(20)}`;
const has = (text) => expect.stringContaining(text);

async function server(id, ...words) {
  const { first, child } = await running(['server', '--id', id, '--port', '0', ...words]);
  return { id, child, at: `127.0.0.1:${first.port}` };
}

async function clientOf(endpoints, options = {}) {
  const client = await connect({ endpoints, ...options });
  onTestFinished(() => client.close());
  return client;
}

describe.skipIf(!hasChromium)('the console', () => {
  const open = browserForAll();
  const consoleOf = async (...words) => open((await running(['console', ...words])).first.console);

  test('a paused link is neither up nor failing, at both of its ends', async () => {
    const replicas = [];
    for (const id of ['1', '2', '3'])
      replicas.push(await server(id, '--in-memory', ...replicas.flatMap((it) => ['--peer', `${it.id}=${it.at}`])));
    const [one, two] = replicas;
    const tab = await consoleOf('--at', one.at);
    await tab.shows('.tile dd', ['3 of 3 up', '3 of 3 up', 'in sync', 'none']);
    for (const [change, state] of [
      [['--rate', '20kB'], 'throttled'],
      [['--pause'], 'paused'],
    ]) {
      await run(['throttle', '2', ...change, '--at', one.at]);
      await tab.shows('.tile dd', ['3 of 3 up', `2 of 3 up, 1 ${state}`, 'in sync', 'none']);
      expect(await tab.page.locator(`.lines .${state}`).count()).toBe(1);
      for (const [id, peer] of ['12', '21']) {
        await tab.select(id);
        await tab.shows('.links li', [
          new RegExp(`^Link to ${peer}\\s*${state}.*limited to 20 kB/s`, 's'),
          /^Link to 3\s*up/,
        ]);
      }
      const atPeer = state === 'paused' ? /^paused-by 1$/m : /^throttled-by 1 20 kB\/s$/m;
      await expect.poll(async () => (await run(['status', '--at', two.at])).out, { timeout: 60_000 }).toMatch(atPeer);
    }

    await run(['throttle', '3', '--pause', '--at', two.at]);
    const session = (await clientOf([one.at])).session();
    for (const key of 'abcd') await session.put(key, 'x');
    await tab.shows('.replica .label', [/^1 in sync/, /^2 paused, 4 writes behind/, /^3 in sync/]);
  });

  test('a newcomer partitions a cluster, causes a conflict, heals it, and restores the lost write', async () => {
    const { first } = await running(['cluster', '3', '--console']);
    const tab = await open(first.console);
    const { page } = tab;
    await tab.shows('.tile dd', ['3 of 3 up', '3 of 3 up', 'in sync', 'none']);
    await tab.check('cluster-idle');
    for (const [name, text] of [
      ['Keys', /No keys/],
      ['Conflicts', /No conflicts/],
      ['Group', /No group/],
    ]) {
      await tab.follow(name);
      await tab.shows('.empty', [text]);
      await tab.check(`${name.toLowerCase()}-empty`);
    }
    await tab.follow('Cluster');
    // Nothing was written, however long the cluster has been idle.
    expect(await page.locator('.plot').nth(1).getAttribute('aria-label')).toMatch(/ is 0$/);

    await tab.select('1');
    await tab.shows('.links .hint', Array(2).fill(/^[\d.]+ KiB sent, [\d.]+ KiB received since its start$/));

    await tab.click('Cut the link between 1 and 3');
    await tab.shows('.tile dd', ['3 of 3 up', '2 of 3 up', 'in sync', 'none']);
    await tab.shows('.links .hint', Array(2).fill(/KiB received since its start$/));
    await page.locator('.handle').last().focus();
    await page.keyboard.press('Enter');
    await tab.shows('.tile dd', ['3 of 3 up', '1 of 3 up', 'in sync', 'none']);
    for (const [id, value] of [
      ['3', '{"drink":"espresso","cups":2}'],
      ['1', '{"drink":"latte","cups":2}'],
    ]) {
      await tab.select(id);
      await tab.click('Write a key');
      await page.getByRole('dialog').getByLabel('Value').fill(value);
      await tab.confirm('Write');
    }
    await tab.select('3');
    await tab.shows('.replica .label', [/^1 \d+ s behind/, /^2 \d+ s behind/, /^3 \d+ s behind/]);
    await tab.check('cluster-partition');
    await page.mouse.move(0, 0);
    const picture = await page.screenshot();
    // Pixels depend on the machine's fonts, so only `npm run golden` replaces the picture.
    if (expect.getState().snapshotState._updateSnapshot === 'all') writeFileSync(PICTURE, picture);
    expect(sizeOf(readFileSync(PICTURE))).toBe(sizeOf(picture));

    await tab.follow('Keys');
    await tab.follow('table-4');
    await tab.shows('.side', [/^Replicas 1, 2 .*latte/, /^Replica 3 .*espresso/]);
    await tab.check('key-differs');
    await tab.follow('Cluster');
    await tab.select('3');
    await tab.click('Reconnect');
    await tab.shows('.tile dd', ['3 of 3 up', '3 of 3 up', 'in sync', '1 open']);
    await tab.follow('conflict');
    await tab.shows('.side h3', ['Lost put at replica 3', 'Won put at replica 1']);
    await tab.shows('del, ins', ['espresso', 'latte']);
    await tab.check('conflicts');
    await tab.click('Restore');
    await tab.shows('dialog li', [/^table-4 .*espresso.*latte/]);
    await tab.check('conflicts-restore');
    await tab.confirm('Restore');
    await tab.shows('.empty', [/No conflicts/]);
    for (const { at } of first.replicas)
      await expect.poll(async () => (await run(['get', 'table-4', '--at', at])).out).toContain('espresso');

    await tab.follow('Cluster');
    await tab.select('2');
    await tab.click('Stop');
    await tab.confirm('Stop');
    await tab.shows('.replica .label', ['1 in sync', '2 stopped', '3 in sync']);
    await tab.click('Start');
    await tab.shows('.tile dd', ['3 of 3 up', '3 of 3 up', 'in sync', 'none']);
    await (await open(first.console)).shows('.empty strong', ['This browser is not signed in']);
  });

  test("the group's data is shown as text, SQL is read-only, and the page outlives the leader", async () => {
    const members = await Promise.all(['a', 'b', 'c'].map((id) => server(id, '--group', 'g', '--sql')));
    const client = await clientOf(members.map(({ at }) => at));
    await client.initGroup({ timeoutMs: 60_000 });
    const { group } = client;
    await group.tree.create(`/${MARKUP.replaceAll('/', ' ')}`, MARKUP);
    await group.keys.put(MARKUP, MARKUP);
    await group
      .sql('shop')
      .exec(`create table t ("${MARKUP}" text, n); insert into t values ('${MARKUP}', 9007199254740993)`);
    const lease = await new Lock(group, '/locks/printer', { ttlMs: 600_000 }).acquire();
    const { first, child } = await running(['console', '--at', members[0].at]);
    const tab = await open(first.console);
    const { page } = tab;
    await tab.follow('Group');
    await tab.shows('[aria-label=Members] .badge', ['healthy', 'healthy', 'healthy']);
    await tab.shows('[aria-label=Entries] tbody tr', [has(MARKUP), /^\/locks/]);
    await tab.check('group-tree');
    await page.getByLabel('Data of the group').getByText('Keys').click();
    await tab.shows('[aria-label=Entries] tbody tr', [`${MARKUP} ${MARKUP} 1 persistent`]);
    await tab.follow('Locks');
    await tab.shows('[aria-label=Locks] tbody tr', [/^\/locks\/printer Lock or election [\da-f-]{36} empty \d+ 0$/]);
    await tab.check('group-locks');
    await lease.release();

    await tab.follow('SQL');
    const execute = async (text) => {
      await page.getByLabel('Statement').fill(text);
      await tab.click('Run');
    };
    await execute('with x as (select 1) delete from t');
    await tab.shows('[role=alert]', [/not read-only/]);
    await execute(`select * from "${MARKUP}"`);
    await tab.shows('[role=alert]', [has(MARKUP)]);
    await execute('select * from t');
    await tab.shows('.result th, .result td', [MARKUP, 'n', MARKUP, '9007199254740993']);
    await tab.check('group-sql');
    await page.getByLabel('Allow writes').check();
    await execute('delete from t');
    await tab.confirm('Execute');
    await tab.shows('[role=status]', ['1 row changed']);

    await tab.follow('Cluster');
    await tab.shows('.tile dd', ['3 of 3 up', '0 of 0 up', 'in sync', 'none', /^[abc]$/]);
    const leader = await page.locator('.tile dd').last().textContent();
    members.find(({ id }) => id === leader).child.kill('SIGKILL');
    await tab.shows('.tile dd', [
      '2 of 3 up',
      '0 of 0 up',
      '1 replica may lack writes',
      'none',
      new RegExp(`^[^${leader}], 1 notice$`),
    ]);
    await tab.select(leader);
    await tab.shows('.stage .note.warn', [/^Stale/]);
    await tab.shows('.notices li', [has(`${leader} does not respond`), has(`Replica ${leader}:`)]);
    await tab.check('cluster-leader-killed');

    // A frozen member costs the quorum, and the last one still shows its copy.
    const frozen = members.find(({ id }) => id !== leader).child;
    frozen.kill('SIGSTOP');
    try {
      await tab.follow('Group');
      await tab.shows('.card > .row > .badge', ['No leader']);
      await page.getByText('Possibly stale.').waitFor();
      await tab.check('group-no-quorum');
    } finally {
      frozen.kill('SIGKILL');
    }
    child.kill();
    await tab.shows('main > [role=status]', [/^Stale/]);
  });

  test('a read-only user sees the reason for each disabled action, and the replica enforces it', async () => {
    const certs = `${freshFolder()}/c`;
    initFolder(
      certs,
      'shop',
      [
        { kind: 'replica', name: 'hub' },
        { kind: 'user', name: 'ann' },
      ],
      1,
    );
    const { at } = await server(
      'hub',
      '--cluster',
      'shop',
      '--tls-cert',
      `${certs}/replica-hub.crt`,
      '--group',
      'g',
      '--sql',
    );
    const owner = await clientOf([at], { tls: { cert: `${certs}/replica-hub.crt` } });
    await owner.initGroup({ timeoutMs: 60_000 });
    await owner.group.sql('shop').exec('create table t (n)');
    await owner.session().put('order/1', 'tea');
    await owner.session().increment('order/1');
    await owner.session().increment('order/cups');
    await owner.session().put('secret', 'tea');
    await owner.session().increment('secret');
    const grant = (...words) => run(['user', ...words, '--authority', certs, '--at', at]);
    expect((await grant('add', 'ann', '--read', 'order/', '--read-database', 'shop', '--no-token')).status).toBe(0);
    const { first, next } = await running(['console', '--at', at, '--tls-cert', `${certs}/user-ann.crt`]);
    const tab = await open(first.console);
    const isRefused = async (name) => {
      await expect.poll(() => tab.button(name).getAttribute('title')).toMatch(/user ann may not write/);
      expect(await tab.button(name).isDisabled()).toBe(true);
    };
    await tab.shows('.tile a', ['1 open']);
    await tab.shows('.tile:first-child .warn, .notices li', [
      '1 of 1 up, 1 with notices',
      /its certificate expires on/,
    ]);
    await tab.follow('Keys');
    await tab.shows('[role=alert]', [/^ERR_DENIED/]);
    await isRefused('New key');
    await tab.follow('order/');
    await tab.follow('order/1');
    for (const name of ['Edit', 'Delete']) await isRefused(name);
    await tab.follow('Back to the list');
    await tab.follow('order/cups');
    for (const name of ['Add', 'Set…']) await isRefused(name);
    await tab.follow('Conflicts');
    await tab.page.getByLabel('Prefix').fill('order/');
    for (const name of ['Restore', 'Dismiss', 'Restore all 1', 'Dismiss all 1']) await isRefused(name);
    await tab.check('conflicts-read-only');
    await tab.follow('Group');
    await tab.follow('Locks');
    await tab.shows('.note.warn', [
      /tree failed with ERR_DENIED/,
      /keys failed with ERR_DENIED/,
      /store failed with ERR_DENIED/,
    ]);
    await tab.follow('SQL');
    await tab.page.getByLabel('Database').fill('shop');
    expect(await tab.page.getByLabel('Database').inputValue()).toBe('shop');
    await tab.page.getByText('user ann may not write database "shop"').waitFor();
    expect(await tab.page.getByLabel('Allow writes').isDisabled()).toBe(true);

    const call = await caller((await next()).console);
    const denied = { code: 'ERR_DENIED' };
    const { cursor } = await call('conflictCount', { at: 'hub', prefix: 'order/' });
    await expect(call('put', { at: 'hub', key: 'order/2', text: '', over: '' })).rejects.toMatchObject(denied);
    await expect(call('increment', { at: 'hub', key: 'order/cups', by: '1' })).rejects.toMatchObject(denied);
    await expect(call('dismissAll', { at: 'hub', prefix: 'order/', cursor })).rejects.toMatchObject(denied);
    await expect(call('download', { at: 'hub', key: 'secret' })).rejects.toMatchObject(denied);
    await expect(call('sql', { database: 'shop', text: 'drop table t', mayWrite: true })).rejects.toMatchObject(denied);
    expect(
      (await call('sql', { database: 'shop', text: 'select * from t', mayWrite: false })).tables[0].columns,
    ).toEqual(['n']);
  });

  test('odd keys, names and values stay text, and no unseen change is overwritten', async () => {
    const { at } = await server(MARKUP, '--cluster', `c${MARKUP}`);
    const client = await clientOf([at]);
    const session = client.session();
    const odd = ['#638@98K!', '..', MARKUP, 'a,b%2C$&key=x+y', 'create', 'end/', `long${'W'.repeat(4_000)}`];
    for (const key of odd) await session.put(key, `${MARKUP}${key}`);
    await session.put('json', '{"id":12345678901234567890,"price":2.50}');
    await session.put('line\nbreak\u202e', 'x'.repeat(1024 * 1024));
    await client.session({ codec: binary }).put('photo', Buffer.alloc(50_000, 0xf5));
    const tab = await consoleOf('--at', at);
    const { page } = tab;
    await tab.shows('.replica b, .who', [`Cluster c${MARKUP}`, MARKUP]);
    await tab.check('cluster-one');
    await tab.follow('Keys');
    await page.getByLabel('Group by /').click();
    await page.getByText('line\\nbreak\\u202e').waitFor();
    await tab.check('keys');
    for (const key of odd) {
      await tab.follow(key);
      await tab.shows('pre', [`${MARKUP}${key}`, `${MARKUP}${key}`]);
      if (key.length > 1_000) await tab.check('key-long');
      await page.goBack();
    }

    await tab.follow('json');
    await tab.shows('pre', Array(2).fill('{ "id": 12345678901234567890, "price": 2.50 }'));
    await tab.click('Edit');
    await page.getByRole('dialog').getByLabel('Value').fill('mine');
    await page.getByLabel('Kind').selectOption('Text');
    await tab.button('Replace').waitFor();
    await session.put('json', 'theirs');
    await tab.click('Replace');
    await tab.click('Replace anyway');
    await tab.shows('dialog [role=alert]', [/^ERR_CONFLICT/]);
    await tab.shows('dialog .preview', ['theirs']);
    await tab.check('key-edit');
    await tab.confirm('Replace');
    await tab.shows('pre', ['mine', 'mine']);
    await tab.click('Delete');
    await page.keyboard.press('Escape');
    await tab.shows(':focus', ['Delete']);
    await page.keyboard.press('Enter');
    await page.getByRole('dialog').waitFor();
    // The browser reports a closed dialog only later, by which time it may have been opened again.
    const isReopened = await page.evaluate(async () => {
      const dialog = document.querySelector('dialog');
      const closed = new Promise((resolve) => dialog.addEventListener('close', resolve));
      dialog.querySelector('.row.end button').click();
      await Promise.resolve();
      document.activeElement.click();
      await closed;
      return document.querySelector('dialog')?.open;
    });
    expect(isReopened).toBe(true);
    await tab.confirm('Delete');
    expect(await session.get('json')).toEqual({ kind: 'absent' });

    for (let n = 0; n < 28; n++) await client.session().putIfAbsent(odd[n % odd.length], `${MARKUP} ${n}`);
    await tab.follow('Conflicts');
    await page.getByLabel('Select all').check();
    await tab.check('conflicts-many');
    await tab.click('Dismiss selected');
    await tab.confirm('Dismiss');
    await tab.shows('article h2', odd.slice(4));
    await page.getByLabel('Select all').check();
    await tab.click('Restore selected');
    await tab.confirm('Restore');
    await tab.shows('.empty', [/No conflicts/]);
    expect(await session.get('create')).toMatchObject({ value: `${MARKUP} 25` });
  });

  test('100 replicas are found from one address, and none covers another', async () => {
    const replicas = [];
    onTestFinished(() => Promise.all(replicas.map((replica) => replica.close())));
    for (let n = 0; n < 100; n++) {
      const peers = n === 0 ? [] : [`127.0.0.1:${replicas[n < 8 ? 0 : 1 + (n % 7)].address.port}`];
      replicas.push(
        await openReplica({ id: n === 0 ? 'office' : n < 8 ? `shop-${n}` : `till-${n}`, listen: 0, peers }),
      );
    }
    // The replicas share this process. While they learn of each other, a busy machine has no time to answer the console.
    for (const replica of replicas)
      await expect.poll(async () => (await replica.status()).waitsFor, { timeout: 180_000 }).toHaveLength(99);
    const tab = await consoleOf('--at', `127.0.0.1:${replicas[50].address.port}`);
    await tab.shows('.tile dd', ['100 of 100 up', '99 of 99 up', 'in sync', 'none']);
    for (const replica of replicas.splice(97)) await replica.close();
    await tab.shows('.replica.bad', [/^till-97/, /^till-98/, /^till-99/]);
    await tab.check('cluster-100');
    const covering = () => {
      const boxes = [...document.querySelectorAll('.replica')].map((one) => one.getBoundingClientRect());
      const meet = (a, b) => a !== b && a.left < b.right && b.left < a.right && a.top < b.bottom && b.top < a.bottom;
      return boxes.filter((a) => boxes.some((b) => meet(a, b))).length;
    };
    await expect.poll(() => tab.page.evaluate(covering)).toBe(0);
    await tab.page.setViewportSize({ width: 320, height: 600 });
    await expect.poll(() => tab.page.evaluate(covering)).toBe(0);
  });

  describe.skipIf(MISSING !== null)('with a hub', () => {
    const postgres = serverForAll();

    test('5,000 sites are listed worst first, with their rejected rows', async () => {
      const chain = await Chain.start(await postgres().newDatabase());
      const tab = await consoleOf('--engine', chain.url);
      await tab.shows('.empty strong', ['No sites']);
      await tab.check('hub-empty');
      await sql(chain.url, "create index on hub.values (((json->>'cents')::numeric))");
      await (await chain.replica(`z${MARKUP}`, 'till')).session.put(MARKUP, '{"cents":"2,40"}');
      await chain.untilStatus(`z${MARKUP}`, { rejected: 1 });
      await sql(
        chain.url,
        "insert into hub.sites (site, feeds, token_hash, page) select 'shop-' || n, '{all}', n, '' from generate_series(0, 4998) n",
      );
      const report = (backlog) => JSON.stringify({ replica: 'till', backlog, applied: [], problem: null });
      const setReport = 'update hub.sites set report = $1, contact_at = now() where site ~ $2';
      await sql(chain.url, setReport, [report(0), '^shop-(?!499[78])']);
      for (const n of [4_995, 4_996]) await sql(chain.url, setReport, [report(n), `^shop-${n}`]);
      await tab.shows('h2', ['Sites, worst first (5,000)']);
      await tab.shows('tbody tr:nth-child(-n+5)', [
        has(`z${MARKUP} problem`),
        has(`"${MARKUP}"`),
        /^shop-4996 behind .* 4,996/,
        /^shop-4995 behind/,
        /^shop-4997 never/,
      ]);
      await tab.check('hub-5000');
      await tab.page.getByLabel('Site name').fill('shop-123');
      await tab.shows('h2', ['Sites, worst first (11)']);
    });
  });
});

import { once } from 'node:events';
import { createInterface } from 'node:readline';
import { execa } from 'execa';
import { expect, onTestFinished, test } from 'vitest';
import { freshFolder } from '../../net/tls/certificates.js';
import { CLI } from '../../support/barista.js';
import { freePort } from '../../support/ports.js';
import { releaseWithSkips } from './released.js';

/* The procedure of docs/operate/upgrade.md, in a cluster whose till was restricted by release 0.3.0. */

const PATIENCE = { timeout: 40_000, interval: 200 };

test.each([
  ['till', 'depot'],
  ['depot', 'till'],
])('restrictions and removals survive an upgrade of the %s and then the %s', { timeout: 240_000 }, async (...order) => {
  const [old, cwd] = [releaseWithSkips(), freshFolder()];
  const ports = { depot: await freePort(), till: await freePort() };
  const [programs, running] = [{}, {}];
  const run = (program, line) => execa(process.execPath, [program, ...line.split(' ')], { cwd, reject: false });
  const at = (id) => `--at 127.0.0.1:${ports[id]}`;
  const own = (id, line) => run(programs[id], `${line} ${at(id)} --tls-cert c/replica-${id}.crt`);
  const ca = (program, line) => run(program, `${line} ${at('depot')} --authority c`);
  const must = async (command) => {
    const { exitCode, stdout, stderr } = await command;
    expect(exitCode, stderr).toBe(0);
    return stdout;
  };
  const stop = async (id) => {
    running[id]?.kill();
    await running[id];
  };
  const start = async (id, program) => {
    await stop(id);
    const peer = id === 'till' ? ` --peer depot=127.0.0.1:${ports.depot}` : '';
    programs[id] = program;
    running[id] = run(
      program,
      `server --id ${id} --port ${ports[id]} --data-dir ${id} --tls-cert c/replica-${id}.crt${peer}`,
    );
    await once(createInterface({ input: running[id].stdout }), 'line');
  };
  onTestFinished(() => Promise.all(order.map(stop)));
  const shows = (id, key, value) => expect.poll(async () => (await own(id, `get ${key}`)).stdout, PATIENCE).toBe(value);
  const readAs = async (user) =>
    (await run(programs.till, `get price ${at('till')} --tls-cert c/user-${user}.crt`)).stderr;

  await must(run(old, 'certs init c --replicas depot,till --users ann,bob,eve'));
  await start('depot', old);
  await start('till', old);
  await must(own('depot', 'put price 0 --replicated 2'));
  await must(ca(old, 'limit till --to till/'));
  for (const user of ['ann', 'bob', 'eve']) await must(ca(old, `user add ${user} --read --no-token`));
  await must(ca(old, 'user remove eve'));

  for (const [step, id] of order.entries()) {
    await start(id, CLI);
    const removed = ['ann', 'bob'][step];
    await must(own('depot', `put price ${step + 1}`));
    await shows('till', 'price', `${step + 1}`);
    expect(await readAs(removed)).toBe('');
    await must(own('till', `put till/sale ${step + 1}`));
    await shows('depot', 'till/sale', `${step + 1}`);
    expect((await own('till', 'put price 9')).stderr).toContain('ERR_DENIED');
    await must(ca(CLI, `user remove ${removed}`));
    await expect.poll(() => readAs(removed), PATIENCE).toContain('ERR_DENIED');
    expect(await readAs('eve')).toContain('ERR_DENIED');
  }
});

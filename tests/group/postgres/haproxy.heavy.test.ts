import { spawnSync } from 'node:child_process';
import { readFileSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { execa } from 'execa';
import { expect, onTestFinished, test } from 'vitest';
import { freePort } from '../../support/ports.js';
import { hasTool } from '../../support/tools.js';
import { MISSING } from './installed.js';
import { HERE, OperatedMembers, SOON } from './operator.js';
import { processesOf, signal } from './processes.js';

const PAGE = readFileSync(new URL('../../../docs/operate/postgres.md', import.meta.url), 'utf8');
const hasHaproxy = hasTool(spawnSync('haproxy', ['-v']).status === 0, 'HAProxy: apt install haproxy');

test.runIf(hasHaproxy && MISSING === null)(
  "the manual's HAProxy follows the primary, and avoids standbys that lag",
  async () => {
    const members = new OperatedMembers(['a', 'b', 'c'], ['--metrics-port', '0', '--postgres-direct-port', '0']);
    await members.begin();
    const [primary, late, current] = await members.roles();
    const ports = {};
    for (const id of members.ids) ports[id] = (await members.stateOf(id)).directPort;
    const [writes, reads] = [await freePort(), await freePort()];
    const configuration = /```haproxy\n(.*?)```/s
      .exec(PAGE)[1]
      .replace('bind :5000', `bind 127.0.0.1:${writes}`)
      .replace('bind :5001', `bind 127.0.0.1:${reads}`)
      .replaceAll(
        /server (\w) \S+ check port \d+/g,
        (_, id) => `server ${id} 127.0.0.1:${ports[id]} check port ${members.running.get(id).metricsPort}`,
      );
    expect(configuration).not.toContain('10.0.0.');
    const path = join(members.folder, 'haproxy.cfg');
    writeFileSync(path, configuration);
    const haproxy = execa('haproxy', ['-db', '-n', '100', '-f', path], { reject: false });
    onTestFinished(() => haproxy.kill('SIGKILL') && haproxy);
    const reached = async (port) => {
      const found = [];
      for (let i = 0; i < 4; i++) found.push((await members.query('a', 'select inet_server_port()', { port }))[0][0]);
      return members.ids.filter((id) => found.includes(ports[id]));
    };
    const untilReaches = (port, ids) => expect.poll(() => reached(port), SOON).toEqual(ids);
    const write = () => members.query(primary, "select pg_logical_emit_message(true, '', repeat('x', 3000000))");
    await untilReaches(writes, [primary]);
    await untilReaches(reads, [late, current]);

    await members.query(late, 'select pg_wal_replay_pause()', HERE);
    await write();
    await untilReaches(reads, [current]);
    const statuses = ['/replica', '/replica?lag=1GB', '/replica?lag=soon', '/quorum?lag=1MB'].map((page) =>
      members.statusOf(late, page),
    );
    expect(await Promise.all(statuses)).toEqual([200, 200, 400, 503]);
    await members.query(late, 'select pg_wal_replay_resume()', HERE);
    await untilReaches(reads, [late, current]);

    // This standby has replayed all that it knows of.
    const receivers = processesOf(members, late, /walreceiver/);
    signal(receivers, 'SIGSTOP');
    try {
      await write();
      await untilReaches(reads, [current]);
    } finally {
      signal(receivers, 'SIGCONT');
    }
    await members.must('postgres', 'switchover', current);
    await untilReaches(writes, [current]);
    for (const id of members.ids) await expect.poll(() => members.statusOf(id, '/quorum'), SOON).toBe(200);
  },
);

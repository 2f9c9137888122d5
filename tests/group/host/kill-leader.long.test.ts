import { expect, test } from 'vitest';
import { ORDER_NAMES } from '../../../src/group/raft/election-policy.js';
import { Servers } from './servers.js';

const ROUNDS = Number(process.env['BARISTA_KILLS'] ?? 8);
const CLIENTS = 8;

/*
 * Clients create sequential nodes continuously while one leader after the other is killed. Each acknowledged node
 * exists exactly once, and so does each retried one.
 */
test.each(ORDER_NAMES)(
  'with %s no acknowledged change is lost with a leader, and none is applied twice',
  { timeout: 3_600_000 },
  async (order) => {
    const servers = new Servers('kills', ['a', 'b', 'c'], ['--order', order]);
    try {
      await servers.start();
      await servers.found();
      await servers.change('founder', 1, { kind: 'create', path: '/made', value: new Uint8Array() });
      let isOver = false;
      const made = [];
      const pauses = [];
      let killedAt = null;
      const clients = Array.from({ length: CLIENTS }, async (_, client) => {
        for (let time = 1; !isOver; time++) {
          const path = `/made/${client}-${time}`;
          await servers.change(`client-${client}`, time, { kind: 'create', path, value: new Uint8Array([1]) });
          made.push(path.slice('/made/'.length));
          if (killedAt !== null) {
            pauses.push(performance.now() - killedAt);
            killedAt = null;
          }
        }
      });
      for (let round = 0; round < ROUNDS; round++) {
        await new Promise((resolve) => setTimeout(resolve, 700));
        const leader = await servers.leader();
        servers.kill(leader);
        killedAt = performance.now();
        while (killedAt !== null) await new Promise((resolve) => setTimeout(resolve, 20));
        await servers.restart(leader);
      }
      isOver = true;
      await Promise.all(clients);
      const there = await servers.children('/made');
      expect(there.length).toBe(new Set(made).size);
      expect(new Set(there)).toEqual(new Set(made));
      expect(made.length).toBeGreaterThan(ROUNDS * CLIENTS);
      const median = pauses.sort((a, b) => a - b)[Math.floor(pauses.length / 2)];
      process.stdout.write(
        `${order}: ${made.length} changes over ${ROUNDS} killed leaders; the next success came after ${Math.round(median)} ms (median)\n`,
      );
    } finally {
      await servers.end();
    }
  },
);

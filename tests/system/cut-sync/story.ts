import { createHash } from 'node:crypto';
import { expect, onTestFinished, vi } from 'vitest';
import { GUARANTEES } from '../../../src/kv/core/sessions/session.js';
import { createCluster } from '../../../src/testing/library.js';
import { Network } from '../../../src/testing/network.js';

/* A van sells beans while it is away from the office, and then visits for a given number of messages. */

export const HOUR_MS = 3_600_000;
export const DAY_MS = 24 * HOUR_MS;
export const STOCK = 10_000;

const receipt = (n) => createHash('sha512').update(`${n}`).digest('hex').repeat(24);

export async function openStory(seed = 1) {
  // The number of messages between the van and the office until their link is cut.
  let left = Number.POSITIVE_INFINITY;
  const { open } = Network.prototype;
  const spy = vi.spyOn(Network.prototype, 'open').mockImplementation(function (from, to, ...rest) {
    const pipe = open.call(this, from, to, ...rest);
    if ([from.name, to?.name].sort().join() !== 'replica office,replica van') return pipe;
    const counted = (arrive) => () => {
      arrive();
      if (--left === 0) story.part();
    };
    return { ...pipe, send: (sender, bytesOf, arrive) => pipe.send(sender, bytesOf, counted(arrive)) };
  });
  const cluster = createCluster({ seed, now: Date.UTC(2027, 0, 1) });
  const story = {
    cluster,
    office: await cluster.openReplica({ id: 'office', peers: [] }),
    depot: await cluster.openReplica({ id: 'depot', peers: ['office'] }),
    van: await cluster.openReplica({ id: 'van', peers: ['office'] }),
    /** The nodes that travel with the van. */
    aboard: [],
    sold: 0,
    part: () => cluster.partition([story.van, ...story.aboard]),
    /** Each sale is a batch. The key `shop/last` follows it, and its put prunes the one before. */
    async sell(count) {
      for (let i = 0; i < count; i++) {
        await seller.batch([
          { kind: 'increment', key: 'shop/beans', by: -1 },
          { kind: 'put', key: `shop/sale/${story.sold}`, value: receipt(story.sold) },
        ]);
        await seller.put('shop/last', `${++story.sold}`);
      }
    },
    async pass(days) {
      for (let i = 0; i < 3; i++) await cluster.advance((days * DAY_MS) / 3);
    },
    /** Returns false if the sync has ended before the cut. */
    async visit(messages) {
      left = messages;
      cluster.heal();
      await cluster.converge();
      const isCut = left <= 0;
      left = Number.POSITIVE_INFINITY;
      story.part();
      return isCut;
    },
    async close() {
      spy.mockRestore();
      await cluster.close();
    },
  };
  onTestFinished(story.close);
  const seller = story.van.session();
  await story.office.session().put('shop/beans', `${STOCK}`);
  await story.depot.session().put('shop/sign', 'closed');
  await cluster.converge();
  return story;
}

const mapOf = (entries) => Object.fromEntries(entries.map(({ key, value }) => [key, value]));

export async function scanOf(store) {
  return mapOf(await store.collection('shop/').scan().toArray());
}

/** The number of sales that a view shows. It must be a state that the van has had. */
export function salesIn(view) {
  const count = Object.keys(view).filter((key) => key.startsWith('sale/')).length;
  expect(view.beans).toBe(`${STOCK - count}`);
  expect([count - 1, count]).toContain(Number(view.last ?? 0));
  return count;
}

/** Keeps a view from an open watch. */
export function watched(replica) {
  const state = { view: {}, error: null };
  const watch = replica.session().collection('shop/').watch({ from: 'start' });
  const follow = async () => {
    for await (const { key, value } of watch) {
      if (value === undefined) delete state.view[key];
      else state.view[key] = value;
    }
  };
  follow().catch((error) => {
    state.error = error.code;
  });
  return state;
}

/** One session with the default guarantees, one with each guarantee alone, and one with all. */
export function sessionsAt(replica) {
  const sets = [{}, { guarantees: GUARANTEES }, ...GUARANTEES.map((one) => ({ guarantees: [one] }))];
  return sets.map((options) => replica.session({ onMissing: 'report', ...options }));
}

/** Reads in every way, twice, with writes in between. All reads must agree, and their view is returned. */
export async function useEveryRead(session) {
  const shop = session.collection('shop/');
  const view = await scanOf(session);
  const keys = ['beans', 'last', 'sign', 'sale/0', 'sale/1'];
  for (let round = 0; round < 2; round++) {
    const many = await shop.getMany(keys);
    for (const key of keys) {
      expect([await shop.get(key), many.get(key)], key).toEqual([view[key], view[key]]);
      expect((await session.history(`shop/${key}`)).kind).toBe('history');
    }
    await session.conflicts().toArray();
    expect(await scanOf(session)).toEqual(view);
    expect(mapOf(await shop.query({}, { timeoutMs: 5_000 }))).toEqual(view);
    const watch = shop.watch();
    await watch.begun();
    watch.close();
    const write = await session.put('note', `${round}`);
    expect(await write.effect()).toEqual({ kind: 'stands' });
    expect((await session.get('note')).value).toBe(`${round}`);
  }
  return view;
}

export async function noticesAt(replica) {
  return (await replica.status()).notices.join('\n');
}

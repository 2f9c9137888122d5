import { expect, test } from 'vitest';
import { transferNotices } from '../../../src/kv/driver/transfer-notices.js';
import { LIMITS, serve } from '../../kv/core/replicas.js';
import { put, Sites } from '../../kv/core/sites.js';
import { openStory, salesIn, scanOf } from './story.js';

test('the notice about hidden writes stays while another peer is sending', () => {
  const sites = new Sites();
  const [office, van, depot] = sites.cluster('office', 'van', 'depot');
  for (const site of [van, depot]) for (let n = 0; n < 9; n++) site.write(`${site.replica.id}/${n}`, put('sold'));
  office.pullSome(van, 3);
  const request = office.replica.nextPull('depot', { ...LIMITS, writesMax: 2 });
  office.replica.integrate('depot', request, serve(depot.replica, request, sites.now), sites.now);
  expect(office.replica.status.isReceivingFrom('depot')).toBe(true);
  expect(transferNotices(office.replica).unclaimed).toContain('hides 3 writes of van that');
  expect(['van', 'depot'].map((peer) => office.replica.status.hiddenFrom(peer))).toEqual([3, 2]);
});

test.each([1, 48])(
  'after %i days away, the status has what is left of a cut sync, also after a restart',
  async (days) => {
    const story = await openStory();
    const backlog = async () => (await story.office.status()).links.find(({ peer }) => peer === 'van').backlog;
    story.part();
    await story.sell(100);
    await story.pass(days);
    await story.visit(14);
    await story.cluster.advance(60_000);
    const cut = await backlog();
    expect(salesIn(await scanOf(story.office.session()))).toBeLessThan(50);
    expect(cut.left).toBeGreaterThan(50);
    expect(story.cluster.now - cut.arrivedAt).toBeGreaterThanOrEqual(60_000);

    story.office = await story.cluster.restart(story.office);
    expect(await backlog()).toMatchObject({ hidden: cut.hidden, arrivedAt: null, ...(days > 1 && { left: cut.left }) });
    story.cluster.heal();
    await story.cluster.converge();
    expect(await backlog()).toMatchObject({ left: 0, hidden: 0, stalledMs: 0 });
  },
);

import { expect, test } from 'vitest';
import { HOUR_MS, noticesAt, openStory, salesIn, scanOf, sessionsAt, useEveryRead, watched } from './story.js';

test.each([
  ['log', 1, /hides \d+ writes of van/],
  ['snapshot', 48, /received so far \(\d+\) are stored, but hidden/],
])('both sides serve every read an hour after a %s transfer was cut, after each message', async (_, days, notice) => {
  let unfinished = 0;
  const shown = new Set();
  for (let messages = 1, isCut = true; isCut; messages++) {
    const story = await openStory();
    const { cluster } = story;
    const sides = ['office', 'van'];
    const pads = {};
    for (const id of sides) pads[id] = await cluster.openDevice({ id, servers: [id], follow: ['shop/'] });
    const watches = { office: watched(story.office), van: watched(story.van) };
    story.aboard.push(pads.van);
    story.part();
    await story.van.session().put('shop/sign', 'away');
    await story.office.session().put('shop/sign', 'open');
    await story.sell(8);
    await story.pass(days);
    await story.sell(8);

    isCut = await story.visit(messages);
    await cluster.advance(HOUR_MS);
    if (notice.test(await noticesAt(story.office))) unfinished += 1;
    for (const id of sides) {
      const view = await scanOf(story[id].session());
      if (id === 'van' || !isCut) expect(salesIn(view)).toBe(16);
      else shown.add(salesIn(view));
      const sessions = sessionsAt(story[id]);
      for (const session of sessions) expect(await useEveryRead(session)).toEqual(view);
      expect(watches[id]).toEqual({ view, error: null });
      await pads[id].counters('taps/').increment(id);
      await cluster.advance(1_000);
      expect([pads[id].status.pending, await scanOf(pads[id])]).toEqual([0, view]);

      story[id] = await cluster.restart(story[id]);
      for (const session of sessions.slice(0, 2)) {
        expect(await useEveryRead(story[id].session({ token: session.token(), onMissing: 'report' }))).toEqual(view);
      }
    }

    cluster.heal();
    await cluster.converge();
    for (const id of [...sides, 'depot']) {
      const view = await scanOf(story[id].session());
      expect([salesIn(view), view.sign]).toEqual([16, 'open']);
    }
    await story.close();
  }
  // A log appears in steps, of which a cut leaves at most one unfinished. The snapshot has the first 8 sales.
  if (days === 1) expect(shown.size).toBeGreaterThan(2);
  else expect([unfinished > 0, [...shown].filter((sales) => sales > 0 && sales < 8)]).toEqual([true, []]);
});

import difference from 'lodash/difference.js';
import { json } from '../../src/client/session/json-codec.js';
import { createCluster } from '../../src/testing/library.js';

/*
 * Ana and Ben edit one record, while Ana is cut off. The judge knows only the story, and what the public API shows in the
 * end. Each writer's texts are its own, so the final record shows whose edit is gone.
 */

const FIRST = { title: 'first', body: '', status: 'todo' };
const MINUTE_MS = 60_000;

const typing = (field, text) => [...text].map((_, at) => ({ patch: { [field]: text.slice(0, at + 1) } }));

/** The steps of each kind of edit. A put saves the record that its writer sees, with these fields changed. */
export const EDITS = {
  put: (who) => [{ put: { title: `${who} draft` } }, { put: { title: who } }],
  patch: (who) => [{ patch: { [who]: 'was here' } }, { patch: { title: who } }],
  elsewhere: (who) => [{ patch: { [who]: 'was here' } }],
  unchanged: () => [{ patch: { title: FIRST.title } }],
  done: () => [{ patch: { status: 'done' } }, { patch: { status: 'done' } }],
  delete: () => [{ delete: true }],
  typing: (who) => typing('title', `${who} types`),
  sentence: (who, length = 70) => [...typing(who, 'x'.repeat(length)), { patch: { title: who } }],
};

/**
 * All circumstances of a story. Two sessions at one server are never cut off from each other.
 *
 * - `order`: who edits first. With `around`, Ben edits before Ana's last step.
 * - `reloads`: Ana's device is reopened before her last step.
 * - `waits`: the servers compact what they can before Ana is back, and again afterwards.
 */
export function* settings() {
  for (const servers of [1, 2])
    for (const ana of servers === 1 ? ['device'] : ['device', 'session'])
      for (const ben of ['device', 'session'])
        for (const order of ['ana', 'ben', 'around'])
          for (const reloads of ana === 'device' ? [false, true] : [false])
            for (const waits of [false, true]) yield { servers, ana, ben, order, reloads, waits };
}

const itemsOf = (node) => (node.session?.() ?? node).collection('item/', json());

async function edit(items, key, steps) {
  for (const step of steps) {
    if (step.delete) await items.delete(key);
    else if (step.put) await items.put(key, { ...(await items.get(key)), ...step.put });
    else await items.merge(key, step.patch, { create: false });
  }
}

/** Plays one story for each pair of edits, each on a key of its own. Returns the broken promises. */
export async function play(setting, pairs, length?: number): Promise<string[]> {
  const cluster = createCluster();
  try {
    const servers = [];
    for (const id of ['shop', 'office'].slice(0, setting.servers)) servers.push(await cluster.openReplica({ id }));
    const stories = pairs.map(([ana, ben]) => ({
      key: `${ana}-${ben}`,
      ana: EDITS[ana]('ana', length),
      ben: EDITS[ben]('ben', length),
    }));
    for (const { key } of stories) await itemsOf(servers[0]).put(key, FIRST);
    const open = (user, server) =>
      setting[user] === 'session'
        ? server
        : cluster.openDevice({ user, servers: [server.origin.split('#')[0]], follow: ['item/'] });
    const nodes = { ana: await open('ana', servers[0]), ben: await open('ben', servers.at(-1)) };
    const items = { ana: itemsOf(nodes.ana), ben: itemsOf(nodes.ben) };
    const turn = async (who, from, to?) => {
      for (const story of stories) await edit(items[who], story.key, story[who].slice(from, to));
      await cluster.converge();
      await cluster.advance(5_000);
    };
    await cluster.converge();
    cluster.partition(nodes.ana);
    if (setting.order === 'ben') await turn('ben', 0);
    await turn('ana', 0, -1);
    if (setting.order === 'around') await turn('ben', 0);
    if (setting.reloads) {
      nodes.ana = await cluster.restart(nodes.ana);
      items.ana = itemsOf(nodes.ana);
    }
    await turn('ana', -1);
    if (setting.order === 'ana') await turn('ben', 0);
    if (setting.waits) await cluster.advance(45 * MINUTE_MS);
    cluster.heal();
    await cluster.converge();
    const faults = await judgeAll(setting, stories, servers, nodes);
    if (setting.waits) {
      await cluster.advance(45 * MINUTE_MS);
      if (servers.length > 1 && (await servers[0].status()).writes > 0) faults.push('the log was not compacted');
      faults.push(...(await judgeAll(setting, stories, servers, nodes)));
    }
    // Both have now seen the result. Their next edits are ordinary updates, which neither add nor remove a report.
    const before = await reportsOf(servers, nodes);
    for (const who of ['ana', 'ben']) {
      for (const { key, [who]: steps } of stories)
        await items[who][steps[0].patch ? 'merge' : 'put'](key, { title: `${who} again` });
      await cluster.converge();
    }
    const after = await reportsOf(servers, nodes);
    faults.push(...difference(before, after).map((it) => `${it} has vanished`));
    faults.push(...difference(after, before).map((it) => `${it} has appeared`));
    return [...new Set(faults)];
  } finally {
    await cluster.close();
  }
}

async function reportsOf(servers, nodes): Promise<string[]> {
  const lists = await Promise.all(servers.map((server) => server.conflicts().toArray()));
  const problems = Object.values(nodes).flatMap((node) => node.problems ?? []);
  return [
    ...lists.flatMap((list, at) => list.map(({ key, operation }) => `${key}: conflict ${operation.value} at ${at}`)),
    ...problems.map(({ writes: [{ key, value }] }) => `${key}: problem ${value}`),
  ];
}

/** A replica cannot tell a field that a device adds from one that a put at another replica has removed. */
function isAddition({ rule, operation }, { ana, ben }, { servers }): boolean {
  const isNew = Object.keys(operation.value ?? {}).every((field) => !(field in FIRST));
  return rule === 'late' && servers > 1 && isNew && [...ana, ...ben].some(({ put }) => put);
}

async function judgeAll(setting, stories, servers, nodes): Promise<string[]> {
  const faults = [];
  for (const server of servers) {
    const conflicts = await itemsOf(server).conflicts().toArray();
    for (const story of stories) {
      const record = await itemsOf(server).get(story.key);
      const note = (where, found) => faults.push(...found.map((fault) => `${story.key}: ${where} ${fault}`));
      const listed = conflicts.filter((it) => it.key === story.key && !isAddition(it, story, setting));
      const reports = listed.map(({ operation, fields }) => ({ ...operation, fields }));
      note('the list', judge(story, ['ana', 'ben'], record, reports, { mayListDrafts: setting.reloads }));
      for (const who of ['ana', 'ben'].filter((it) => setting[it] === 'device')) {
        const problems = nodes[who].problems.filter(({ writes }) => writes[0].key === `item/${story.key}`);
        const own = problems.map(({ writes: [{ kind, value }], fields }) => ({
          kind,
          value: value && JSON.parse(value),
          fields,
        }));
        note(`the device of ${who}`, judge(story, [who], record, own, { mayListDrafts: false }));
      }
    }
  }
  return faults;
}

/** `mayListDrafts`: a replica cannot tell a reopened device from a copy of it, and so may list what that has replaced itself. */
function judge(story, writers, record, reports, { mayListDrafts }): string[] {
  const faults = [];
  const unexplained = new Set(reports);
  const explain = (fits) => reports.filter((it) => fits(it) && unexplained.delete(it));
  for (const who of writers) {
    const steps = story[who];
    const wanted = Object.assign({}, ...steps.map(({ put, patch }) => put ?? patch));
    for (const [field, text] of Object.entries(wanted)) {
      if (text === FIRST[field] || record?.[field] === text) continue;
      // One report may have several fields, since the patches that lose to one write are one problem.
      const found = reports.filter(({ value }) => value?.[field] === text);
      explain((it) => found.includes(it));
      if (found.length !== 1) faults.push(`has ${found.length} reports of the ${field} of ${who}`);
      else if (record !== undefined && !found[0].fields?.includes(`/${field}`)) faults.push(`does not name ${field}`);
    }
    // A delete has no text to lose, so the promise leaves open whether it is listed.
    if (steps[0].delete) explain(({ kind }) => kind === 'delete');
    // A put does not say which fields its writer has changed, so it loses with any of them.
    const saved = { ...FIRST, ...wanted };
    if (steps[0].put && Object.keys(saved).some((field) => record?.[field] !== saved[field]))
      explain(({ kind, value }) => kind === 'put' && value.title === saved.title);
    // A patch that confirms the title may be listed once the title is gone. Its other writer had seen that value.
    if (record?.title !== FIRST.title) explain(({ value }) => value?.title === FIRST.title);
  }
  if (mayListDrafts) {
    const { patch, put } = story.ana.at(-2) ?? {};
    const draft = (patch ?? put)?.title;
    // A put that only patches have followed is logged as a patch.
    explain(({ kind, value }) => kind === 'merge' && draft !== undefined && value?.title === draft);
  }
  for (const { kind, value } of unexplained) faults.push(`has a false alarm: ${kind} ${JSON.stringify(value)}`);
  for (const { value, fields = [] } of reports) {
    const kept = fields.filter((field) => record?.[field.slice(1)] === value[field.slice(1)]);
    if (kept.length > 0) faults.push(`names ${kept}, which has not lost`);
  }
  return faults;
}

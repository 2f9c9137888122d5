import cloneDeep from 'lodash/cloneDeep.js';
import get from 'lodash/get.js';
import isEqual from 'lodash/isEqual.js';
import set from 'lodash/set.js';

/*
 * Several people open the form of one chart, and later save it one after another. A device may sync while its form is open, and
 * may be offline when it saves. Each action states its own intent, from which all expected values follow. The stories of one
 * setting run together, each on its own key.
 */

const FIRST = { note: '', room: 4, by: 'ana', dose: { amount: 5, unit: 'ml' }, vet: { name: 'Hill', phone: '1' } };
const OPTIONS = { always: ['by'], whole: ['dose'] };

/** For each action of a person: the fields that they type, and those that they mean besides. */
export const ACTIONS = {
  nothing: () => ({ typed: {} }),
  note: (who) => ({ typed: { note: who } }),
  phone: (who) => ({ typed: { 'vet.phone': who } }),
  signed: (who) => ({ typed: { room: who, by: who }, options: OPTIONS }),
  amount: (who) => ({ typed: { 'dose.amount': who, by: who }, meant: { 'dose.unit': 'ml' }, options: OPTIONS }),
  unit: (who) => ({ typed: { 'dose.unit': who, by: who }, meant: { 'dose.amount': 5 }, options: OPTIONS }),
};

const pointerOf = (field) => `/${field.replaceAll('.', '/')}`;
const withFields = (value, fields) => Object.entries(fields).reduce((all, it) => set(all, ...it), cloneDeep(value));

/**
 * Returns each difference from the expected outcome. `people` are in the order of their saves, each with a link:
 *
 * - `session`, `online`: each earlier save that has reached the server arrives while the form is open.
 * - `leaving`: likewise, but the device goes offline before it saves.
 * - `offline`: the device is offline from the start.
 */
export async function play({ createCluster, json }, { people, isReversed, waitMs }) {
  const cluster = createCluster({ seed: 1 });
  const server = await cluster.openReplica({ id: 'office' });
  await cluster.openReplica({ id: 'depot' });
  const chartsOf = (store) => store.collection('chart/', json());
  const office = chartsOf(server.session());
  let choices = [[]];
  for (const _ of people) choices = choices.flatMap((some) => Object.keys(ACTIONS).map((it) => [...some, it]));
  const stories = choices.map((actions) => ({ key: actions.join('-'), actions, intents: [], reported: [] }));
  await Promise.all(stories.map(({ key }) => office.put(key, FIRST)));

  const stores = [];
  for (const [user, link] of people)
    stores.push(
      link === 'session'
        ? server.session()
        : await cluster.openDevice({ user, servers: ['office'], follow: ['chart/'] }),
    );
  await cluster.converge();
  const opened = await Promise.all(stores.map((it) => chartsOf(it).getMany(stories.map(({ key }) => key))));
  const offline = stores.filter((_, at) => people[at][1] === 'offline');
  const settle = async () => {
    if (offline.length > 0) cluster.partition(...offline.map((it) => [it]));
    else cluster.heal();
    await cluster.converge();
    for (let round = 0; round < 2; round++) await cluster.advance(waitMs);
  };

  for (const [at, [who, link]] of people.entries()) {
    await settle();
    if (link === 'leaving' && offline.push(stores[at])) await settle();
    for (const story of stories) {
      const { typed, meant, options } = ACTIONS[story.actions[at]](who);
      const form = opened[at].get(story.key);
      const write = await chartsOf(stores[at]).save(story.key, form, withFields(form, typed), options);
      story.intents.push({ ...typed, ...meant });
      if (write?.overwritten) story.reported.push(write.overwritten);
    }
  }
  await settle();
  while (offline.length > 0) {
    offline.splice(isReversed ? -1 : 0, 1);
    await settle();
  }

  const differences = [];
  const conflicts = await office.conflicts().toArray();
  for (const { key, intents, reported } of stories) {
    const differ = (text) => differences.push(`${text} in ${key}`);
    const value = await office.get(key);
    const expected = intents.reduce(withFields, FIRST);
    if (!isEqual(value, expected)) differ(`value: ${JSON.stringify(value)}`);

    const listed = conflicts.filter((it) => it.key === key);
    const isContested = intents.some((intent) =>
      Object.entries(intent).some(([it, text]) => get(expected, it) !== text),
    );
    if (!isContested && listed.length + reported.length > 0) differ('extra: a conflict');
    for (const [at, [who, link]] of people.entries()) {
      const problems = (stores[at].problems ?? []).filter(({ writes }) => writes[0].key === `chart/${key}`);
      for (const [field, text] of Object.entries(intents[at])) {
        // A value that every form opened with was seen by whoever has overwritten it.
        if (get(value, field) === text || get(FIRST, field) === text) continue;
        if (reported.some((patch) => get(patch, field) === text)) continue;
        const names = ({ fields }) => fields?.includes(pointerOf(field));
        if (!listed.some((it) => names(it) && get(it.operation.value, field) === text))
          differ(`silent: the server lacks ${who}'s ${field}`);
        if (link !== 'session' && !problems.some(names)) differ(`silent: the device lacks ${who}'s ${field}`);
      }
    }
  }
  await cluster.close();
  return differences;
}

import isEqual from 'lodash/isEqual.js';

/*
 * People fill in a checklist offline, one after another, and then sync in some order. Each step of a story says which fields
 * its person means. All expected values follow from that alone.
 * The stories of one setting run together, each on its own key.
 */

const BLANK = { '/answers/roof': '', '/answers/door': '', '/wall': '', '/number': 0, '/updatedAt': 0 };
const NAMES = ['ana', 'ben', 'cem'];
const [ROOF, DOOR] = Object.keys(BLANK);

/**
 * What a person does: each step saves in one way, after answering one question or none. A `put`
 * and a `save` mean only that answer. A `patch` means all that it names, as does one that has both answers (`partial`), and one
 * that repeats an answer (`confirm`).
 */
export const SCRIPTS = [
  [['patch', ROOF]],
  [['patch', DOOR]],
  [['save', ROOF]],
  [['save', null]],
  [['put', ROOF]],
  [['put', DOOR]],
  [
    ['save', DOOR],
    ['save', ROOF],
  ],
  [['save', DOOR]],
  [['put', null]],
  [
    ['patch', ROOF],
    ['patch', DOOR],
  ],
  [
    ['put', ROOF],
    ['put', DOOR],
  ],
  [
    ['patch', ROOF],
    ['put', DOOR],
  ],
  [
    ['put', ROOF],
    ['save', DOOR],
  ],
  [
    ['save', ROOF],
    ['save', ROOF],
  ],
  [['partial', ROOF]],
  [['confirm', ROOF]],
  [
    ['save', DOOR],
    ['partial', ROOF],
  ],
];
export const WAYS = ['retry', 'restore', 'session', 'dismiss'];

const flat = (value, path = '') =>
  typeof value === 'object'
    ? Object.assign({}, ...Object.entries(value).map(([name, it]) => flat(it, `${path}/${name}`)))
    : { [path]: value };

function nested(fields) {
  const value = {};
  for (const [pointer, it] of Object.entries(fields)) {
    const [, name, inner] = pointer.split('/');
    value[name] = inner === undefined ? it : { ...value[name], [inner]: it };
  }
  return value;
}

export function ordersOf(people) {
  if (people.length <= 1) return [people];
  return people.flatMap((first) => ordersOf(people.filter((it) => it !== first)).map((rest) => [first, ...rest]));
}

/** Each choice of one script for each person. With `isEveryWay` each is settled in each way, and otherwise in one. */
export function storiesOf(count, scripts, isEveryWay) {
  let all = [[]];
  for (let person = 0; person < count; person++) all = all.flatMap((some) => scripts.map((it) => [...some, it]));
  const waysOf = (at) => (isEveryWay ? WAYS : [WAYS[at % WAYS.length]]);
  return all.flatMap((chosen, at) => waysOf(at).map((way) => ({ scripts: chosen, way, key: `${at}-${way}` })));
}

const hasPut = ({ scripts }, person) => scripts[person].some(([save]) => save === 'put');

/** The value after the syncs; undefined if the stories leave it open. */
function expectedValue(story, { order, isBlank, hasBackend, isCutOff }) {
  const { scripts, edits } = story;
  // A server that lacks the other edits applies each in the order of arrival.
  if (isCutOff && order.some((person, at) => person !== at)) return undefined;
  const puts = order.map((_, person) => hasPut(story, person));
  // Without a put, each field has its last edit, whatever the order.
  if (order.length === 1 || !puts.includes(true)) return Object.assign({}, BLANK, ...edits);
  if (order.length > 2 || hasBackend || order.some((person) => puts[person] && scripts[person].length > 1))
    return undefined;
  // A put replaces the whole value if it is the last write in both orders. It loses whole to a later put or blank form.
  if (order[0] === 0) return puts[1] ? { ...BLANK, ...edits[1] } : { ...BLANK, ...edits[0], ...edits[1] };
  const isOverruled = puts[0] && (isBlank || puts[1]);
  return isOverruled ? { ...BLANK, ...edits[1] } : { ...BLANK, ...edits[0], ...edits[1] };
}

/** Plays stories with a build of the library, and returns each difference from the expected outcome. */
export async function play({ createCluster, json }, stories, setting) {
  const { order, isBlank, isStamped, hasBackend, waitMs, isCutOff } = setting;
  const cluster = createCluster({ seed: 1 });
  const server = await cluster.openReplica({ id: 'office' });
  const depot = await cluster.openReplica({ id: 'depot' });
  const office = server.session().collection('job/', json());
  const isAtDepot = (person) => isCutOff && person === 1;
  const people = [];
  for (const user of NAMES.slice(0, order.length)) {
    const device = await cluster.openDevice({
      user,
      servers: [isAtDepot(people.length) ? 'depot' : 'office'],
      follow: ['job/'],
    });
    people.push({ user, device, jobs: device.collection('job/', json()) });
  }
  const wait = async () => {
    for (let round = 0; round < 2; round++) await cluster.advance(waitMs);
  };
  const played = stories.map((story) => ({ ...story, edits: people.map(() => ({})), seen: people.map(() => []) }));
  const byKey = new Map(played.map((story) => [story.key, story]));
  if (!isBlank) await Promise.all(played.map(({ key }) => office.put(key, nested(BLANK))));
  await cluster.converge();

  /** Cuts off these people, and the depot with its own device. */
  const cut = (offline) => {
    const aboard = people.filter((_, person) => isAtDepot(person) && !offline.includes(person));
    const side = isCutOff ? [[depot, ...aboard.map(({ device }) => device)]] : [];
    cluster.partition(...offline.map((person) => [people[person].device]), ...side);
  };
  if (isCutOff) await cluster.advance(60_000);
  cut(order);
  if (isCutOff) await cluster.advance(120_000);
  for (const [person, { user, jobs }] of people.entries()) {
    await cluster.advance(2_000);
    if (isBlank) await Promise.all(played.map(({ key }) => jobs.putIfAbsent(key, nested(BLANK))));
    for (const step of [0, 1]) {
      const writing = played.map(({ key, scripts, edits }) => {
        const [save, field] = scripts[person][step] ?? [];
        if (save === undefined) return null;
        const shown = { ...BLANK, ...edits[person] };
        const edit = {
          ...(save === 'partial' && { [ROOF]: shown[ROOF], [DOOR]: shown[DOOR] }),
          ...(field && { [field]: save === 'confirm' ? shown[field] : `${user} ${step}` }),
          ...(isStamped && { '/updatedAt': 10 * person + step + 1 }),
        };
        const form = nested({ ...BLANK, ...Object.assign(edits[person], edit) });
        if (save === 'save') return jobs.save(key, nested(shown), form);
        return save === 'put' ? jobs.put(key, form) : jobs.merge(key, nested(edit));
      });
      await Promise.all(writing);
    }
  }
  await wait();

  // The backend numbers each checklist when it first changes, which may be in the middle of an upload.
  const stop = new AbortController();
  const backend = async () => {
    const numbered = new Set();
    for await (const { key } of office.watch({ signal: stop.signal })) {
      if (!numbered.has(key)) void office.merge(key, { number: 17 });
      numbered.add(key);
    }
  };
  const reacting = hasBackend ? backend().catch((thrown) => stop.signal.aborted || Promise.reject(thrown)) : null;
  await cluster.advance(100);

  // A blank form that was not needed is no lost answer.
  const isAnswer = (kind) => kind !== 'putIfAbsent';
  const storyOf = ({ writes }) => byKey.get(writes[0].key.slice('job/'.length));
  for (const [at, arriving] of order.entries()) {
    if (at < order.length - 1 || isCutOff) cut(order.slice(at + 1));
    else cluster.heal();
    await cluster.converge();
    for (const person of at < order.length - 1 ? order.slice(0, at + 1) : []) {
      const problems = people[person].device.problems.filter((it) => storyOf(it).way === 'dismiss');
      for (const it of problems) if (isAnswer(it.writes[0].kind)) storyOf(it).seen[person].push(...(it.fields ?? ['']));
      await people[person].device.dismiss(problems);
    }
    await cluster.converge();
    if (arriving !== order.at(-1) || waitMs > 10_000) await wait();
  }
  stop.abort();
  await reacting;
  if (isCutOff) {
    cluster.heal();
    await cluster.converge();
    await wait();
  }
  await cluster.converge();

  const differences = [];
  const differ = ({ scripts, way }, kind, text) =>
    differences.push(`${kind}: ${text} in ${scripts.join(' | ')}; ${way}`);
  const values = async () => new Map((await office.scan().toArray()).map(({ key, value }) => [key, flat(value)]));
  const grouped = (items, keyOf) => {
    const groups = new Map();
    for (const item of items) groups.set(keyOf(item), [...(groups.get(keyOf(item)) ?? []), item]);
    return (key) => groups.get(key) ?? [];
  };
  const nameOfLoser = ({ key, lost }) => `${key} ${lost.client.split('~')[2]}`;
  const conflictsOf = grouped(await office.conflicts().toArray(), nameOfLoser);
  const problemsOf = people.map(({ device }) => grouped(device.problems, (it) => storyOf(it).key));
  // A server that is cut off records nothing, so a put may be listed with every field that differs.
  const isWide = (story, person) => isCutOff && hasPut(story, person);
  const synced = await values();
  for (const story of played) {
    const { key, edits, seen } = story;
    const value = synced.get(key);
    const expected = expectedValue(story, setting);
    if (expected && !isEqual({ ...value, '/number': 0 }, expected)) differ(story, 'value', JSON.stringify(value));
    story.lost = edits.map((edit) => Object.keys(edit).filter((field) => value[field] !== edit[field]));
    for (const [person, { user }] of people.entries()) {
      const problems = problemsOf[person](key);
      const answers = problems.filter(({ writes }) => isAnswer(writes[0].kind));
      const conflicts = conflictsOf(`${key} ${user}`).filter(({ operation }) => isAnswer(operation.kind));
      // A confirmation that is in effect, and that someone then overwrites who has seen its value, need not be listed.
      const isConfirmation = Object.entries(edits[person]).every(([field, it]) => it === BLANK[field]);
      const isOverwrittenLater = (field) => edits.slice(person + 1).some((edit) => edit[field] === value[field]);
      if (isConfirmation && answers.length + conflicts.length === 0)
        story.lost[person] = story.lost[person].filter((field) => !isOverwrittenLater(field));
      const lost = story.lost[person];
      const mayBeWide = isWide(story, person);
      const own = { ...BLANK, ...edits[person] };
      // A put that arrives after the backend's patch is logged as a patch, which also names the answers that it undoes.
      const hasUndone = (field) =>
        hasBackend && hasPut(story, person) && edits.slice(0, person).some((edit) => field in edit);
      const mayList = (field) =>
        lost.includes(field) || ((mayBeWide || hasUndone(field)) && own[field] !== value[field]);
      for (const [where, list] of Object.entries({ device: answers, server: conflicts })) {
        const listed = list.flatMap(({ fields }) => fields ?? ['']);
        const missing = lost.filter((field) => ![...listed, ...seen[person]].includes(field));
        if (missing.length > 0) differ(story, 'silent', `the ${where} lacks ${user}'s ${missing}`);
        if (!listed.every(mayList)) differ(story, 'extra', `the ${where} has ${user}'s ${listed}`);
        if (new Set(listed).size < listed.length) differ(story, 'twice', `the ${where} has ${user}'s ${listed}`);
      }
      const isFirstBlank = isBlank && person === order[0] && !isCutOff;
      if (problems.length - answers.length > Number(!isFirstBlank))
        differ(story, 'extra', `${user}'s blank is a problem`);
      if (lost.length === 0 && !mayBeWide && answers.some(({ fields }) => fields?.length === 0))
        differ(story, 'extra', `${user} has a problem`);
    }
  }

  // The office edits another field, and the first person who has lost something settles it.
  const settling = played.flatMap((story) => {
    const person = story.lost.findIndex((lost) => lost.length > 0);
    return person < 0 || story.way === 'dismiss' ? [] : { story, person };
  });
  await Promise.all(settling.map(({ story }) => office.merge(story.key, { wall: 'cracked' })));
  await cluster.converge();
  const listedOf = grouped(await office.conflicts().toArray(), nameOfLoser);
  for (const { story, person } of settling) {
    const { key, way } = story;
    const { user, jobs } = people[person];
    const shown = way === 'retry' ? problemsOf[person](key) : listedOf(`${key} ${user}`);
    const answers = shown.filter((it) => isAnswer((it.operation ?? it.writes[0]).kind));
    story.wider = isWide(story, person) ? answers.flatMap(({ fields }) => fields) : [];
    if (way === 'retry') {
      for (const it of problemsOf[person](key)) if (isAnswer(it.writes[0].kind)) await it.retry();
    } else if (way === 'session') {
      for (const it of conflictsOf(`${key} ${user}`))
        if (isAnswer(it.operation.kind)) await office.restore(key, it.lost.stamp);
    } else {
      for (const it of await jobs.conflicts({ prefix: key }))
        if (it.lostBy === user && isAnswer(it.operation.kind)) await it.restore();
    }
  }
  await cluster.converge();
  const settled = await values();
  for (const { story, person } of settling) {
    const own = { ...BLANK, ...story.edits[person] };
    const restored = Object.fromEntries([...story.lost[person], ...story.wider].map((it) => [it, own[it]]));
    const expected = { ...synced.get(story.key), '/wall': 'cracked', ...restored };
    if (!isEqual(settled.get(story.key), expected)) differ(story, 'settled', JSON.stringify(settled.get(story.key)));
  }
  await cluster.close();
  return differences;
}

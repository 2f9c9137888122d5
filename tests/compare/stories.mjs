/*
 * A story is a list of steps, each an array of a verb, a node and arguments. `World` in world.mjs has a method for each verb.
 * Every story has the replica `office` and its devices `ana` and `ben`. It may open the replica `depot`, which is linked at once, and
 * the replica `shop` with its device `tablet`, which is linked late. A step on a node that is not open does nothing, so
 * any steps can be left out of a story.
 */

const MINUTE = 60_000;
const DAY = 86_400_000;

export const FIRST_RECORD = { gate: 'locked', by: 'ana', dose: { amount: 5, unit: 'ml' } };

/** Draws the story of a seed. It has few keys and values, so that writes often repeat or undo each other. */
export function drawStory(seed) {
  const draw = new Draw(seed);
  return draw.pick(editing, competing, joining)(draw);
}

export function describeStory(steps) {
  const describe = (word) => (typeof word === 'string' ? word : JSON.stringify(word));
  return steps.map((step) => step.map(describe).join(' ')).join('; ');
}

/** Sessions and devices edit the same keys, online and offline. */
function editing(draw) {
  const hasDepot = draw.below(3) === 0;
  const nodes = ['office', 'ana', 'ana', 'ben', ...(hasDepot ? ['depot'] : [])];
  const away = nodes.slice(1);
  const step = () =>
    draw.pick(
      ...Array(6).fill(() => write(draw, draw.pick(...nodes))),
      () => ['offline', draw.pick(...away)],
      () => ['offline', draw.pick(...away)],
      () => ['online', draw.pick(...away)],
      () => aside(draw, draw.pick(...nodes)),
    )();
  const opening = [...(hasDepot ? [['open', 'depot']] : []), ...draw.some(0, 1, () => ['offline', 'ana'])];
  return [...opening, ...draw.some(3, 9, step)];
}

/** Offline devices and the office patch one record. */
function competing(draw) {
  const step = () => {
    const node = draw.pick('office', 'office', 'ana', 'ana', 'ben');
    return draw.below(4) > 0 ? ['merge', node, '1', patch(draw)] : write(draw, node);
  };
  return [
    ['offline', 'ana'],
    ...draw.some(0, 1, () => ['offline', 'ben']),
    ...draw.some(2, 5, step),
    ['online', 'ana'],
    ...draw.some(0, 2, () => aside(draw, draw.pick('office', 'ana'))),
  ];
}

/** A shop, new or with data of its own, meets the office. Either may have a backlog, whose transfer may be cut. */
function joining(draw) {
  const nodes = ['office', 'shop', 'shop', 'tablet', 'ana'];
  const step = () =>
    draw.pick(
      ...Array(3).fill(() => write(draw, draw.pick(...nodes))),
      () => aside(draw, draw.pick(...nodes)),
      () => wait(draw),
    )();
  const backlog = (node) => ['fill', node];
  return [
    ...draw.some(0, 1, () => ['open', 'depot']),
    ...draw.pick([], [backlog('office')], [backlog('office')], [backlog('office'), ['wait', 'all', DAY]]),
    ['open', 'shop', draw.pick('right clock', 'right clock', 'slow clock')],
    ...draw.pick([], [], [], [backlog('shop')]),
    ...draw.some(0, 3, step),
    ...draw.some(0, 1, () => wait(draw)),
    ['link', 'shop', draw.pick('whole', 'cut', 'cut', 'cut')],
    ...draw.some(1, 5, step),
    ...draw.some(0, 1, () => ['online', 'shop']),
    ...draw.some(0, 2, step),
  ];
}

function write(draw, node) {
  const key = draw.pick('1', '1', '1', '2');
  const member = draw.pick('red', 'blue');
  const [verb, ...rest] = draw.pick(
    ...Array.from({ length: 6 }, () => ['merge', key, patch(draw)]),
    ['put', key, form(draw)],
    draw.pick(['put', key, form(draw), { ttlMs: 10 * DAY }], ['merge', key, patch(draw), { create: false }]),
    ['putIfAbsent', key, form(draw)],
    ['delete', key],
    draw.pick(['increment', 1 + draw.below(3)], ['increment', -1], ['highest', draw.below(9)]),
    draw.pick(['addToSet', member], ['removeFromSet', member], ['append', member]),
    draw.pick(['batch', key, patch(draw)], ['checkAndPut', key, form(draw)]),
    ['checkAndPut', key, form(draw)],
  );
  return [verb, node, ...rest];
}

function form(draw) {
  const dose = { amount: draw.pick(5, 10), unit: draw.pick('ml', 'tsp') };
  return { gate: draw.pick('locked', 'open'), by: draw.pick('ana', 'ben'), dose };
}

function patch(draw) {
  const { gate, by, dose } = form(draw);
  const rare = draw.pick({ dose: null }, { note: 'new' }, { dose: { amount: dose.amount } });
  return draw.pick({ gate }, { dose }, { gate, by }, { gate, by, dose }, rare);
}

function aside(draw, node) {
  const replica = draw.pick('office', 'depot', 'shop');
  return draw.pick(
    ['restart', node],
    ['restart', node],
    ['retry', node],
    ['dismiss', node],
    ['roam', replica],
    wait(draw),
  );
}

function wait(draw) {
  return ['wait', 'all', draw.pick(2 * MINUTE, 7 * MINUTE, DAY, 7 * DAY, 60 * DAY)];
}

/** Seeded choices. They do not use Barista's generator, so that a seed names the same story in every release. */
class Draw {
  #state;

  constructor(seed) {
    this.#state = seed >>> 0;
  }

  below(count) {
    this.#state = (this.#state + 0x9e3779b9) >>> 0;
    const mixed = Math.imul(this.#state ^ (this.#state >>> 16), 0x85ebca6b);
    const again = Math.imul(mixed ^ (mixed >>> 13), 0xc2b2ae35);
    return ((again ^ (again >>> 16)) >>> 0) % count;
  }

  pick(...choices) {
    return choices[this.below(choices.length)];
  }

  some(least, most, make) {
    return Array.from({ length: least + this.below(most - least + 1) }, make);
  }
}

import { type AcceptStamp, nameStamp } from '../../src/kv/core/model/write.js';
import { isIdle, isOwnAdvance } from './captions.js';
import type { Lanes } from './lanes.js';
import type { DeviceSync, Exchange, Loss, Request, RunEvent, Step } from './recording.js';
import type { Row } from './rows.js';
import type { Point } from './shapes.js';
import * as shape from './shapes.js';

/** A longer accept time, such as one of the hybrid clock, is only in the caption. */
const BADGE_DIGITS_MAX = 6;
/** The height that a message descends on its way. */
const SLANT = 9;

const ORIGIN = { x: 13, y: 0 };

/** The symbols, by their names in the legend. Each is drawn in a box that is 26 wide, around y = 0. */
export const LEGEND = {
  write: shape.badge(ORIGIN, 'write', true, '1'),
  read: shape.badge(ORIGIN, 'ink', false, '1'),
  'anti-entropy': shape.diamond(ORIGIN),
  'missing write': shape.missing({ x: 4, y: 0 }, { x: 28, y: 0 }, 5),
  anomaly: shape.alarm(ORIGIN),
  conflict: shape.triangle(ORIGIN),
  'losing write': shape.badge({ x: 8, y: 0 }, 'write', true, '1') + shape.flag({ x: 8, y: 0 }, 8),
  'failed request': shape.cross(ORIGIN),
  killed: shape.end(ORIGIN),
  link: shape.link({ x: 2, y: 0 }, { x: 24, y: 0 }, false, 13),
  'broken link': shape.link({ x: 0, y: 0 }, { x: 26, y: 0 }, true, 13),
  partition: shape.wall(13, -9, 9),
  paused: shape.pause(ORIGIN),
  'group write': shape.badge(ORIGIN, 'group', true, '1'),
  'group read': shape.badge(ORIGIN, 'group', false, '1'),
  election: shape.star(ORIGIN, true),
  'steps down': shape.star(ORIGIN, false),
  leader: shape.path('lane leader', 'M13 -8v16'),
  'other command': shape.square(ORIGIN),
} as const;

export type SymbolName = keyof typeof LEGEND;

/** Draws the mark of each row, from top to bottom. */
export class Marks {
  /** The symbols that were drawn. */
  readonly used = new Set<SymbolName>();
  /** Lines between rows, which lie under the marks. */
  readonly under: string[] = [];
  readonly over: string[] = [];
  readonly #lanes: Lanes;
  /** The position of each write that was drawn, by its stamp. */
  readonly #writes = new Map<string, Point>();
  /** The same positions, by script line. */
  readonly #writesByLine = new Map<number, Point>();

  constructor(lanes: Lanes) {
    this.#lanes = lanes;
  }

  draw({ kind, steps, event, scene }: Row, y: number): void {
    const step = steps[0] as Step;
    if (scene.partitions.length > 1) this.used.add('partition');
    if (scene.leaders.length > 0) this.used.add('leader');
    if (event !== null) this.#event(event, step, y);
    else if (kind === 'command') this.#command(step, y);
  }

  #command({ command, actors, error, output, events, scene }: Step, y: number): void {
    // The rows of the requests, or of the exchange, follow.
    if (events.some((event) => event?.kind === 'request')) return;
    if (command === 'sync' && events.some((event) => event?.kind === 'exchange' && !isIdle(event))) return;
    const points = (command === 'heal' ? scene.partitions.flat() : actors).flatMap((id) => this.#at(id, y) ?? []);
    const [a, b] = points;
    if (a === undefined) return;
    const isUnlinked = command.startsWith('get') && output.some((line) => line.endsWith(':ERR_CONN'));
    if (isUnlinked || error?.startsWith('ERR_CONN') === true) return this.#add('failed request', shape.cross(a));
    // A command that was refused has not touched its participants.
    if (error !== null) return;
    if (command === 'killServer') return this.#add('killed', shape.end(a));
    if (command === 'joinServers') this.over.push(points.map(shape.bar).join(''));
    else if (command === 'chain')
      this.#add(
        'link',
        points
          .slice(1)
          .map((to, i) => shape.link(points[i] as Point, to, false, 0))
          .join(''),
      );
    else if (command.startsWith('join') || command === 'restartServer' || command === 'resume') {
      this.over.push(shape.bar(a));
      if (b !== undefined) this.#add('link', shape.link(a, b, false, 0));
    } else if (command === 'pause') this.#add('paused', shape.pause(a));
    else if (b !== undefined && (command === 'breakConnection' || command === 'createConnection')) {
      const isBroken = command === 'breakConnection';
      // The cross stands between two lanes, and beside the border of a partition.
      const middle = a.x + Math.sign(b.x - a.x) * this.#lanes.gap * 0.28;
      this.#add(isBroken ? 'broken link' : 'link', shape.link(a, b, isBroken, middle));
    } else this.#add('other command', points.map(shape.square).join(''));
  }

  #event(event: RunEvent, step: Step, y: number): void {
    const at = this.#at(event.replica, y);
    if (at === undefined) return;
    switch (event.kind) {
      case 'request':
        this.#anomalies(event, step, at);
        return this.#request(event, at, event.isResent ? undefined : this.#at(step.actors[0], y));
      case 'exchange':
        for (const other of event.others ?? []) this.#event(other, step, y);
        return isOwnAdvance(event) ? undefined : this.#exchange(event, at);
      case 'device':
        return this.#sync(event, at);
      case 'conflict':
        return this.#conflict(event, at);
      case 'elected':
        for (const follower of event.followers.flatMap((id) => this.#at(id, y + SLANT) ?? [])) {
          this.under.push(shape.arrow(at, follower, 'group', 3));
        }
        return this.#add('election', shape.star(at, true));
      case 'deposed':
        return this.#add('steps down', shape.star(at, false));
      case 'exited':
        return this.#add('killed', shape.end(at));
    }
  }

  #request({ reply, isWrite }: Request, at: Point, client: Point | undefined): void {
    const label = 'stamp' in reply ? labelOf(reply.stamp.acceptTime) : 'index' in reply ? labelOf(reply.index) : '';
    const isRefused = reply.kind === 'failed' || reply.kind === 'missing';
    const hue = isRefused ? 'bad' : 'index' in reply ? 'group' : isWrite ? 'write' : 'ink';
    if (client !== undefined && client.x !== at.x) {
      // The arrow follows the data: to the replica for a write, and from it for a read.
      const line =
        isWrite || isRefused
          ? shape.arrow(client, at, hue, shape.badgeRadius(label) + 1)
          : shape.arrow(at, client, hue, 4);
      this.under.push(line + shape.dot(client, hue));
    }
    if (reply.kind === 'accepted') this.#writes.set(nameStamp(reply.stamp), at);
    if (reply.kind === 'missing') {
      for (const from of reply.writes.flatMap(({ stamp }) => this.#write(stamp) ?? [])) {
        this.used.add('missing write');
        this.under.push(shape.missing(from, at, 12));
      }
    }
    if (isRefused) return this.#add('failed request', shape.cross(at));
    const name = isWrite ? 'write' : 'read';
    this.#add(hue === 'group' ? `group ${name}` : name, shape.badge(at, hue, isWrite, label));
  }

  /** Ties a request that was served to the writes that it misses. */
  #anomalies({ reply }: Request, { line, anomalies }: Step, at: Point): void {
    if (reply.kind === 'accepted') this.#writesByLine.set(line, at);
    if (anomalies.length === 0 || reply.kind === 'failed' || reply.kind === 'missing') return;
    this.#add('anomaly', shape.alarm({ x: at.x + 18, y: at.y }));
    for (const from of anomalies.flatMap(({ cause }) => this.#writesByLine.get(cause ?? -1) ?? [])) {
      this.used.add('missing write');
      this.under.push(shape.missing(from, at, 12));
    }
  }

  #exchange({ peers, before, after }: Exchange, at: Point): void {
    for (const { id, error, hasNews } of peers) {
      const from = this.#at(id, at.y - SLANT);
      if (from === undefined) continue;
      const hue = error === null ? 'sync' : 'bad';
      this.under.push(
        shape.arrow(from, at, `${hue} ${hasNews || error !== null ? 'bold' : 'faint'}`) + shape.dot(from, hue),
      );
    }
    if (before.dominates(after)) this.#add('failed request', shape.cross(at));
    else this.#add('anti-entropy', shape.diamond(at));
  }

  #sync({ device, writes, keys, losses, isBehind }: DeviceSync, at: Point): void {
    const [before, after] = [this.#at(device, at.y - SLANT), this.#at(device, at.y + SLANT)];
    if (before !== undefined && writes > 0)
      this.under.push(shape.arrow(before, at, 'write') + shape.dot(before, 'write'));
    if (after !== undefined && keys + losses > 0) this.under.push(shape.arrow(at, after, 'sync bold', 3));
    if (isBehind) this.#add('failed request', shape.cross(at));
    else if (writes > 0) this.#add('write', shape.badge(at, 'write', true, ''));
    else this.#add('read', shape.badge(at, 'ink', false, ''));
  }

  #conflict({ lost, rule }: Loss, at: Point): void {
    this.#add('conflict', shape.triangle(at));
    const loser = this.#write(lost.stamp);
    if (loser !== undefined && rule !== 'late')
      this.#add('losing write', shape.flag(loser, shape.badgeRadius(labelOf(lost.stamp.acceptTime))));
  }

  #add(name: SymbolName, svg: string): void {
    this.used.add(name);
    this.over.push(svg);
  }

  #write(stamp: AcceptStamp): Point | undefined {
    return this.#writes.get(nameStamp(stamp));
  }

  #at(id: string | undefined, y: number): Point | undefined {
    const x = this.#lanes.x(id);
    return x === undefined ? undefined : { x, y };
  }
}

function labelOf(number: number): string {
  return String(number).length <= BADGE_DIGITS_MAX ? String(number) : '';
}

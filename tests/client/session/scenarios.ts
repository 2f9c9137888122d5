import { expect } from 'vitest';
import { DEFAULT_GUARANTEES, GUARANTEES, type Guarantee } from '../../../src/kv/core/sessions/session.js';
import type { ReadEvent, WriteEvent } from '../../../src/lab/check/history.js';
import type { RecordedClient } from './recorded-client.js';

/**
 * `anomaly`: what the guarantee rules out was seen. `refused`: ERR_DEP, and nothing was seen. `right`: the newest was seen.
 */
export type Sight = 'anomaly' | 'refused' | 'right';

/** The participants, and where they are: clients are at one replica at a time. */
export interface Cast {
  /** Has the guarantees that are tried. */
  readonly session: RecordedClient;
  /** Likewise, and another session. */
  readonly friend: RecordedClient;
  /** Has no guarantees, and so sees whatever a replica has. */
  readonly stranger: RecordedClient;
  /** A key of this cast's own. */
  key(name: string): string;
}

/**
 * A scenario that breaks a store without the guarantee. All clients start at home, where something happens that is not
 * replicated; then all move to a replica that lacks it.
 */
export interface Scenario {
  readonly name: string;
  readonly guarantees: readonly Guarantee[];
  /** With each of these instead it breaks: with none, and with all that the scenario is not about. */
  readonly without: readonly (readonly Guarantee[])[];
  /** What every replica knows. */
  before(cast: Cast): Promise<void>;
  atHome(cast: Cast): Promise<void>;
  /** What a store without the guarantee shows here is `anomaly`. */
  elsewhere(cast: Cast): Promise<Sight>;
}

const OLD = 'old';
const NEW = 'new';

/** Puts what must succeed. */
async function put(client: RecordedClient, key: string, value: string): Promise<void> {
  const { outcome, code } = await client.put(key, value);
  if (outcome !== 'accepted') throw new Error(`the put of ${key} by ${client.id}: ${code ?? outcome}`);
}

/** Reads what must be there. */
async function see(client: RecordedClient, key: string, value: string): Promise<void> {
  const read = await client.get(key);
  if (read.value !== value) throw new Error(`the get of ${key} by ${client.id}: ${JSON.stringify(read)}`);
}

/** The verdict on a read that should return the new value. */
function sightOf({ outcome, value, code }: ReadEvent, newest = NEW): Sight {
  if (outcome === 'failed') throw new Error(`a read failed: ${code}`);
  if (outcome === 'missing') return 'refused';
  return (value ?? null) === newest ? 'right' : 'anomaly';
}

function wasRefused({ outcome, code }: WriteEvent): boolean {
  if (outcome !== 'accepted' && outcome !== 'missing') throw new Error(`a write failed: ${code}`);
  return outcome === 'missing';
}

/**
 * Whether a reader that sees the later of two writes also sees the earlier. Reads in that order, so writes that arrive
 * meanwhile do not matter.
 */
async function sightOfBoth({ stranger, key }: Cast, later: string, earlier: string): Promise<Sight> {
  await see(stranger, key(later), NEW);
  return sightOf(await stranger.get(key(earlier)));
}

function allBut(guarantee: Guarantee): readonly Guarantee[] {
  return GUARANTEES.filter((each) => each !== guarantee);
}

export const SCENARIOS: readonly Scenario[] = [
  {
    name: 'read-your-writes: a session reads what it wrote',
    guarantees: ['read-your-writes'],
    without: [[], allBut('read-your-writes')],
    before: ({ stranger, key }) => put(stranger, key('profile'), OLD),
    atHome: ({ session, key }) => put(session, key('profile'), NEW),
    elsewhere: async ({ session, key }) => sightOf(await session.get(key('profile'))),
  },
  {
    name: 'monotonic-reads: a session reads again what it read',
    guarantees: ['monotonic-reads'],
    without: [[], allBut('monotonic-reads')],
    before: ({ stranger, key }) => put(stranger, key('mail'), OLD),
    async atHome({ session, stranger, key }) {
      await put(stranger, key('mail'), NEW);
      await see(session, key('mail'), NEW);
    },
    elsewhere: async ({ session, key }) => sightOf(await session.get(key('mail'))),
  },
  {
    name: 'writes-follow-reads: a session answers a question, and others see the answer',
    guarantees: ['writes-follow-reads'],
    without: [[], allBut('writes-follow-reads')],
    before: ({ stranger, key }) => put(stranger, key('question'), OLD),
    async atHome({ session, stranger, key }) {
      await put(stranger, key('question'), NEW);
      await see(session, key('question'), NEW);
    },
    async elsewhere(cast) {
      if (wasRefused(await cast.session.put(cast.key('answer'), NEW))) return 'refused';
      return sightOfBoth(cast, 'answer', 'question');
    },
  },
  {
    name: 'monotonic-writes: a session writes a library and then a program that needs it, and others see the program',
    guarantees: ['monotonic-writes'],
    without: [[], allBut('monotonic-writes')],
    before: ({ stranger, key }) => put(stranger, key('library'), OLD),
    atHome: ({ session, key }) => put(session, key('library'), NEW),
    async elsewhere(cast) {
      if (wasRefused(await cast.session.put(cast.key('program'), NEW))) return 'refused';
      return sightOfBoth(cast, 'program', 'library');
    },
  },
  {
    name: 'causal: a session closes an album and adds a picture, a friend sees the picture and then asks for the album',
    guarantees: GUARANTEES,
    without: [[], DEFAULT_GUARANTEES, ...GUARANTEES.map(allBut)],
    before: ({ session, key }) => put(session, key('album'), OLD),
    async atHome({ session, friend, key }) {
      await put(session, key('album'), NEW);
      await put(session, key('picture'), NEW);
      await see(friend, key('picture'), NEW);
    },
    elsewhere: async ({ friend, key }) => sightOf(await friend.get(key('album'))),
  },
];

/** A session reads a new value at home, and again elsewhere. */
function rereading(call: string, read): Scenario {
  return {
    name: `monotonic-reads: a value that ${call} returned does not go back`,
    guarantees: ['monotonic-reads'],
    without: [[]],
    before: ({ stranger, key }) => put(stranger, key('mail'), OLD),
    async atHome({ session, stranger, key }) {
      await put(stranger, key('mail'), NEW);
      expect((await read(session, key('mail'))).value).toBe(NEW);
    },
    elsewhere: async ({ session, key }) => sightOf(await read(session, key('mail'))),
  };
}

export const SCAN_SCENARIO = rereading('scan', (session, key) => session.scan(key));

/** The scenarios of further calls. They need the actors of clients.ts, and `incrementElsewhere` in their cast. */
export const CALL_SCENARIOS: readonly Scenario[] = [
  rereading('getMany', async (session, key) => (await session.getMany([key, `${key}/other`]))[0]),
  {
    name: 'monotonic-reads: a deleted value does not return',
    guarantees: ['monotonic-reads'],
    without: [[]],
    before: ({ stranger, key }) => put(stranger, key('mail'), OLD),
    async atHome({ session, stranger, key }) {
      await stranger.delete(key('mail'));
      await see(session, key('mail'), undefined);
    },
    elsewhere: async ({ session, key }) => sightOf(await session.get(key('mail')), null),
  },
  {
    name: 'monotonic-reads: a counter does not go back at a replica that has only its last increment',
    guarantees: ['monotonic-reads'],
    without: [[]],
    before: ({ stranger, key }) => put(stranger, key('visits'), '0'),
    async atHome({ session, stranger, key, incrementElsewhere }) {
      await stranger.increment(key('visits'));
      await incrementElsewhere(key('visits'));
      await see(session, key('visits'), '2');
    },
    elsewhere: async ({ session, key }) => sightOf(await session.get(key('visits')), '2'),
  },
  {
    name: 'read-your-writes: a session reads all its increments',
    guarantees: ['read-your-writes'],
    without: [[]],
    before: ({ stranger, key }) => put(stranger, key('visits'), '0'),
    async atHome(cast) {
      await cast.session.increment(cast.key('visits'));
      cast.increments = 1;
    },
    async elsewhere(cast) {
      await cast.session.increment(cast.key('visits'));
      return sightOf(await cast.session.get(cast.key('visits')), `${++cast.increments}`);
    },
  },
  {
    name: 'read-your-writes: a session reads the first of more keys than a token lists',
    guarantees: ['read-your-writes'],
    without: [[]],
    before: ({ stranger, key }) => put(stranger, key('order/0'), OLD),
    async atHome({ session, key }) {
      // A session itself merges the dependencies only of over 1,024 keys, which would hide a loss in its token.
      for (let i = 0; i < 100; i++) await put(session, key(`order/${i}`), NEW);
    },
    elsewhere: async ({ session, key }) => sightOf(await session.get(key('order/0'))),
  },
];

import { bytesOf } from '../../../base/byte-codec.js';
import type { Done, Outcome } from '../../../base/outcome.js';
import { pickOf, seededRandom } from '../../../base/random.js';
import type { ServedGroup } from '../../../group/host/served-group.js';
import { decodeAnswer, encodeParameters } from '../../../group/machine/sql-values.js';
import type { Plan } from '../plan.js';
import type { SimMachine } from '../sim-machine.js';
import type { World } from '../world.js';

/** The writes that must commit while the fault lasts. They are more than a small log keeps. */
const WRITES = 12;
/** The milliseconds within which each must commit, and those of one attempt. */
const COMMIT_MS_MAX = 600_000;
const ATTEMPT_MS = 60_000;
const POLL_MS = 100;

const CLIENT = 'progress';
const INSERT = 'create table if not exists progress(pad); insert into progress values (zeroblob(10000))';

type Fault = (world: World, replica: string, others: readonly string[]) => void;

const FAULTS: Readonly<Record<string, Fault>> = {
  isolated: (world, replica, others) => {
    cut(world, [replica], others);
    cut(world, others, [replica]);
  },
  deaf: (world, replica, others) => cut(world, others, [replica]),
  mute: (world, replica, others) => cut(world, [replica], others),
  suspended: (world, replica) => world.do({ kind: 'pause', replica }),
};

/** Sends one attempt of the write with this number. `done` receives whether it has committed. */
type Write = (group: ServedGroup, clientTime: number, done: (hasCommitted: boolean) => void) => void;

/**
 * Gives one member of a settled group a fault that never ends, most often the leader. The other members are a connected
 * majority, and must keep committing changes to the keys and to an SQL database.
 */
export function checkProgress(world: World, { seed, sql }: Plan): void {
  const { group, machines, recorder } = world;
  const state = group?.isWanted === true && recorder.failures.length === 0 ? group.state : null;
  const members = state?.status.members ?? [];
  if (state === null || members.length < 3) return;

  const random = seededRandom(seed + 7);
  const victim = random.below(4) === 0 ? pickOf(members, random).replica : state.leader.id;
  const others = members.filter(({ replica }) => replica !== victim);
  const voter = others.find(({ part }) => part === 'voter');
  const machineOf = ({ replica }: { readonly replica: string }): SimMachine => machines.get(replica) as SimMachine;
  // A member that accepts no connections may leave the majority unconnected.
  if (voter === undefined || others.some((member) => machineOf(member).host.isHidden)) return;

  const name = pickOf(Object.keys(FAULTS), random);
  FAULTS[name]?.(
    world,
    victim,
    others.map(({ replica }) => replica),
  );
  for (let clientTime = 1; clientTime <= WRITES; clientTime++) {
    const write = sql === 'on' && clientTime % 2 === 0 ? insertRow : putKey;
    if (!commits(world, machineOf(voter), write, clientTime))
      return recorder.failed(`a majority does not commit write ${clientTime} while member ${victim} is ${name}`);
  }
}

function commits({ scheduler }: World, machine: SimMachine, write: Write, clientTime: number): boolean {
  let [hasCommitted, isWaiting] = [false, false];
  const answered = (isOk: boolean): void => {
    [hasCommitted, isWaiting] = [isOk, false];
  };
  for (const until = scheduler.now + COMMIT_MS_MAX; !hasCommitted && scheduler.now < until;) {
    const { group } = machine;
    if (!isWaiting && group != null) {
      isWaiting = true;
      machine.ask(() => write(group, clientTime, answered));
    }
    scheduler.runUntil(scheduler.now + POLL_MS);
  }
  return hasCommitted;
}

const putKey: Write = (group, clientTime, done) => {
  const changes = [{ kind: 'put', path: CLIENT, value: bytesOf(`${clientTime}`), version: null }] as const;
  const action = { kind: 'change', space: 'keys', changes } as const;
  group.agree(
    { client: CLIENT, clientTime, answered: clientTime, action, budgetMs: ATTEMPT_MS },
    judged(done, ({ result }) => result.kind === 'changed'),
  );
};

const insertRow: Write = (group, clientTime, done) =>
  group.sql(
    {
      ...{ database: CLIENT, kind: 'script', text: INSERT, parameters: encodeParameters([]), transaction: 0 },
      ...{ client: CLIENT, clientTime, answered: clientTime, since: group.host?.applied ?? 0, isAgain: false },
      ...{ at: 'current', after: 0, foreignKeys: true, looseQuotes: false, budgetMs: ATTEMPT_MS },
    },
    judged(done, ({ answer, isStale }) => isStale !== true && decodeAnswer(answer, Number).failure == null),
  );

function judged<T>(done: (hasCommitted: boolean) => void, isCommit: (value: T) => boolean): Done<T> {
  return (outcome: Outcome<T>) => done(outcome.ok && isCommit(outcome.value));
}

function cut(world: World, senders: readonly string[], receivers: readonly string[]): void {
  for (const from of senders) for (const to of receivers) world.do({ kind: 'cut', from, to });
}

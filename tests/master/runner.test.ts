import { describe, expect, it } from 'vitest';
import type { Output } from '../../master/commands/command.js';
import { Runner, runScript } from '../../master/runner.js';
import { BaristaError } from '../../src/base/errors.js';
import { fail, promised, succeed } from '../../src/base/outcome.js';
import type { ScriptLine, ScriptSource } from '../../src/formats/script-source.js';
import { RecordingCluster } from './recording-cluster.js';

/** A script in chunks: the lines of a chunk are available together, and the runner waits between chunks. */
class Pieces implements ScriptSource {
  readonly #pieces: string[][];
  #atHand: string[] = [];
  #number = 0;
  readonly #beforeWait: () => void;

  constructor(pieces: string[][], beforeWait: () => void) {
    this.#pieces = [...pieces];
    this.#beforeWait = beforeWait;
  }
  take(): ScriptLine | null {
    const text = this.#atHand.shift();
    return text === undefined ? null : { kind: 'text', number: ++this.#number, text };
  }
  async more(): Promise<boolean> {
    this.#beforeWait();
    const next = this.#pieces.shift();
    this.#atHand = next ?? [];
    return next !== undefined;
  }
}

class Printed implements Output {
  readonly shown: string[] = [];
  #gathered: string[] = [];
  print(line: string): void {
    this.#gathered.push(line);
  }
  drained(): undefined {}
  flush(): void {
    this.shown.push(...this.#gathered);
    this.#gathered = [];
  }
}

async function run(cluster: RecordingCluster, ...pieces: string[][]) {
  const output = new Printed();
  const told: string[] = [];
  const shownBeforeWaits: number[] = [];
  const runner = new Runner(cluster, output, (line, error) => told.push(`${line} ${error.code}: ${error.message}`));
  const source = new Pieces(pieces, () => shownBeforeWaits.push(output.shown.length));
  const status = await runScript(source, runner, output);
  return { status, printed: output.shown, told, shownBeforeWaits, events: cluster.events };
}

const settled = (): Promise<void> => new Promise((resolve) => setImmediate(resolve));

describe('the runner', () => {
  it('runs the commands in order and prints their results', async () => {
    const { status, printed, events, told } = await run(new RecordingCluster(), [
      '# a script',
      '',
      'joinServer s1',
      'joinClient c s1',
      'put c k a value # kept',
      'get c k',
      'get c none',
      'delete c k',
      'printStore s1',
      'printClock s1',
      'printMembers s1',
      'breakConnection c s1',
      'createConnection s1 c',
      'pause s1',
      'resume s1',
      'sleep 5',
      'stabilize',
      'killServer s1',
    ]);
    expect(told).toEqual([]);
    expect(status).toBe(0);
    expect(printed).toEqual(['k:a value # kept', 'none:ERR_KEY', 'k:a value # kept', '9#2:0', '10#1:3', '9#2', '10#1']);
    expect(events).toEqual([
      'joinServer s1',
      'joinClient c s1',
      'put c k=a value # kept',
      'get c k',
      'get c none',
      'delete c k',
      'store s1',
      'clock s1',
      'members s1',
      'breakConnection c s1',
      'createConnection s1 c',
      'pause s1',
      'resume s1',
      'sleep 5',
      'stabilize',
      'killServer s1',
    ]);
  });

  it('shows all results before it waits for more of the script', async () => {
    const { shownBeforeWaits } = await run(new RecordingCluster(), ['get c a'], ['get c b', 'get c c'], ['get c d']);
    expect(shownBeforeWaits).toEqual([0, 1, 3, 4]);
  });

  it('shows what was printed before a command that may take long', async () => {
    const cluster = new RecordingCluster();
    const output = new Printed();
    let shown = -1;
    cluster.stabilize = async () => {
      shown = output.shown.length;
    };
    const runner = new Runner(cluster, output, () => {});
    await runner.run(1, 'get c k');
    await runner.run(2, 'stabilize');
    expect(shown).toBe(1);
  });

  it('pipelines reads and writes, and reports them in line order', async () => {
    const cluster = new RecordingCluster();
    const ended: (() => void)[] = [];
    cluster.pipelineGet = (_, key, done) => {
      const refused = new BaristaError('ERR_CONN', `nobody has ${key}`);
      ended.push(() => done(key === 'none' ? fail(refused) : succeed({ kind: 'found', value: Buffer.from(key) })));
      return true;
    };
    cluster.waitFor = (begin) => promised(begin);
    const running = run(cluster, ['get c a', 'get c none', 'get c b', 'nonsense', 'put c k v', 'get c d']);
    await settled();
    expect(ended).toHaveLength(3);
    for (const end of ended.splice(0).reverse()) end();
    await settled();
    ended[0]?.();
    expect(await running).toMatchObject({
      status: 2,
      printed: ['a:a', 'b:b', 'd:d'],
      told: ['2 ERR_CONN: nobody has none', expect.stringContaining('4 ERR_UNKNOWN_COMMAND')],
      events: ['put c k=v'],
    });
  });

  it('overlaps joins with each other, and with nothing else', async () => {
    const cluster = new RecordingCluster();
    cluster.holdJoins = true;
    const running = run(cluster, ['joinServer s1', 'joinServer s2', 'joinClient c s2', 'put c k v']);
    await settled();
    expect(cluster.events).toEqual(['joinServer s1', 'joinServer s2', 'joinClient c s2']);
    for (const id of ['s2', 'c', 's1']) cluster.heldJoins.get(id)?.();
    await running;
    expect(cluster.events.slice(3)).toEqual(['joined s2', 'joined c', 'joined s1', 'put c k=v']);
  });

  it('waits for joins at the end of the script', async () => {
    const cluster = new RecordingCluster();
    cluster.holdJoins = true;
    let ended = false;
    const running = run(cluster, ['joinServer s1']).then(() => {
      ended = true;
    });
    await settled();
    expect(ended).toBe(false);
    cluster.heldJoins.get('s1')?.();
    await running;
  });

  it('reports failures with their lines, in order, and continues', async () => {
    const cluster = new RecordingCluster();
    cluster.failures.set('joinServer s1', new BaristaError('ERR_START', 'no room'));
    cluster.failures.set('joinServer s3', new BaristaError('ERR_DUPLICATE_ID', 's3 is taken'));
    cluster.failures.set('put c k=v', new BaristaError('ERR_CONN', 'nobody there'));
    const { status, told, printed } = await run(cluster, [
      'joinServer s1',
      'joinServer s2',
      'joinServer s3',
      'get c',
      'put c k v',
      'get c k',
    ]);
    expect(told).toEqual([
      '1 ERR_START: no room',
      '3 ERR_DUPLICATE_ID: s3 is taken',
      '4 ERR_SYNTAX: get takes 2 arguments, but was given 1',
      '5 ERR_CONN: nobody there',
    ]);
    expect(printed).toEqual(['k:ERR_KEY']);
    expect(status).toBe(1);
  });

  it('counts ERR_CONN of a get as a failure, and other answers not', async () => {
    const cluster = new RecordingCluster();
    cluster.values.set('far', { kind: 'ERR_CONN' });
    cluster.values.set('old', { kind: 'ERR_DEP' });
    expect(await run(cluster, ['get c old', 'get c none'])).toMatchObject({ status: 0 });
    expect(await run(cluster, ['get c far'])).toMatchObject({ status: 1, told: [], printed: ['far:ERR_CONN'] });
  });

  it.each([
    ['Put c k v', 'unknown command "Put"; did you mean "put"?'],
    ['joinserver s', 'unknown command "joinserver"; did you mean "joinServer"?'],
    ['brakeConection a b', 'unknown command "brakeConection"; did you mean "breakConnection"?'],
    ['help', 'unknown command "help"'],
    ['constructor', 'unknown command "constructor"'],
    ['"" c', 'unknown command ""'],
  ])('suggests the closest match for an unknown command: %s', async (line, message) => {
    expect(await run(new RecordingCluster(), [line])).toMatchObject({
      status: 2,
      told: [`1 ERR_UNKNOWN_COMMAND: ${message}`],
    });
  });

  it('exits with the worst status, whatever came last', async () => {
    expect(await run(new RecordingCluster(), ['get c', 'nonsense', 'get c', 'get c k'])).toMatchObject({ status: 2 });
  });

  it.each([
    ['get c a key', 'get takes 2 arguments, but was given 3'],
    ['put c k', 'put takes 3 arguments, but was given 2'],
    ['put c', 'put takes 3 arguments, but was given 1'],
    ['stabilize now', 'stabilize takes no arguments, but was given 1'],
    ['pause', 'pause takes 1 argument, but was given 0'],
    ['breakConnection a', 'breakConnection takes 2 arguments, but was given 1'],
    ['sleep 1s', 'invalid sleep duration "1s"'],
    ['sleep 2147483648', 'invalid sleep duration "2147483648"'],
  ])('says what a command takes: %s', async (line, message) => {
    expect((await run(new RecordingCluster(), [line])).told).toEqual([`1 ERR_SYNTAX: ${message}`]);
  });

  it('reads nothing after done', async () => {
    const { events, status } = await run(
      new RecordingCluster(),
      ['get c a', 'done', 'get c b', 'nonsense'],
      ['get c c'],
    );
    expect(events).toEqual(['get c a']);
    expect(status).toBe(0);
  });

  it('plans simulations, and checks one after the other', async () => {
    const cluster = new RecordingCluster();
    const { status, printed, told } = await run(cluster, [
      'simulate seed 7 replica 1 client c none',
      'at 10 put c k a value # kept',
      'check',
      'simulate replica 2',
      'at 10 put c k v',
      'at 20',
      'check',
      'simulate replica 2',
      'check',
    ]);
    expect(told).toEqual([
      '6 ERR_SYNTAX: at takes at least 2 arguments, but was given 1',
      '7 ERR_UNKNOWN_ID: at 10 put: the simulation has no replica or client c',
    ]);
    expect(status).toBe(1);
    expect(printed).toHaveLength(2);
    expect(cluster.plans).toMatchObject([
      { seed: 7, replicas: ['1'], actions: [{ at: 10, action: { kind: 'put', key: 'k', value: 'a value # kept' } }] },
      { seed: 1, replicas: ['2'], actions: [] },
    ]);
  });

  it('runs an empty script', async () => {
    expect(await run(new RecordingCluster())).toMatchObject({ status: 0, printed: [], told: [] });
  });

  it('stops after an internal error', async () => {
    const cluster = new RecordingCluster();
    cluster.stabilize = () => Promise.reject(new TypeError('x is not a function'));
    await expect(run(cluster, ['stabilize', 'get c k'])).rejects.toThrow(TypeError);
    expect(cluster.events).toEqual([]);
  });
});

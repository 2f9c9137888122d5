import { Topology } from '../cluster/topology.js';
import { layoutOf } from '../commands/link-commands.js';
import { idsOf } from '../parsing/argument-syntax.js';
import type { Lane, Life, Scene } from './recording.js';

const STAGE_COMMANDS =
  /^(?:join.+|(?:kill|restart)Server|(?:break|create)Connection|partition|chain|heal|pause|resume)$/;

/** True if the command changes the participants or their links. */
export function changesStage(command: string): boolean {
  return STAGE_COMMANDS.test(command);
}

/** Tracks the participants of a run, and their links. */
export class Stage {
  readonly #lanes = new Map<string, Lane>();
  readonly #lives = new Map<string, Life>();
  readonly #topology = new Topology();
  /** Null after a change. */
  #scene: Omit<Scene, 'leaders'> | null = null;

  get lanes(): readonly Lane[] {
    return [...this.#lanes.values()];
  }

  /** The links between running replicas, once for each direction. */
  get links(): readonly (readonly [string, string])[] {
    const running = this.#replicas().filter((id) => this.isRunning(id));
    return running.flatMap((a) => running.filter((b) => this.#topology.linked(a, b)).map((b) => [a, b] as const));
  }

  /** The devices, and whether each can reach a replica. */
  get devices(): readonly { readonly id: string; readonly isLinked: boolean }[] {
    return this.lanes
      .filter(({ role }) => role === 'device')
      .map(({ id }) => ({ id, isLinked: this.serversOf(id).length > 0 }));
  }

  /** The running replicas that a client or device is linked with. */
  serversOf(id: string): readonly string[] {
    return this.#topology.neighbours(id).filter((server) => this.isRunning(server));
  }

  /** Applies a command that succeeded. Any `joinSomething ID` adds a participant, so new kinds need no code here. */
  apply(command: string, args: readonly string[]): void {
    if (!changesStage(command)) return;
    this.#scene = null;
    const [a = '', b = ''] = args;
    const layout = layoutOf(command, args);
    if (layout !== null) this.#topology.arrange(layout, this.#replicas());
    else if (command === 'joinServers') for (const id of idsOf(args)) this.apply('joinServer', [id]);
    else if (command === 'joinServer' || command === 'restartServer') {
      for (const other of this.#replicas()) this.#topology.link(a, other);
      this.#join({ id: a, role: 'replica', home: null });
    } else if (command.startsWith('join')) {
      this.#join({ id: a, role: command.slice('join'.length).toLowerCase(), home: b });
      this.#topology.link(a, b);
    } else if (command === 'killServer') this.stop(a);
    else if (command === 'breakConnection') this.#topology.unlink(a, b);
    else if (command === 'createConnection') this.#topology.link(a, b);
    else if (this.#lives.has(a)) this.#lives.set(a, command === 'pause' ? 'paused' : 'running');
  }

  stop(replica: string): void {
    if (!this.#lives.has(replica)) return;
    this.#scene = null;
    this.#lives.set(replica, 'down');
    this.#topology.remove(replica);
  }

  isRunning(id: string): boolean {
    return this.#lives.get(id) === 'running';
  }

  scene(leaders: readonly string[]): Scene {
    this.#scene ??= {
      lives: new Map(this.#lives),
      partitions: this.#topology.parts(this.#replicas()).map(({ ids }) => ids),
    };
    return { ...this.#scene, leaders: leaders.filter((id) => this.isRunning(id)) };
  }

  #join(lane: Lane): void {
    this.#lanes.set(lane.id, lane);
    this.#lives.set(lane.id, 'running');
  }

  #replicas(): string[] {
    return this.lanes
      .filter(({ id, role }) => role === 'replica' && this.#lives.get(id) !== 'down')
      .map(({ id }) => id);
  }
}

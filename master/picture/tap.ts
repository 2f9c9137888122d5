import type { BaristaError } from '../../src/base/errors.js';
import type { ReplicaId } from '../../src/base/ids.js';
import type { Done, Outcome } from '../../src/base/outcome.js';
import type { Channel, ChannelEvents } from '../../src/device/protocol/messages.js';
import type { GroupCallName } from '../../src/group/host/calls.js';
import type { CallName } from '../../src/kv/core/messages/calls.js';
import { overlay } from '../overlay.js';
import type { Admin, ReplicaHandle, World } from '../worlds/world.js';
import { PROBE_TIMEOUT_MS } from './limits.js';

export type Sender = 'master' | 'client';
type Name = CallName | GroupCallName;

/** Makes a read-only call that the script cannot notice. Resolves with null if the replica does not answer it. */
export type Inspect = <Reply>(name: Name, request?: unknown) => Promise<Reply | null>;

/** Observes what the master and its clients do to replicas. */
export interface Listener {
  started(replica: string, inspect: Inspect): void;
  /** The replica's process exited without being killed. */
  exited(replica: string): void;
  /** Returns the function that receives the messages of a device's connection, in both directions. */
  dialled(replica: string, device: string): (text: string) => void;
  /** Returns the function that receives the outcome of the call; null to ignore it. */
  called(replica: string, by: Sender, name: Name, request: unknown): ((outcome: Outcome<unknown>) => void) | null;
}

type Method = (...words: unknown[]) => void;

/** Returns a world that behaves like `world`, and reports to the listener. It adds no call and no delay. */
export function tapWorld(world: World, listener: Listener): World {
  const startReplica = (id: ReplicaId, incarnation: number, onDeath: (error: BaristaError) => void): ReplicaHandle => {
    const handle = world.startReplica(id, incarnation, (error) => {
      listener.exited(id);
      onDeath(error);
    });
    listener.started(id, inspectorOf(world, handle));
    let admin: Admin | null = null;
    return overlay(handle, {
      get admin(): Admin {
        admin ??= tapConnection(handle.admin, id, 'master', listener);
        return admin;
      },
      dialDevice: (device: string, events: ChannelEvents): Channel => {
        const observe = listener.dialled(id, device);
        const message = (text: string): void => {
          observe(text);
          events.message(text);
        };
        const channel = handle.dialDevice(device, { ...events, message });
        const send = (text: string): void => {
          observe(text);
          channel.send(text);
        };
        return { send, close: () => channel.close() };
      },
      connectClient: () => tapConnection(handle.connectClient(), id, 'client', listener),
    });
  };
  return overlay(world, { startReplica });
}

function inspectorOf(world: World, handle: ReplicaHandle): Inspect {
  return async <Reply>(name: Name, request?: unknown): Promise<Reply | null> => {
    if (handle.peek !== undefined) return handle.peek(name, request) as Reply | null;
    return world
      .answer<Reply>((done) => handle.admin.call(name as GroupCallName, request, PROBE_TIMEOUT_MS, done))
      .catch(() => null);
  };
}

function tapConnection<Connection extends object>(
  connection: Connection,
  id: string,
  by: Sender,
  listener: Listener,
): Connection {
  const methods = connection as Record<'call' | 'write' | 'read' | 'stabilize', Method>;
  const observed = (name: Name, request: unknown, done: Done<unknown>): Done<unknown> => {
    const observe = listener.called(id, by, name, request);
    if (observe === null) return done;
    return (outcome) => {
      observe(outcome);
      done(outcome);
    };
  };
  const tapped = (name: 'write' | 'read' | 'stabilize') => (request: unknown, ms: number, done: Done<unknown>) =>
    methods[name](request, ms, observed(name, request, done));
  return overlay(connection, {
    write: tapped('write'),
    read: tapped('read'),
    stabilize: tapped('stabilize'),
    call: (name: Name, request: unknown, ms: number, done: Done<unknown>) =>
      methods.call(name, request, ms, observed(name, request, done)),
  });
}

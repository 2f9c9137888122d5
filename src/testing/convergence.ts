import type { ErrorCode } from '../base/errors.js';
import { vectorOf } from '../device/service/downloads.js';
import type { RunningReplica } from '../server/replica.js';
import type { DeviceNode } from './device-node.js';
import type { Network } from './network.js';
import type { ReplicaNode } from './replica-node.js';

/** Something that one node has yet to receive from another, which it can reach. */
export interface Lag {
  readonly message: string;
  /** True if the last exchange failed for another reason than its connection. */
  readonly isRefused: boolean;
  /** True if the exchange must wait for the next spell of a link. */
  readonly awaitsSpell: boolean;
  /** Starts the exchange, if a timer would otherwise have to. */
  readonly hurry?: () => void;
}

/**
 * Returns what the nodes have yet to exchange. No message may be in flight, except over bad links. `synced` remembers the
 * servers' vectors at which each device was last found in sync, since a device between two spells cannot tell.
 */
export function lagsOf(
  replicas: readonly ReplicaNode[],
  devices: readonly DeviceNode[],
  network: Network,
  synced: Map<DeviceNode, string>,
): readonly Lag[] {
  return [
    ...replicas.flatMap((replica) => replicas.flatMap((peer) => lagOfReplica(replica, peer, network) ?? [])),
    ...devices.flatMap((device) => lagOfDevice(device, replicas, network, synced) ?? []),
  ];
}

function lagOfReplica(node: ReplicaNode, peer: ReplicaNode, network: Network): Lag | null {
  const [own, theirs] = [node.running, peer.running];
  if (own === null || theirs === null || !network.carries(node.machine, peer.machine)) return null;
  const link = own.driver.linkTo(peer.id);
  // A replica that has removed its link refuses the pulls of the other.
  if (link === undefined || theirs.driver.linkTo(node.id) === undefined) return null;
  if (link.contact.refusal !== null || theirs.driver.linkTo(node.id)?.contact.refusal !== null) return null;
  const { core } = own.driver.feeds;
  const seen = theirs.driver.feeds.core.seen();
  const reason = link.contact.lastError === null ? '' : ` (${link.contact.lastError})`;
  const awaitsSpell = !network.isUp(node.machine, peer.machine);
  const state = { awaitsSpell, isRefused: isRefusal(link.contact.lastError) };
  const hurry = (): void => {
    if (!awaitsSpell && !network.isMoving(Infinity, node.machine, peer.machine)) link.pulls.pull(() => undefined);
  };
  if (core.status.isBehind || core.missing(seen) !== null)
    return { message: `${node.machine.name} lacks writes of ${peer.machine.name}${reason}`, hurry, ...state };
  // Otherwise `write.state()` would not list the peer as a holder.
  if (link.held?.[1].dominates(seen) !== true)
    return { message: `${node.machine.name} does not know what ${peer.machine.name} holds${reason}`, hurry, ...state };
  return lacksContent(own, theirs)
    ? { message: `${node.machine.name} lacks attachments of ${peer.machine.name}`, ...state }
    : null;
}

function isRefusal(code: ErrorCode | null): boolean {
  return code !== null && !['ERR_CONN', 'ERR_TIMEOUT', 'ERR_BEHIND'].includes(code);
}

function lacksContent({ attachments }: RunningReplica, peer: RunningReplica): boolean {
  return attachments.wanted.some((name) => peer.attachments.store.has(name));
}

function lagOfDevice(
  node: DeviceNode,
  replicas: readonly ReplicaNode[],
  network: Network,
  synced: Map<DeviceNode, string>,
): Lag | null {
  const device = node.running;
  if (device === null || device.status.paused) return null;
  const isReachable = (replica: ReplicaNode): boolean =>
    replica.running !== null && network.carries(node.machine, replica.machine);
  const servers = node.servers.filter((server) => isReachable(server) && server.endpoint !== null);
  if (servers.length === 0) return null;
  // The device may have seen writes that only an unreachable replica has. No other server can then update it.
  const cursor = vectorOf(device.core.meta.cursor?.seen);
  const isBehind = ({ running }: ReplicaNode): boolean => running?.driver.feeds.core.missing(cursor) != null;
  if (device.status.link === 'behind' && servers.every(isBehind) && !replicas.every(isReachable)) return null;
  const awaitsSpell = servers.every(({ machine }) => !network.isUp(node.machine, machine));
  const { link, pending, uploads, error } = device.status;
  const vectors = servers.map(({ running }) => `${running?.driver.feeds.core.seen()}`).join();
  if (device.isSynced && uploads === 0) {
    if (!network.isMoving(Infinity, node.machine)) synced.set(node, vectors);
    return null;
  }
  if (synced.get(node) === vectors && pending + uploads === 0 && awaitsSpell) return null;
  const reason = error === null ? '' : ` (${error.code}: ${error.message})`;
  const message = `${node.machine.name} is ${link}, with ${pending} pending writes and ${uploads} uploads${reason}`;
  return { message, awaitsSpell, isRefused: isRefusal(error?.code ?? null) };
}

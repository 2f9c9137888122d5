import { vectorOf } from '../device/service/downloads.js';
import type { RunningReplica } from '../server/replica.js';
import type { DeviceNode } from './device-node.js';
import type { Network } from './network.js';
import type { ReplicaNode } from './replica-node.js';

/** Something that one node has yet to receive from another, which it can reach. */
export interface Lag {
  readonly message: string;
  /** Starts the exchange, if a timer would otherwise have to. */
  readonly hurry?: () => void;
}

/** Returns what the nodes have yet to exchange. No message may be in flight. */
export function lagsOf(
  replicas: readonly ReplicaNode[],
  devices: readonly DeviceNode[],
  network: Network,
): readonly Lag[] {
  return [
    ...replicas.flatMap((replica) => replicas.flatMap((peer) => lagOfReplica(replica, peer, network) ?? [])),
    ...devices.flatMap((device) => lagOfDevice(device, replicas, network) ?? []),
  ];
}

function lagOfReplica(node: ReplicaNode, peer: ReplicaNode, network: Network): Lag | null {
  const [own, theirs] = [node.running, peer.running];
  if (own === null || theirs === null || !network.connects(node.machine, peer.machine)) return null;
  const link = own.driver.linkTo(peer.id);
  // A replica that has removed its link refuses the pulls of the other.
  if (link === undefined || theirs.driver.linkTo(node.id) === undefined) return null;
  const { core } = own.driver.feeds;
  const seen = theirs.driver.feeds.core.seen();
  const reason = link.contact.lastError === null ? '' : ` (${link.contact.lastError})`;
  const hurry = (): void => link.pulls.pull(() => undefined);
  if (core.status.isBehind || core.missing(seen) !== null)
    return { message: `${node.machine.name} lacks writes of ${peer.machine.name}${reason}`, hurry };
  // Otherwise `write.state()` would not list the peer as a holder.
  if (link.held?.[1].dominates(seen) !== true)
    return { message: `${node.machine.name} does not know what ${peer.machine.name} holds${reason}`, hurry };
  return lacksContent(own, theirs)
    ? { message: `${node.machine.name} lacks attachments of ${peer.machine.name}` }
    : null;
}

function lacksContent({ attachments }: RunningReplica, peer: RunningReplica): boolean {
  return attachments.wanted.some((name) => peer.attachments.store.has(name));
}

function lagOfDevice(node: DeviceNode, replicas: readonly ReplicaNode[], network: Network): Lag | null {
  const device = node.running;
  if (device === null || device.status.paused) return null;
  const isReachable = (replica: ReplicaNode): boolean =>
    replica.running !== null && network.connects(node.machine, replica.machine);
  const servers = node.servers.filter((server) => isReachable(server) && server.endpoint !== null);
  if (servers.length === 0) return null;
  // The device may have seen writes that only an unreachable replica has. No other server can then update it.
  const cursor = vectorOf(device.core.meta.cursor);
  const isBehind = ({ running }: ReplicaNode): boolean => running?.driver.feeds.core.missing(cursor) != null;
  if (device.status.link === 'behind' && servers.every(isBehind) && !replicas.every(isReachable)) return null;
  const { link, pending, uploads, error } = device.status;
  if (device.isSynced && uploads === 0) return null;
  const reason = error === null ? '' : ` (${error.code}: ${error.message})`;
  return { message: `${node.machine.name} is ${link}, with ${pending} pending writes and ${uploads} uploads${reason}` };
}

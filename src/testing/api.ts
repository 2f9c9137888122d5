/// <reference lib="esnext.disposable" preserve="true" />
import type { Device, DeviceOptions } from '../device/api.js';
import type { EmbeddedReplica } from '../server/embedded.js';
import type { OpenOptions } from '../server/open-options.js';
import type { WebAccessOptions } from '../server/web/api.js';

/** The options of `createCluster`. */
export interface ClusterOptions {
  /**
   * An integer from 0 to 2^32 - 1. It delays each message by up to 10 ms, so that each seed delivers the messages in another
   * order. Default: messages arrive without delay, in the order in which they were sent.
   */
  readonly seed?: number | undefined;
  /** The time at which the cluster's clock starts, in the years 2020 to 2069. Default: the current time, with a seed rounded down to 5 seconds. */
  readonly now?: Date | number | undefined;
}

/** The options of `openReplica` that a test cluster supports. `dataDir`, `listen` and `advertise` have no effect. */
export interface TestReplicaOptions
  extends Omit<
    OpenOptions,
    'peers' | 'web' | 'tls' | 'discover' | 'group' | 'order' | 'sql' | 'hub' | 'hubToken' | 'hubCa'
  > {
  /**
   * The replicas to link with, each by its ID or its address. Default: a new replica is linked with all others that have no `peers`, and a
   * reopened one keeps its links.
   */
  readonly peers?: readonly string[];
  /** The rules for devices, such as `authorize` and `validate`. Default: every device may read and write all keys. */
  readonly web?: OpenOptions['web'] | WebAccessOptions;
}

/** The options of `openDevice` in a test cluster. `dataDir` and `storage` have no effect. */
export interface TestDeviceOptions extends Omit<DeviceOptions, 'name' | 'servers'> {
  /** Default: "app". */
  readonly name?: string;
  /** The replicas to sync with, each by its ID or its `web` address. Default: all that were opened so far. */
  readonly servers?: readonly string[];
  /** The machine. Devices on one machine share its clock and its side of a partition. Default: the user. */
  readonly id?: string;
}

/** A replica or device of the cluster, open or closed. It stands for the same machine after a restart. */
export type TestNode = EmbeddedReplica | Device;

/** The conditions of a link. Without any, it is as good as by default. */
export interface LinkOptions {
  /** The rate of each direction, which all connections over the link share. Default: unlimited. */
  readonly bytesPerSecond?: number | undefined;
  /** The time that each message takes besides that of its bytes, up to a minute. Default: 0. */
  readonly delayMs?: number | undefined;
  /** The link is up for `upMs` from now on, then down for `downMs`, and so on. Give both or neither. */
  readonly upMs?: number | undefined;
  readonly downMs?: number | undefined;
  /**
   * Cuts one direction: nothing leaves the node, or the first of two nodes (`out`), or nothing reaches it (`in`). Neither end
   * is notified. As with TCP, the messages of a connection that outlasts the cut arrive afterwards.
   */
  readonly cut?: 'out' | 'in' | undefined;
}

/** Real replicas and devices with a simulated network, clock and storage. Its methods need no `this`. */
export interface TestCluster extends AsyncDisposable {
  /** The cluster's time, as `Date.now()` counts. Each write of the test takes 1 ms, so the later of two writes wins. */
  readonly now: number;
  /** Opens a replica. If one with this ID was closed, it has that replica's data. Rejects with ERR_LOCKED if it is open. */
  openReplica(options: TestReplicaOptions): Promise<EmbeddedReplica>;
  /** Opens a device. If one with this ID, name and user was closed, it has that device's data. Rejects with ERR_LOCKED if it is open. */
  openDevice(options?: TestDeviceOptions): Promise<Device>;
  /**
   * Cuts the network between the sides, in both directions, and drops the messages in flight between them. Each side is a
   * node or an array of nodes. All other nodes, including later ones, form one more side. It replaces the previous partition.
   */
  partition(...sides: readonly (TestNode | readonly TestNode[])[]): void;
  /** Ends the partition. */
  heal(): void;
  /**
   * Sets the conditions of a node's own link, which carries all its connections, or of the link between two nodes. They
   * replace the previous ones, and last across restarts and partitions.
   */
  setLink(nodes: TestNode | readonly [TestNode, TestNode], options: LinkOptions): void;
  /**
   * Stops a node, drops its messages in flight, and opens it again with the same options. The old object is closed. With
   * `erase`, the node has lost its storage. A replica keeps its links, as if they were in its configuration.
   */
  restart<Node extends TestNode>(node: Node, options?: { readonly erase?: boolean }): Promise<Node>;
  /** Closes a replica for good, and retires it at all open replicas, as `barista retire` does. */
  retire(replica: EmbeddedReplica): Promise<void>;
  /** Sets the wall clock of one node, which then keeps its distance from the cluster's time. */
  setClock(node: TestNode, time: Date | number): void;
  /** Lets this many milliseconds pass on all nodes, which keep syncing meanwhile. Concurrent calls overlap. */
  advance(ms: number): Promise<void>;
  /**
   * Waits until the nodes that can reach each other have exchanged all writes and attachments, and live queries show them.
   * Rejects with ERR_TIMEOUT after 30 simulated seconds, and names the nodes that are behind. The time during which a bad
   * link carries data, or waits for its next spell, does not count.
   */
  converge(): Promise<void>;
  /** Returns a number from 0 up to 1, as `Math.random()` does. The seed decides the sequence. */
  random(): number;
  /** Closes all nodes, and stops the clock. */
  close(): Promise<void>;
}

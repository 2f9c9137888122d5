/** The replicas that this process runs, and so may disrupt. */
export interface Sandbox {
  has(id: string): boolean;
  isStopped(id: string): boolean;
  isCut(a: string, b: string): boolean;
  /** Cuts or heals the links between a replica and each of the peers. A group does not use links. */
  setLinks(id: string, peers: readonly string[], isCut: boolean): Promise<void>;
  stop(id: string): Promise<void>;
  start(id: string): Promise<void>;
}

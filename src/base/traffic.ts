/** What the connections with a peer or a hub have cost since the replica started: IP bytes, with estimated headers. */
export interface Traffic {
  readonly sentBytes: number;
  readonly receivedBytes: number;
}

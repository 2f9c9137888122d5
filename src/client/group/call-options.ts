/** The limits of a call to a group. */
export interface GroupCallOptions {
  /** Milliseconds that the call may take, at most an hour. Default: 10,000. */
  readonly timeoutMs?: number;
  /** Ends the call with ERR_ABORTED when it fires. A change may take effect all the same. */
  readonly signal?: AbortSignal;
}

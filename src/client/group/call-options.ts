/** The timeout and cancellation of a call to a group. */
export interface GroupCallOptions {
  /** The timeout in milliseconds, at most an hour. Default: 10,000. */
  readonly timeoutMs?: number;
  /** Aborts the call with ERR_ABORTED. An aborted write may still take effect. */
  readonly signal?: AbortSignal;
}

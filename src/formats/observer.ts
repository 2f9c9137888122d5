/** Follows a dump or a load. */
export interface Observer {
  /** Says that the work resumes or starts over, or that something was left out. */
  note(text: string): void;
  /** `entries` are done in all, `resumed` of them by an earlier run. `bytes` have been read or written. */
  progress(done: { readonly entries: number; readonly resumed: number; readonly bytes: number }): void;
  /**
   * Called when the work begins. `save` stores the progress at once, and says how to resume. The result is called when
   * the work ends.
   */
  begin(save: () => string): () => void;
}

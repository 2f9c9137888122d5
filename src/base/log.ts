/** Receives the log messages of a replica. It is a port, so that the simulator can read them too. */
export interface Log {
  /** Absent if debug logging is disabled. */
  debug?(fields: LogFields, message: string): void;
  info(fields: LogFields, message: string): void;
  warn(fields: LogFields, message: string): void;
}

export type LogFields = Readonly<Record<string, string | number | null>>;

export const SILENT_LOG: Log = { info: () => undefined, warn: () => undefined };

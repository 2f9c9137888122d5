/** The id of a library client: its host, its process id, and a unique suffix. */
const OF_LIBRARY = /^(.+)\/(\d+)\/[^/]*$/;

/** Describes the process behind a client id, for error messages about locks. */
export function programOf(client: string): string {
  const [, host, pid] = OF_LIBRARY.exec(client) ?? [];
  return pid === undefined ? `client ${client}` : `process ${pid} on ${host}`;
}

/** The id of a client of the library: its machine, its process, and a word that no other client has. */
const OF_LIBRARY = /^(.+)\/(\d+)\/[^/]*$/;

/** Names the program whose client has this id, for people who wait for it. */
export function programOf(client: string): string {
  const [, host, pid] = OF_LIBRARY.exec(client) ?? [];
  return pid === undefined ? `client ${client}` : `process ${pid} on ${host}`;
}

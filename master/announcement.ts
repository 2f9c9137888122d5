import type { Readable } from 'node:stream';

/** The one line that a replica prints on standard output when it has started, or has failed to start. */
export type Announcement =
  | {
      readonly event: 'listening';
      readonly host: string;
      readonly port: number;
      /** The port for metaDR's clients; null if there is none. */
      readonly metadrPort: number | null;
      /** The port for PostgreSQL's clients; null if there is none. */
      readonly postgresPort: number | null;
      /** The port on which PostgreSQL itself serves clients; null if there is none. */
      readonly postgresDirectPort: number | null;
      /** The port for ReSqlite's clients; null if there is none. */
      readonly resqlitePort: number | null;
      /** The port for clients of Barista SQL; null if there is none. */
      readonly baristaSqlPort: number | null;
      /** The URL for devices; null if there is none. */
      readonly web: string | null;
    }
  | { readonly event: 'failed'; readonly code: string; readonly message: string; readonly advice: string | null }
  /** The line is none of the above. */
  | { readonly event: 'nonsense'; readonly text: string }
  /** The process exited, or closed its standard output, without printing a line. */
  | { readonly event: 'silence' };

const LINE_LENGTH_MAX = 16 * 1024;

/**
 * Reads the first line that a replica prints. Later output is discarded, so that the replica never waits for a reader.
 */
export function readAnnouncement(stdout: Readable): Promise<Announcement> {
  return new Promise((resolve) => {
    let text = '';
    const collect = (chunk: string): void => {
      text += chunk;
      const end = text.indexOf('\n');
      if (end === -1 && text.length <= LINE_LENGTH_MAX) return;
      stdout.off('data', collect).resume();
      resolve(parse(end === -1 ? text : text.slice(0, end)));
    };
    stdout.setEncoding('utf8').on('data', collect);
    const onEnd = (): void => resolve({ event: 'silence' });
    stdout.on('end', onEnd).on('error', onEnd).on('close', onEnd);
  });
}

function parse(line: string): Announcement {
  const malformed: Announcement = { event: 'nonsense', text: line.slice(0, 200) };
  const fields = parseObject(line);
  if (fields === null) return malformed;
  const { event, host, port, code, message, advice } = fields;
  if (event === 'listening' && typeof host === 'string' && typeof port === 'number') {
    const portOf = (name: string): number | null => (typeof fields[name] === 'number' ? fields[name] : null);
    return {
      event,
      host,
      port,
      metadrPort: portOf('metadrPort'),
      postgresPort: portOf('postgresPort'),
      postgresDirectPort: portOf('postgresDirectPort'),
      resqlitePort: portOf('resqlitePort'),
      baristaSqlPort: portOf('baristaSqlPort'),
      web: typeof fields['web'] === 'string' ? fields['web'] : null,
    };
  }
  if (event === 'failed' && typeof code === 'string' && typeof message === 'string') {
    return { event, code, message, advice: typeof advice === 'string' ? advice : null };
  }
  return malformed;
}

function parseObject(line: string): Readonly<Record<string, unknown>> | null {
  try {
    const value: unknown = JSON.parse(line);
    return typeof value === 'object' && value !== null ? (value as Record<string, unknown>) : null;
  } catch {
    return null;
  }
}

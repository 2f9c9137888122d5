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
  /** The process exited, or closed its standard output, without an announcement. */
  | { readonly event: 'silence' };

const LINE_LENGTH_MAX = 16 * 1024;
const START = '{"event":"';

/**
 * Finds the announcement in a replica's standard output. A module that NODE_OPTIONS preloads may print there too, even
 * before it on the same line. All such text goes to `onOther`, also afterwards, so the replica never waits for a reader.
 */
export function readAnnouncement(stdout: Readable, onOther: (text: string) => void): Promise<Announcement> {
  return new Promise((resolve) => {
    let rest = '';
    const collect = (chunk: string): void => {
      const lines = (rest + chunk).split('\n');
      rest = lines.pop() as string;
      for (const [n, line] of lines.entries()) {
        const start = line.lastIndexOf(START);
        const announcement = start === -1 ? null : parse(line.slice(start));
        if (announcement === null) {
          onOther(`${line}\n`);
          continue;
        }
        if (start > 0) onOther(`${line.slice(0, start)}\n`);
        rest = [...lines.slice(n + 1), rest].join('\n');
        stdout.off('data', collect).on('data', onOther);
        return finish(announcement);
      }
      if (rest.length <= LINE_LENGTH_MAX) return;
      onOther(rest.slice(0, -LINE_LENGTH_MAX));
      rest = rest.slice(-LINE_LENGTH_MAX);
    };
    const finish = (announcement: Announcement): void => {
      if (rest !== '') onOther(rest);
      rest = '';
      resolve(announcement);
    };
    stdout.setEncoding('utf8').on('data', collect);
    const onEnd = (): void => finish({ event: 'silence' });
    stdout.on('end', onEnd).on('error', onEnd).on('close', onEnd);
  });
}

function parse(line: string): Announcement | null {
  const fields = parseObject(line);
  if (fields === null) return null;
  const { event, host, port, pid, code, message, advice } = fields;
  if (event === 'listening' && typeof host === 'string' && typeof port === 'number' && typeof pid === 'number') {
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
  if (event === 'failed' && typeof code === 'string' && code.startsWith('ERR_') && typeof message === 'string') {
    return { event, code, message, advice: typeof advice === 'string' ? advice : null };
  }
  return null;
}

function parseObject(line: string): Readonly<Record<string, unknown>> | null {
  try {
    const value: unknown = JSON.parse(line);
    return typeof value === 'object' && value !== null ? (value as Record<string, unknown>) : null;
  } catch {
    return null;
  }
}

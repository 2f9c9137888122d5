import { readdirSync, readFileSync, readlinkSync } from 'node:fs';

/* The open files and TCP connections of a process, from Linux's /proc. */

/** In the order of their numbers in /proc/net/tcp, which start at 1. */
const STATES = [
  'ESTABLISHED',
  'SYN_SENT',
  'SYN_RECV',
  'FIN_WAIT1',
  'FIN_WAIT2',
  'TIME_WAIT',
  'CLOSE',
  'CLOSE_WAIT',
  'LAST_ACK',
  'LISTEN',
  'CLOSING',
] as const;

interface TcpSocket {
  /** Its name among the open files of its process. */
  readonly file: string;
  readonly local: string;
  readonly remote: string;
  readonly state: string;
  readonly unsentBytes: number;
  readonly unreadBytes: number;
}

/** Returns a path or a name such as `socket:[123]` for each file descriptor. */
export function openFilesOf(pid: number): readonly string[] {
  return readdirSync(`/proc/${pid}/fd`).flatMap((fd) => {
    try {
      return readlinkSync(`/proc/${pid}/fd/${fd}`);
    } catch {
      // It was closed meanwhile.
      return [];
    }
  });
}

/** Describes each file that a server on `port` has open now, and did not have `before`. */
export function describeOpened(pid: number, port: number, before: readonly string[]): readonly string[] {
  const opened = openFilesOf(pid).filter((file) => !before.includes(file));
  if (opened.length === 0) return [];
  const sockets = tcpSockets();
  const ours = new Set(openFilesOf(process.pid));
  return opened.map((file) => {
    const socket = sockets.find((it) => it.file === file);
    // A connection that was reset leaves the table, even while its descriptor is open.
    if (socket === undefined) return file.startsWith('socket:') ? `${file}, reset or not TCP over IPv4` : file;
    const { local, remote, state, unreadBytes, unsentBytes } = socket;
    const direction = local.endsWith(`:${port}`) ? 'accepted from' : 'connected to';
    const other = sockets.find((it) => it.local === remote && it.remote === local);
    const queues = `${unreadBytes} bytes unread, ${unsentBytes} unsent`;
    return `${local} ${direction} ${remote}, ${state}, ${queues}; the other end ${describeEnd(other, ours)}`;
  });
}

/** The other end tells a leak in the server from one in the test, and from a connection of another test run. */
function describeEnd(socket: TcpSocket | undefined, ours: ReadonlySet<string>): string {
  if (socket === undefined) return 'is gone';
  if (socket.file === 'socket:[0]') return `was closed (${socket.state})`;
  return `is open in ${ours.has(socket.file) ? 'this test' : 'another process'} (${socket.state})`;
}

export function tcpSockets(): readonly TcpSocket[] {
  const [, ...rows] = readFileSync('/proc/net/tcp', 'utf8').trim().split('\n');
  return rows.map((row) => {
    const [, local = '', remote = '', state = '', queues = '', , , , , inode] = row.trim().split(/\s+/);
    const [unsentBytes = 0, unreadBytes = 0] = queues.split(':').map(fromHex);
    return {
      file: `socket:[${inode}]`,
      local: addressOf(local),
      remote: addressOf(remote),
      state: STATES[fromHex(state) - 1] ?? state,
      unsentBytes,
      unreadBytes,
    };
  });
}

/** Turns `0100007F:1B9E` into `127.0.0.1:7070`. The host is in little-endian order. */
function addressOf(text: string): string {
  const [host = '', port = ''] = text.split(':');
  return `${Buffer.from(host, 'hex').reverse().join('.')}:${fromHex(port)}`;
}

function fromHex(digits: string): number {
  return Number.parseInt(digits, 16);
}

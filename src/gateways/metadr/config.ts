import { type Address, parseAddress } from '../../base/address.js';

/** The settings of one of metaDR's servers. */
export interface MetadrConfig {
  readonly clientPort: number;
  /** The endpoints of all replicas, in the same order in every file. The position is the replica's number. */
  readonly endPoints: readonly Address[];
  readonly self: number;
  /** True for a restarting replica, which never bootstraps a group. */
  readonly isRecovering: boolean;
}

/** Thrown for an invalid configuration file. The message is shown to the user. */
export class ConfigError extends Error {}

const LOCAL = ['localhost', '127.0.0.1'];

export function isLocal({ host }: Address): boolean {
  return LOCAL.includes(host);
}

/** Parses a configuration file. Like metaDR, it trims only spaces from lines, keys and values. */
export function readConfig(text: string): MetadrConfig {
  let clientPort: number | null = null;
  let replicationPort: number | null = null;
  let endPoints: readonly Address[] = [];
  let isRecovering = false;
  for (const line of text.split(/\r?\n/).map(trimmed)) {
    if (line === '' || line.startsWith('#')) continue;
    const [key = '', value, ...more] = line.split('=').map(trimmed);
    if (value === undefined || more.length > 0) {
      throw new ConfigError(`Line, '${line}' in config file is not in key = val format`);
    }
    switch (key) {
      case 'ClientPort':
        clientPort = portOf(value, line);
        break;
      case 'ReplicationPort':
        replicationPort = portOf(value, line);
        break;
      case 'EndPoints':
        endPoints = value.split(',').map((item) => {
          const address = parseAddress(trimmed(item));
          if (address !== null && isPort(address.port)) return address;
          throw new ConfigError(`Line, '${line}' does not have a endpoint in a valid ip:port format`);
        });
        break;
      case 'Recovering':
        isRecovering = value === 'true';
        break;
      default:
        throw notValid(line);
    }
  }
  if (clientPort === null) throw new ConfigError('The config file has no ClientPort');
  if (replicationPort === null) throw new ConfigError('The config file has no ReplicationPort');
  const self = endPoints.findIndex((endPoint) => isLocal(endPoint) && endPoint.port === replicationPort);
  if (self === -1) {
    throw new ConfigError(`EndPoints must have localhost:${replicationPort}, by which this replica finds itself`);
  }
  return { clientPort, endPoints, self, isRecovering };
}

function trimmed(text: string): string {
  return text.replaceAll(/^ +| +$/g, '');
}

function portOf(value: string, line: string): number {
  const port = /^\d{1,5}$/.test(value) ? Number(value) : 0;
  if (!isPort(port)) throw notValid(line);
  return port;
}

function isPort(port: number): boolean {
  return port >= 1 && port <= 65_535;
}

function notValid(line: string): ConfigError {
  return new ConfigError(`Line, '${line}' in config file is not valid`);
}

import type { Socket } from 'node:net';
import { type Address, formatAddress } from '../../base/address.js';
import type { Log } from '../../base/log.js';
import type { CallListener } from '../../net/call-listener.js';
import { listenToBaristaSql } from './listener.js';
import { BaristaSql } from './service.js';

/** The ports for Barista SQL clients. 0 picks a free port; null disables the listener. */
export interface BaristaSqlPorts {
  readonly binary: number | null;
  /** The port for JSON clients. The other port accepts JSON too. */
  readonly json: number | null;
}

export interface RunningBaristaSql {
  readonly ports: BaristaSqlPorts;
  close(): void;
}

/**
 * Serves Barista SQL clients from the PostgreSQL at `postgres`. `hostOf` resolves to the host at which other members
 * reach this one, once the group exists.
 */
export async function startBaristaSql(
  ports: BaristaSqlPorts,
  {
    host,
    postgres,
    trusts,
    hostOf,
  }: {
    readonly host: string;
    readonly postgres: Address;
    readonly trusts: (client: Socket) => boolean;
    readonly hostOf: () => Promise<string>;
  },
  log: Log,
): Promise<RunningBaristaSql> {
  const listeners: CallListener[] = [];
  const close = (): void => {
    for (const listener of listeners) listener.close();
    service.close();
  };
  const service = new BaristaSql({
    postgres,
    reachedAt: async () => formatAddress({ host: await hostOf(), port: listeners[0]?.address.port ?? 0 }),
  });
  const listen = async (port: number | null): Promise<number | null> => {
    if (port === null) return null;
    const listener = await listenToBaristaSql({ host, port }, service, trusts, log);
    listeners.push(listener);
    return listener.address.port;
  };
  try {
    return { ports: { binary: await listen(ports.binary), json: await listen(ports.json) }, close };
  } catch (thrown) {
    close();
    throw thrown;
  }
}

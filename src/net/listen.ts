import type { Server } from 'node:net';
import { type Address, formatAddress } from '../base/address.js';
import { BaristaError, messageOf } from '../base/errors.js';
import { systemCodeOf } from '../base/file-error.js';

/** Starts listening. Resolves to the bound address, with the actual port if 0 was requested. */
export async function listenAt(server: Server, { host, port }: Address): Promise<Address> {
  await new Promise<void>((resolve, reject) => {
    server.once('error', (cause) => reject(startError(host, port, cause)));
    server.listen(port, host, resolve);
  });
  const bound = server.address();
  return { host, port: typeof bound === 'object' && bound !== null ? bound.port : port };
}

/** Converts a failure to listen into a coded error. */
export function startError(host: string, port: number, cause: unknown): BaristaError {
  const reason = messageOf(cause);
  if (systemCodeOf(cause) === 'EADDRINUSE') {
    const advice =
      'Another process is listening there, perhaps this replica. Stop it, or choose another port (0 picks a free one).';
    return new BaristaError('ERR_PORT_IN_USE', `${formatAddress({ host, port })} is in use`, { cause, advice });
  }
  const advice = 'Use an address of this machine (0.0.0.0 for all), and a port that you are allowed to bind.';
  return new BaristaError('ERR_START', `cannot listen on ${formatAddress({ host, port })}: ${reason}`, {
    cause,
    advice,
  });
}

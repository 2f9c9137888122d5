import type { Server } from 'node:net';
import { type Address, nameAddress } from '../base/address.js';
import { BaristaError, messageOf } from '../base/errors.js';

/** Has a server for the clients of another system listen. Resolves to the address, with the port that the system picked for 0. */
export async function listenAt(server: Server, { host, port }: Address): Promise<Address> {
  await new Promise<void>((resolve, reject) => {
    server.once('error', (cause) => reject(startError(host, port, cause)));
    server.listen(port, host, resolve);
  });
  const bound = server.address();
  return { host, port: typeof bound === 'object' && bound !== null ? bound.port : port };
}

/** Says why nothing can listen at an address. */
export function startError(host: string, port: number, cause: unknown): BaristaError {
  const reason = messageOf(cause);
  if (cause instanceof Error && 'code' in cause && cause.code === 'EADDRINUSE') {
    const advice =
      'Another process listens there, perhaps this replica itself: end it, or choose another port; 0 is one that is free.';
    return new BaristaError('ERR_PORT_IN_USE', `${nameAddress({ host, port })} is in use`, { cause, advice });
  }
  const advice = 'Name an address of this machine, or 0.0.0.0 for all that it has, and a port that you may use.';
  return new BaristaError('ERR_START', `cannot listen on ${nameAddress({ host, port })}: ${reason}`, { cause, advice });
}

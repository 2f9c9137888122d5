import { connect } from 'node:net';

/** Asks the PostgreSQL at a port to cancel what it does for a client, as `psql` does on Ctrl-C. */
export function cancel(port, { processID, secretKey }) {
  const request = Buffer.alloc(16);
  for (const [at, word] of [16, 80_877_102, processID, secretKey].entries()) request.writeInt32BE(word, 4 * at);
  connect(port, '127.0.0.1')
    .on('error', () => undefined)
    .end(request);
}

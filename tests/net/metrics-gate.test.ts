import { expect, test } from 'vitest';
import { openMetricsGate } from '../../src/net/metrics-gate.js';

const EVERYWHERE = { host: '0.0.0.0', port: 9100 };

test('a port that other machines reach needs a token or --insecure', async () => {
  await openMetricsGate({ ...EVERYWHERE, insecure: true });
  await expect(openMetricsGate(EVERYWHERE)).rejects.toMatchObject({ code: 'ERR_OPTION' });
});

test.each([
  ['192.0.2.1', { authorization: 'Bearer right' }, 200],
  ['192.0.2.1', { authorization: 'Bearer wrong' }, 401],
  ['192.0.2.1', { host: 'localhost' }, 401],
  ['127.0.0.1', { host: 'localhost:9100' }, 200],
  ['127.0.0.1', { host: 'other.example' }, 403],
])('a request from %s with %j gets the status %i', async (remoteAddress, headers, expected) => {
  const gate = await openMetricsGate({ ...EVERYWHERE, token: 'right' });
  let status = 200;
  const writeHead = (refusal) => {
    status = refusal;
    return { end() {} };
  };
  expect([gate({ headers, socket: { remoteAddress } }, { writeHead }), status]).toEqual([expected === 200, expected]);
});

import { expect, test } from 'vitest';
import { hello, JWT, socketTo, tokenOf, webReplica } from './site.js';

const SYNC = { follow: ['menu/'], loaded: [], cursor: null };
/** Release 0.2.0 names no writers, and none before 0.8.0 has `resumes`. */
const outdated = (more) => ({ ...hello(more), writers: undefined, sync: SYNC });

test('a device of a release before 0.8.0 is refused, logged once, and named until its upgrade', async () => {
  const replica = await webReplica({ jwt: JWT });
  const token = await tokenOf({ sub: 'ana' });
  const ask = async (message) => (await socketTo(replica.web)).ask(message);
  const refusal = { code: 'ERR_VERSION_MISMATCH', message: expect.stringMatching(/before 0\.8\.0: upgrade it/) };
  for (let attempt = 0; attempt < 3; attempt++) expect((await ask(outdated({ token }))).error).toMatchObject(refusal);
  expect(replica.warnings).toEqual([expect.stringContaining('"ana"')]);
  expect((await replica.status()).notices).toContainEqual(expect.stringMatching(/devices of "ana": .* 0\.8\.0/));

  expect((await ask(hello({ token, sync: SYNC }))).type).toBe('welcome');
  expect((await replica.status()).notices.join()).not.toContain('0.8.0');
});

test('a caller without a token cannot cause that notice', async () => {
  const replica = await webReplica({ jwt: JWT });
  expect((await (await socketTo(replica.web)).ask(outdated())).error.code).toBe('ERR_DENIED');
  expect((await replica.status()).notices.join()).not.toContain('0.8.0');
});

import { expect, test } from 'vitest';
import { originOf, type ReplicaId } from '../../../src/base/ids.js';
import type { Principal } from '../../../src/base/principal.js';
import { served } from '../../../src/kv/driver/served.js';
import { memoryService } from '../../rpc/memory-service.js';

const from = originOf('a~2' as ReplicaId, 1);

test.each<readonly [Principal, string | null]>([
  [{ kind: 'anybody' }, null],
  [{ kind: 'replica', id: 'a' }, null],
  [{ kind: 'replica', id: 'b' }, 'replica a presented the certificate of replica b'],
  [{ kind: 'user', name: 'alice' }, 'replica a presented the certificate of user alice'],
  [{ kind: 'nobody' }, 'replica a presented no certificate'],
])('%j may exchange writes as replica a only with its certificate', (principal, refusal) => {
  const service = served(
    { ...memoryService(), authenticate: () => undefined } as never,
    { refusal: () => null } as never,
    () => null,
  );
  const outcomes: unknown[] = [];
  const done = (outcome: unknown): void => void outcomes.push(outcome);
  service.pull({ from, seen: { covers: () => true }, writesMax: 1, resume: null } as never, done, principal);
  service.news({ from } as never, done, principal);
  const expected =
    refusal === null
      ? { ok: true }
      : { ok: false, error: { code: 'ERR_TLS', message: expect.stringContaining(refusal) } };
  expect(outcomes).toMatchObject([expected, expected]);
});

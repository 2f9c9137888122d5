import { BaristaError } from '../../../src/base/errors.js';
import { fail, succeed } from '../../../src/base/outcome.js';
import type { BundleSource } from '../../../src/client/bundle/export.js';
import { NOBODY } from '../../../src/kv/core/messages/bundle.js';
import type { Replica } from '../../../src/kv/core/replica/replica.js';
import type { KvOperation } from '../../../src/kv/machine/kv.js';

/**
 * A core without a driver, as the source of a bundle. `before` is called for each requested part; `keeps` says whether
 * what the core did for it is durable.
 */
export function sourceOf(
  core: () => Replica<KvOperation, Uint8Array>,
  at: () => number,
  before: () => void = () => undefined,
  keeps: () => boolean = () => true,
): BundleSource {
  return {
    exportBatch: ({ since: seen, ...progress }, done) => {
      before();
      const { id: to, terms } = core();
      const asker = { terms, from: NOBODY, to, report: true, clock: 0, life: 0, outside: false };
      const batch = core().serve({ ...asker, seen, ...progress }, at());
      if (!keeps()) return done(fail(new BaristaError('ERR_CONN', 'it died')));
      if ('kind' in batch) return done(fail(BaristaError.of(batch.code, batch.message)));
      done(succeed({ terms, batch }));
    },
  };
}

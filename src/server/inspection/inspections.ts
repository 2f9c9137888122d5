import { replicaIdOf } from '../../base/ids.js';
import { fail, succeed } from '../../base/outcome.js';
import type { Answering } from '../../kv/core/messages/calls.js';
import type { KvOperation } from '../../kv/machine/kv.js';
import type { InspectionService } from '../../rpc/inspection.js';
import type { AccessControl } from '../access-control.js';
import type { InspectionRelay } from './relay.js';

type Pull = Answering<KvOperation, Uint8Array>['pull'];

/** Serves the relay's calls to those who may make them. `control` is null without certificates. */
export function servedInspections(relay: InspectionRelay, control: AccessControl | null): InspectionService {
  return {
    inspect: (request, done, principal) => {
      const refusal = control?.refusalToInspect(principal) ?? null;
      if (refusal === null) relay.inspect(request, done);
      else done(fail(refusal));
    },
    nextInspection: (request, done, principal) => {
      const refusal = control?.refusalToAnswerFor(request.from, principal) ?? null;
      if (refusal === null) relay.next(request, done);
      else done(fail(refusal));
    },
  };
}

/** Adds to the replies of `pull` that inspections wait for the requester. */
export function announcingInspections(pull: Pull, relay: InspectionRelay): Pull {
  return (request, done, principal) =>
    pull(
      request,
      (outcome) => {
        const isWaiting = outcome.ok && relay.isWaiting(replicaIdOf(request.from));
        done(isWaiting ? succeed({ hasInspections: true, ...outcome.value }) : outcome);
      },
      principal,
    );
}

import { BaristaError } from '../base/errors.js';
import { type Done, fail } from '../base/outcome.js';
import type { Principal } from '../base/principal.js';
import { bool, type Codec, list, optional, recordOf, required } from './codec.js';
import { key, message, time, value } from './schema.js';

/* `barista drop` asks the hub through a replica, which has the credentials. barista.thrift describes the fields. */

interface DropEntry {
  readonly key: string;
  readonly stamp: string;
  readonly value: Uint8Array;
}

export interface ConfirmDropRequest {
  readonly entries: readonly DropEntry[];
  readonly resends: boolean;
  readonly minAgeMs?: number | undefined;
}

export interface ConfirmDropReply {
  readonly held: readonly boolean[];
  readonly removed: readonly boolean[];
  readonly young?: readonly boolean[] | undefined;
}

export type ConfirmDrop = (request: ConfirmDropRequest, done: Done<ConfirmDropReply>, principal: Principal) => void;

const dropEntry = recordOf<DropEntry>('DropEntry', {
  key: required(1, key),
  stamp: required(2, message),
  value: required(3, value),
});

export const confirmDropRequest: Codec<ConfirmDropRequest> = recordOf<ConfirmDropRequest>('ConfirmDropRequest', {
  entries: required(1, list(dropEntry)),
  resends: required(2, bool),
  minAgeMs: optional(3, time),
});

export const confirmDropReply: Codec<ConfirmDropReply> = recordOf<ConfirmDropReply>('ConfirmDropReply', {
  held: required(1, list(bool)),
  removed: required(2, list(bool)),
  young: optional(3, list(bool)),
});

/** The handler of a server without a hub. */
export const NO_HUB: ConfirmDrop = (_request, done) => {
  const advice = 'Run the command at a replica that was started with --hub, or pass the --hub options to the command.';
  done(fail(new BaristaError('ERR_OPTION', 'this replica has no hub', { advice })));
};

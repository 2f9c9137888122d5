import { type BaristaError, toBaristaError } from '../base/errors.js';
import type { Metrics } from '../base/metrics.js';
import { type Done, fail, type Outcome } from '../base/outcome.js';
import type { Principal } from '../base/principal.js';
import { type GroupService, isGroupCall } from '../group/host/calls.js';
import { type Answering, type AuthenticateReply, answerCall } from '../kv/core/messages/calls.js';
import type { KvOperation } from '../kv/machine/kv.js';
import { FieldError, malformed } from '../net/field-error.js';
import type { BinaryReader } from '../net/thrift.js';
import { type CallingPeer, isContentCall } from './calling-peer.js';
import { type ConfirmDrop, NO_HUB } from './confirm-drop.js';
import { type AnswerFleet, NO_FLEET } from './fleet.js';
import { type InspectionService, NO_INSPECTIONS } from './inspection.js';
import { NO_BACKUP_RECORD, type RecordBackup } from './record-backup.js';
import { NO_REMAINS, type Remains } from './remains.js';
import { METHODS, type Method, type ReplyForm } from './services.js';

/** The properties of a call that its reply depends on. */
export interface ServedCall {
  readonly sequenceId: number;
  /** True if the caller can inflate compressed data. */
  readonly inflates: boolean;
  /** The number of rows that its deltas expanded to. */
  readonly rows: number;
}

/** Sends the replies of one connection. */
export interface Replier {
  /** The authenticated caller. It changes when a user authenticates with a token. */
  principal: Principal;
  /** The error for a call that was queued too long; null if it is to be served. */
  readonly overload: BaristaError | null;
  reply<Reply>(form: ReplyForm<Reply>, call: ServedCall, outcome: Outcome<Reply>): void;
  readonly peer: Pick<CallingPeer, 'id' | 'called'>;
  /** Reports that the service broke its contract. */
  reportBug(message: string, thrown: unknown): void;
}

/** A method in the form that the server needs. */
export interface ServedMethod {
  readonly name: Uint8Array;
  /** Decodes the call's arguments, dispatches it, and ensures that exactly one reply is sent. */
  serve(reader: BinaryReader, sequenceId: number, replier: Replier): void;
}

/** The calls that a server passes on to its service. */
export type Answers = Answering<KvOperation, Uint8Array>;

type Answer = (request: unknown, done: Done<never>, principal: Principal) => void;

/** Every method of barista.thrift, dispatched to `service`, or to `group` for group calls. */
export function servedMethods(
  service: Answers,
  group: GroupService,
  metrics?: Metrics,
  recordBackup: RecordBackup = NO_BACKUP_RECORD,
  remains: Remains = NO_REMAINS,
  inspections: InspectionService = NO_INSPECTIONS,
  fleet: AnswerFleet = NO_FLEET,
  confirmDrop: ConfirmDrop = NO_HUB,
): readonly ServedMethod[] {
  return Object.values(METHODS).map((method) => {
    const { call } = method;
    if (call === 'fleet') return served(method as Method<unknown, unknown>, fleet as Answer, metrics);
    if (call === 'confirmDrop') return served(method as Method<unknown, unknown>, confirmDrop as Answer, metrics);
    if (call === 'remains') return served(method as Method<unknown, unknown>, remains as Answer, metrics);
    if (call === 'recordBackup') return served(method as Method<unknown, unknown>, recordBackup as Answer, metrics);
    if (call === 'inspect' || call === 'nextInspection') {
      return served(method as Method<unknown, unknown>, (inspections[call] as Answer).bind(inspections), metrics);
    }
    const answer: Answer = isGroupCall(call)
      ? (group[call] as Answer).bind(group)
      : (request, done, principal) => answerCall(service, call, request, done, principal);
    return served(method as Method<unknown, unknown>, answer, metrics);
  });
}

function served(method: Method<unknown, unknown>, answer: Answer, metrics: Metrics | undefined): ServedMethod {
  return {
    name: method.callName,
    serve: (reader, sequenceId, replier) => {
      const since = metrics?.now() ?? 0;
      const rows = reader.tableRows;
      if (replier.overload !== null) {
        const refused = fail(replier.overload);
        replier.reply(method, { sequenceId, inflates: false, rows }, refused);
        metrics?.completed(method.name, refused, since);
        return;
      }
      let request: unknown;
      try {
        request = method.arguments.read(reader);
        if (reader.remaining > 0) throw malformed(`${reader.remaining} bytes after the end of the call`);
      } catch (thrown) {
        if (!(thrown instanceof FieldError)) throw thrown;
        const refused = fail(thrown.toBaristaError(method.name));
        replier.reply(method, { sequenceId, inflates: false, rows }, refused);
        metrics?.completed(method.name, refused, since);
        return;
      }
      const { peer } = replier;
      peer.called(method, request, replier.principal);
      if (peer.id !== undefined && isContentCall(method)) request = { ...(request as object), caller: peer.id };
      const call = { sequenceId, inflates: reader.senderInflates, rows };
      let answered = false;
      const done = (outcome: Outcome<unknown>): void => {
        if (answered) {
          replier.reportBug(`${method.name} replied twice`, undefined);
          return;
        }
        answered = true;
        if (method.call === 'authenticate' && outcome.ok) {
          replier.principal = (outcome.value as AuthenticateReply).user;
        }
        replier.reply(method, call, outcome);
        metrics?.completed(method.name, outcome, since);
      };
      try {
        answer(request, done, replier.principal);
      } catch (thrown) {
        replier.reportBug(`${method.name} threw`, thrown);
        // A coded error, such as for a corrupt file of the replica, reaches the caller unchanged.
        if (!answered) done(fail(toBaristaError(thrown)));
      }
    },
  };
}

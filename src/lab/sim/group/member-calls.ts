import { BaristaError } from '../../../base/errors.js';
import type { ReplicaId } from '../../../base/ids.js';
import { type Done, fail, type Outcome, succeed } from '../../../base/outcome.js';
import type { Random } from '../../../base/random.js';
import { Backoff } from '../../../base/retry/backoff.js';
import { GroupRetry, type GroupRules, type MemberResponse } from '../../../base/retry/group-retry.js';
import {
  expiredError,
  type RoutedEndpoint,
  Routing,
  type RoutingStep,
  type RoutingTime,
} from '../../../base/retry/routing.js';
import { ATTEMPT_MS } from '../../../client/limits.js';
import type { GroupCallName, GroupCalls } from '../../../group/host/calls.js';
import type { ReplicaHost, SimConnection } from '../replica-calls.js';
import type { SimMachine } from '../sim-machine.js';

export interface MemberCallOptions<Reply> extends Omit<GroupRules<Reply>, 'what'> {
  readonly timeoutMs: number;
  /** The id of the replica to try first. */
  readonly first?: string | null;
  /** Observes every failed attempt. */
  readonly onFailure?: (error: BaristaError) => void;
}

interface Endpoint extends RoutedEndpoint {
  roundTripMs: number;
  machine: SimMachine;
  open: { readonly at: string; readonly connection: SimConnection } | null;
}

const DEADLINE = new BaristaError('ERR_TIMEOUT', 'the deadline of the call has passed');

/** Runs the library's retry policy on virtual time: the counterpart of `askMembers` over an `EndpointPool`. */
export class MemberCalls {
  readonly #host: ReplicaHost;
  readonly #machines: () => readonly SimMachine[];
  readonly #random: Random;
  readonly #endpoints = new Map<string, Endpoint>();
  /** The position of the nearest machine in the list of machines. */
  #nearest = 0;

  constructor(host: ReplicaHost, machines: () => readonly SimMachine[], random: Random) {
    this.#host = host;
    this.#machines = machines;
    this.#random = random;
  }

  /**
   * Calls the group. After a failure, `isUnknown` is true if the request may have taken effect, or may still. After a
   * reply, it is true if another attempt may have been executed.
   */
  ask<Name extends GroupCallName>(
    name: Name,
    request: Omit<GroupCalls[Name][0], 'budgetMs'>,
    options: MemberCallOptions<GroupCalls[Name][1]>,
    done: (outcome: Outcome<GroupCalls[Name][1]>, isUnknown: boolean) => void,
  ): void {
    type Reply = GroupCalls[Name][1];
    type Response = MemberResponse<Reply>;
    const { process } = this.#host;
    const { timeoutMs, pin, first = null, onFailure } = options;
    const begun = process.steadyMs;
    const time = (): RoutingTime => {
      const elapsedMs = process.steadyMs - begun;
      return { nowMs: process.steadyMs, leftMs: Math.max(timeoutMs - elapsedMs, 0), elapsedMs };
    };
    const retry = new GroupRetry(name, request, { what: name, ...options });
    const rules = { pin, first, isEnough: (response: Response) => retry.isEnough(response) };

    const send = (to: Endpoint, waitsMs: number, settle: Done<Response>): void => {
      let isPending = true;
      const cancel = process.after(time().leftMs, () => {
        isPending = false;
        settle(fail(DEADLINE));
      });
      const received = (outcome: Outcome<Reply>): void => {
        if (!isPending) return;
        cancel();
        if (!outcome.ok) onFailure?.(outcome.error);
        settle(retry.received(outcome));
      };
      const sent = retry.attempt(time().leftMs);
      this.#connectionTo(to).call(name, sent, ATTEMPT_MS + waitsMs, (outcome) => process.run(() => received(outcome)));
    };
    const round = (): void => {
      const waitsMs = retry.round(time().leftMs);
      const routing = new Routing(this.#currentEndpoints(), rules);
      const perform = (step: RoutingStep<Endpoint, Response>): void => {
        switch (step.kind) {
          case 'send':
            return send(step.to, waitsMs, (outcome) => perform(routing.after(outcome, time())));
          case 'wait':
            return void process.after(step.ms, () => perform(routing.round(time())));
          case 'reply':
            return afterRound(succeed(step.reply));
          case 'fail':
            return afterRound(fail(step.error));
          case 'expired':
            return afterRound(fail(expiredError(name, timeoutMs, step.cause)));
        }
      };
      perform(routing.round(time()));
    };
    const afterRound = (outcome: Outcome<Response>): void => {
      const step = retry.afterRound(outcome, time());
      if (step.kind === 'reply') done(succeed(step.reply), retry.mayHaveRun);
      else if (step.kind === 'wait') process.after(step.ms, round);
      else process.after(step.afterMs, () => done(fail(step.error), retry.isOutcomeUnknown(step.error)));
    };
    round();
  }

  /** Makes another machine the nearest one, as for a client that moves. */
  roam(): void {
    this.#nearest = this.#random.below(5);
  }

  #currentEndpoints(): readonly Endpoint[] {
    const machines = this.#machines();
    return machines.map((machine, position) => {
      const endpoint = this.#endpoints.get(machine.id) ?? {
        id: machine.id as ReplicaId,
        roundTripMs: 0,
        backoff: new Backoff(() => this.#random.below(1_000) / 1_000),
        machine,
        open: null,
      };
      this.#endpoints.set(machine.id, endpoint);
      endpoint.machine = machine;
      endpoint.roundTripMs = (position + machines.length - (this.#nearest % machines.length)) % machines.length;
      return endpoint;
    });
  }

  #connectionTo(endpoint: Endpoint): SimConnection {
    const { address } = endpoint.machine.host;
    if (endpoint.open?.at !== address.host) {
      endpoint.open?.connection.close();
      endpoint.open = { at: address.host, connection: this.#host.connect(address) };
    }
    return endpoint.open.connection;
  }
}

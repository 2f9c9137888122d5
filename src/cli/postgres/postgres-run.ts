import { BaristaError } from '../../base/errors.js';
import { GroupAdmin, memberNamed } from '../../client/group/group-admin.js';
import type { GroupReport } from '../../client/group/group-report.js';
import { postgresPeersOf } from '../../client/group/postgres-members.js';
import { PostgresOperator, refusal, SEE_STATUS } from '../../client/group/postgres-operator.js';
import { checkPostgresVersions } from '../../group/host/postgres-command.js';
import type { ClientRequest } from '../kv/client-request.js';
import { showLines } from '../standard-streams.js';

export const pause = (request: ClientRequest) => operate(request, (operator) => operator.setPaused(true));

export const resume = (request: ClientRequest) => operate(request, (operator) => operator.setPaused(false));

export const switchOver = (request: ClientRequest, id: string) =>
  operate(request, (operator, report) => operator.switchOver(peerNamed(id, report)));

export const restart = (request: ClientRequest, id: string) =>
  operate(request, (operator, report) => operator.restart(peerNamed(id, report)));

export function adopt(request: ClientRequest, id: string, { yes }: { readonly yes?: true }): Promise<number> {
  return operate(request, (operator, report) => {
    const target = peerNamed(id, report);
    const others = report.state.members.filter(({ number, part }) => number !== target.number && part !== 'witness');
    return operator.adopt(
      target,
      others.map(({ replica }) => replica),
      yes === true,
    );
  });
}

function peerNamed(id: string, report: GroupReport) {
  const { number } = memberNamed(id, report.state.members, report.state.group);
  const target = postgresPeersOf(report).find((peer) => peer.number === number);
  if (target === undefined) throw refusal(`replica ${id} does not respond, or does not run PostgreSQL`);
  return target;
}

/** Runs `work` once the group has a leader, and prints its lines. */
async function operate(
  request: ClientRequest,
  work: (operator: PostgresOperator, report: GroupReport) => Promise<readonly string[]>,
): Promise<number> {
  const deadline = Date.now() + request.timeoutMs;
  using admin = new GroupAdmin(request);
  try {
    await admin.untilLeader();
    const report = await admin.report();
    const peers = postgresPeersOf(report);
    checkPostgresVersions(peers.map(({ replica, postgres }) => [replica, postgres]));
    await showLines(await work(new PostgresOperator(admin, peers, deadline), report));
    return 0;
  } catch (thrown) {
    throw thrown instanceof BaristaError && thrown.code === 'ERR_GROUP' ? thrown.advised(SEE_STATUS) : thrown;
  }
}

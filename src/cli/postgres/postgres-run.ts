import { BaristaError } from '../../base/errors.js';
import { checkPostgresVersions } from '../../group/host/postgres-command.js';
import { GroupWork, memberNamed } from '../../client/group/group-admin.js';
import type { ClientRequest, ClientTask } from '../kv/client-request.js';
import { postgresPeersOf } from '../../client/group/postgres-members.js';
import { PostgresOperator, refusal, SEE_STATUS } from '../../client/group/postgres-operator.js';

type PostgresTask = Extract<ClientTask, { kind: 'postgres' }>;

/** Executes `barista postgres`. Returns the lines to print. */
export async function postgresLines(
  request: Pick<ClientRequest, 'at' | 'timeoutMs' | 'tls'>,
  { action, member, isSure }: PostgresTask,
): Promise<readonly string[]> {
  const deadline = Date.now() + request.timeoutMs;
  const work = new GroupWork(request);
  try {
    await work.untilLeader();
    const report = await work.report();
    const { members, group } = report.state;
    const peers = postgresPeersOf(report);
    checkPostgresVersions(peers.map(({ replica, postgres }) => [replica, postgres]));
    const operator = new PostgresOperator(work, peers, deadline);
    if (action === 'pause' || action === 'resume') return await operator.setPaused(action === 'pause');
    const { number } = memberNamed(member ?? '', members, group);
    const target = peers.find((peer) => peer.number === number);
    if (target === undefined) throw refusal(`replica ${member} does not respond, or does not run PostgreSQL`);
    if (action === 'switchover') return await operator.switchOver(target);
    if (action === 'restart') return await operator.restart(target);
    const others = members.filter((other) => other.number !== number && other.part !== 'witness');
    return await operator.adopt(
      target,
      others.map(({ replica }) => replica),
      isSure,
    );
  } catch (thrown) {
    throw thrown instanceof BaristaError && thrown.code === 'ERR_GROUP' ? thrown.advised(SEE_STATUS) : thrown;
  } finally {
    work.close();
  }
}

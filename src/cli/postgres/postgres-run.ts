import { BaristaError } from '../../base/errors.js';
import { GroupAdmin, memberNamed } from '../../client/group/group-admin.js';
import { postgresPeersOf } from '../../client/group/postgres-members.js';
import { PostgresOperator, refusal, SEE_STATUS } from '../../client/group/postgres-operator.js';
import { checkPostgresVersions } from '../../group/host/postgres-command.js';
import type { ClientRequest } from '../kv/client-request.js';
import { showLines } from '../standard-streams.js';

/** Executes `barista postgres`. Returns the lines to print. */
export async function postgresLines(
  request: Pick<ClientRequest, 'at' | 'timeoutMs' | 'tls'>,
  { action, member, isConfirmed }: PostgresTask,
): Promise<readonly string[]> {
  const deadline = Date.now() + request.timeoutMs;
  const admin = new GroupAdmin(request);
  try {
    await admin.untilLeader();
    const report = await admin.report();
    const { members, group } = report.state;
    const peers = postgresPeersOf(report);
    checkPostgresVersions(peers.map(({ replica, postgres }) => [replica, postgres]));
    const operator = new PostgresOperator(admin, peers, deadline);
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
      isConfirmed,
    );
  } catch (thrown) {
    throw thrown instanceof BaristaError && thrown.code === 'ERR_GROUP' ? thrown.advised(SEE_STATUS) : thrown;
  } finally {
    admin.close();
  }
}

export async function handlePostgres(request: ClientRequest, task: PostgresTask): Promise<number> {
  await showLines(await postgresLines(request, task));
  return 0;
}

/** Operates the PostgreSQL of a group. `member` is the id of a replica. */
export type PostgresTask = {
  readonly kind: 'postgres';
  readonly action: 'switchover' | 'pause' | 'resume' | 'restart' | 'adopt';
  readonly member: string | null;
  /** True to perform an adoption instead of only describing it. */
  readonly isConfirmed: boolean;
};

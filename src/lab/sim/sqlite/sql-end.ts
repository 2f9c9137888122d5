import type { Outcome } from '../../../base/outcome.js';
import type { SqlReply, SqlRequest } from '../../../group/host/calls.js';
import { decodeAnswer, encodeParameters, type SqlAnswer } from '../../../group/machine/sql-values.js';
import type { SimMachine } from '../sim-machine.js';
import type { World } from '../world.js';
import { DATABASE, SEE } from './sql-client.js';

/** The milliseconds within which a database must have served all clients after the faults have ended. */
const SETTLED_MS_MAX = 600_000;
const POLL_MS = 1_000;
/**
 * The timeout of a request in milliseconds. A lagging member first copies the database, and waits 10 minutes for each
 * peer whose connection is blackholed.
 */
const BUDGET_MS = 3_000_000;

/** Runs until all SQL clients are served, then checks that the members' databases are identical and intact. */
export function settleDatabases(world: World): void {
  const { group, clients, machines, scheduler, recorder } = world;
  // A plan may have no voters, and then no database.
  if (group === null || !group.isWanted) return;
  const until = scheduler.now + SETTLED_MS_MAX;
  const waiting = (): string | undefined => [...clients].find(([, { sql }]) => sql?.isIdle === false)?.[0];
  while (waiting() !== undefined && scheduler.now < until) scheduler.runUntil(scheduler.now + POLL_MS);
  const client = waiting();
  if (client !== undefined) return recorder.failed(`the database never answered client ${client}`);
  // A last transaction of each client reveals the final content of all lists.
  for (const [id, { sql }] of clients) sql?.do({ kind: 'sqlSee', client: id, mode: 'current' });
  while (waiting() !== undefined && scheduler.now < until) scheduler.runUntil(scheduler.now + POLL_MS);
  const members = (group.state?.status.members ?? []).filter(({ part }) => part === 'voter');
  const contents = new Map<string, string>();
  for (const { replica } of members) {
    const machine = machines.get(replica) as SimMachine;
    const rows = ask(world, machine, { kind: 'read', text: SEE });
    const whole = ask(world, machine, { kind: 'read', text: 'pragma integrity_check' });
    if (rows === null || whole === null) {
      recorder.failed(`member ${replica} cannot read its database`);
      continue;
    }
    if (whole.rows[0]?.[0] !== 'ok') recorder.failed(`the database of ${replica} is damaged: ${whole.rows.join('; ')}`);
    contents.set(replica, JSON.stringify(rows.failure ?? rows.rows));
  }
  const [first, ...others] = contents;
  for (const [replica, content] of others) {
    if (content === first?.[1]) continue;
    recorder.failed(`databases of the group differ: ${first?.[0]} has ${first?.[1]}, and ${replica} has ${content}`);
  }
  const [any] = members;
  const check = any && ask(world, machines.get(any.replica) as SimMachine, { kind: 'check' });
  if (check == null) recorder.failed('the members never compared their databases');
  else if (check.rows.length > 0) {
    recorder.failed(`the pages of databases differ: ${check.rows.map((row) => row.join(' ')).join('; ')}`);
  }
}

/** Calls a member directly, without the network. Returns null on an error or a timeout. */
function ask(
  { scheduler }: World,
  machine: SimMachine,
  asked: Pick<SqlRequest, 'kind'> & Partial<SqlRequest>,
): SqlAnswer | null {
  const request: SqlRequest = {
    ...{ database: DATABASE, text: '', parameters: encodeParameters([]), client: 'end', answered: 0, transaction: 0 },
    ...{ at: 'here', after: 0, foreignKeys: true, looseQuotes: false, isAgain: false, budgetMs: BUDGET_MS },
    clientTime: scheduler.now,
    ...asked,
  };
  const answers: Outcome<SqlReply>[] = [];
  machine.ask(() => machine.group?.sql(request, (outcome) => answers.push(outcome)));
  for (const until = scheduler.now + BUDGET_MS; answers.length === 0 && scheduler.now < until;) {
    scheduler.runUntil(scheduler.now + POLL_MS);
  }
  const [answer] = answers;
  return answer?.ok === true ? decodeAnswer(answer.value.answer, Number) : null;
}

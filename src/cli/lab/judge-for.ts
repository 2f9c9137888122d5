import type { Plan } from '../../lab/sim/plan.js';
import { type Judge, judge } from '../../lab/sim/verdict.js';
import { HistoryFile } from './history-file.js';

/** Returns the checker for a plan. SQLite is loaded only if the plan has an SQL database. */
export async function judgeFor({ sql = 'off' }: Partial<Pick<Plan, 'sql'>>): Promise<Judge> {
  if (sql === 'off') return judge;
  const { withSimulatedDatabases } = await import('../../lab/sim/sqlite/simulated-databases.js');
  return (plan, ports) => withSimulatedDatabases((makeDatabases) => judge(plan, { ...ports, makeDatabases }));
}

/** Returns a checker that also records each plan's history in `file`, overwriting the previous one. */
export async function recordingJudgeFor(plan: Plan, file: string): Promise<Judge> {
  const judgeThis = await judgeFor(plan);
  return (played, ports) => {
    const history = new HistoryFile(file);
    try {
      return judgeThis(played, { ...ports, onHistory: (line) => history.add(line) });
    } finally {
      history.close();
    }
  };
}

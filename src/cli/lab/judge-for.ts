import type { Plan } from '../../lab/sim/plan.js';
import { type Judge, judge } from '../../lab/sim/verdict.js';
import { HistoryFile } from './history-file.js';

/** Returns the judge for plans with an SQL database, or without one. SQLite is loaded only if it is needed. */
export async function judgeFor({ sql = 'off' }: Partial<Pick<Plan, 'sql'>>): Promise<Judge> {
  if (sql === 'off') return judge;
  const { withSimulatedDatabases } = await import('../../lab/sim/sqlite/simulated-databases.js');
  return (plan, ports) => withSimulatedDatabases((makeDatabases) => judge(plan, { ...ports, makeDatabases }));
}

/** Returns the same judge, which also writes the history of each plan to the file, in place of the one before. */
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

import type { Plan } from '../../lab/sim/plan.js';
import { checkPlan, type PlanChecker } from '../../lab/sim/verdict.js';
import { HistoryFile } from './history-file.js';

/** Returns the checker for a plan. SQLite is loaded only if the plan has an SQL database. */
export async function checkerFor({ sql = 'off' }: Partial<Pick<Plan, 'sql'>>): Promise<PlanChecker> {
  if (sql === 'off') return checkPlan;
  const { withSimulatedDatabases } = await import('../../lab/sim/sqlite/simulated-databases.js');
  return (plan, ports) => withSimulatedDatabases((makeDatabases) => checkPlan(plan, { ...ports, makeDatabases }));
}

/** Returns a checker that also records each plan's history in `file`, overwriting the previous one. */
export async function recordingCheckerFor(plan: Plan, file: string): Promise<PlanChecker> {
  const checkPlan = await checkerFor(plan);
  return (played, ports) => {
    const history = new HistoryFile(file);
    try {
      return checkPlan(played, { ...ports, onHistory: (line) => history.add(line) });
    } finally {
      history.close();
    }
  };
}

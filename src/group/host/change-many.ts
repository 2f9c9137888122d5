import { type Done, type Outcome, succeed } from '../../base/outcome.js';
import type { Answer } from '../machine/group-state.js';
import type { ChangeManyRequest, ProposeRequest } from './calls.js';

/**
 * Proposes each command of a message. Completes with their answers up to the first failure, or with that failure if no
 * command succeeded.
 */
export function changeMany(
  { commands, budgetMs }: ChangeManyRequest,
  propose: (request: ProposeRequest, done: Done<Answer>) => void,
  done: Done<readonly Answer[]>,
): void {
  const outcomes = new Array<Outcome<Answer>>(commands.length);
  let left = commands.length;
  const finish = (): void => {
    const answers: Answer[] = [];
    for (const outcome of outcomes) {
      if (!outcome.ok) return done(outcomes.some(({ ok }) => ok) ? succeed(answers) : outcome);
      answers.push(outcome.value);
    }
    done(succeed(answers));
  };
  if (left === 0) return finish();
  for (const [i, { client, clientTime, answered, action, since, user }] of commands.entries()) {
    propose({ client, clientTime, answered, action, since, user, budgetMs }, (outcome) => {
      outcomes[i] = outcome;
      if (--left === 0) finish();
    });
  }
}

import { Election } from 'barista/client';

const PATH = '/leaders/nightly';

/**
 * Runs `job` in one program at a time. If the leader dies, the next candidate takes over. `job` must stop when its
 * `signal` fires; this program then campaigns again.
 */
export async function runAsLeader(group, name, job) {
  const election = new Election(group, PATH);
  for (;;) {
    try {
      return await election.run(name, job);
    } catch (error) {
      if (error.code !== 'ERR_SESSION') throw error;
    }
  }
}

/** Resolves to the leader's name, or to undefined if there is no leader. */
export async function leaderOf(group) {
  return (await new Election(group, PATH).leader())?.value;
}

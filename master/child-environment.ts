/**
 * Returns the environment for a child replica: the user's, without the `BARISTA_` variables. They are the settings of this
 * command, and would give every replica the same port or data directory.
 */
export function childEnvironment(): NodeJS.ProcessEnv {
  return Object.fromEntries(Object.entries(process.env).filter(([name]) => !name.startsWith('BARISTA_')));
}

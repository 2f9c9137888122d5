/**
 * Returns the environment for a child replica: the user's, without the `BARISTA_` variables. They are the settings of this
 * command, and would give every replica the same port or data directory. BARISTA_PRIVATE_DATA_DIR describes the machine.
 */
export function childEnvironment(): NodeJS.ProcessEnv {
  const isInherited = (name: string): boolean => !name.startsWith('BARISTA_') || name === 'BARISTA_PRIVATE_DATA_DIR';
  return Object.fromEntries(Object.entries(process.env).filter(([name]) => isInherited(name)));
}

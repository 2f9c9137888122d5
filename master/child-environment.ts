/**
 * Returns the environment for a child replica, without this process's `BARISTA_` settings. It also drops
 * NODE_EXTRA_CA_CERTS: replicas do not use it, and parsing it nearly doubles the startup time.
 */
export function childEnvironment(): NodeJS.ProcessEnv {
  const { NODE_EXTRA_CA_CERTS: _, ...rest } = process.env;
  return Object.fromEntries(Object.entries(rest).filter(([name]) => !name.startsWith('BARISTA_')));
}

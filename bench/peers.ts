import { execFileSync } from 'node:child_process';
import { createRequire } from 'node:module';
import { fileURLToPath } from 'node:url';

/*
 * The systems that Barista is compared with. None is needed to build or run Barista: packages have their own
 * package.json in bench/peers, servers are looked up on the PATH, and a row whose peer is missing says so.
 */

const require = createRequire(fileURLToPath(new URL('../../bench/peers/package.json', import.meta.url)));

export const INSTALL_PACKAGES = 'npm ci --prefix bench/peers';
const INSTALL_SERVERS: Readonly<Record<string, string>> = {
  etcd: 'apt-get install etcd-server',
  'redis-server': 'apt-get install redis-server',
};

/** A package of bench/peers, null if it is not installed. The caller knows its type. */
export function peerPackage<Module>(name: string): Module | null {
  try {
    return require(name) as Module;
  } catch (error) {
    if (error instanceof Error && 'code' in error && error.code === 'MODULE_NOT_FOUND') return null;
    throw error;
  }
}

export function hasPackage(name: string): boolean {
  try {
    require.resolve(name);
    return true;
  } catch {
    return false;
  }
}

export function hasServer(command: string): boolean {
  try {
    execFileSync(command, ['--version'], { stdio: 'ignore' });
    return true;
  } catch {
    return false;
  }
}

/** The row text for a peer that is not installed. */
export function notInstalled(name: string): string {
  return `${name} is not installed: ${INSTALL_SERVERS[name] ?? INSTALL_PACKAGES}`;
}

import { type Address, formatAddress } from '../base/address.js';
import { BaristaError } from '../base/errors.js';
import type { ReplicaStorage } from '../kv/core/ports/storage.js';
import type { KvOperation } from '../kv/machine/kv.js';
import { RESERVED } from './access/record.js';
import type { ReplicaOptions } from './assembly/options.js';
import type { Environment } from './environment.js';
import { hasAccessRule, noAccessRule } from './web/options.js';

const INSECURE = '--insecure (library: insecure: true)';

/**
 * Rejects with ERR_OPTION if a port would serve other machines without credentials, and the operator has not asked for
 * that. The gateways and PostgreSQL listen on the host of the main port, and no gateway runs with certificates.
 */
export async function checkPorts(options: ReplicaOptions, { isExposed }: Environment): Promise<void> {
  const { listen, tls, web, insecure } = options;
  if (listen !== null && tls == null && insecure !== true && (await isExposed(listen))) {
    const advice =
      'Create certificates with `barista certs init DIR --cluster NAME --replicas ID`, and add --tls-cert DIR (library: tls). ' +
      `Further replicas join with \`barista invite\`. To open only the web port, use --web-host. On a trusted network, add ${INSECURE}.`;
    throw new BaristaError('ERR_OPTION', `${reachable(listen)}, which has no certificates`, { advice });
  }

  if (web === undefined) return;
  // Without an access rule, a port for links serves only those, and they have certificates.
  const isAuthenticated = hasAccessRule(web) ? web.open !== true : web.links === true;
  if (isAuthenticated || !(await isExposed(web.listen))) return;
  if (web.open !== true) throw noAccessRule(reachable(web.listen));
  if (insecure === true) return;
  const advice = `Require tokens instead of --web-open (library: open), or on a trusted network add ${INSECURE}.`;
  throw new BaristaError('ERR_OPTION', `${reachable(web.listen)}, whose web port is open to anyone`, { advice });
}

/** The refusal to serve data whose users and permissions nothing would enforce; null if it may be served. */
export function refusalToServe(
  { tls, insecure, dataDir }: ReplicaOptions,
  storage: Pick<ReplicaStorage<KvOperation>, 'walk'>,
): BaristaError | null {
  if (tls != null || insecure === true) return null;
  const has = (prefix: string): boolean => {
    let isFound = false;
    storage.walk(prefix, false, (key) => {
      isFound = key.startsWith(prefix);
      return false;
    });
    return isFound;
  };
  if (!has(`${RESERVED}user/`) && !has(`${RESERVED}replica/`)) return null;
  const advice =
    'Add --tls-cert or --join (library: tls or join). `barista certs add` and `barista invite` create certificates. ' +
    `To let anyone who can connect read and write, add ${INSECURE}.`;
  const message = `${dataDir ?? 'the store'} has users or permissions, which apply only with certificates`;
  return new BaristaError('ERR_OPTION', message, { advice });
}

function reachable(address: Address): string {
  return `other machines can reach the replica at ${formatAddress(address)}`;
}

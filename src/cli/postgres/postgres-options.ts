import { isIP } from 'node:net';
import { InvalidArgumentError } from 'commander';
import { BaristaError } from '../../base/errors.js';
import type { TlsOptions } from '../../net/tls/options.js';

/** Throws if PostgreSQL is requested without a group. */
export function checkPostgres(hasGroup: boolean): void {
  if (hasGroup) return;
  const advice = 'Add --group: the group elects the PostgreSQL primary.';
  throw new BaristaError('ERR_OPTION', '--postgres requires --group', { advice });
}

/** Parses a value of `--postgres-trust`, and adds it to the earlier ones. An address alone names one machine. */
export function trustedNetwork(text: string, earlier: readonly string[]): readonly string[] {
  const [, address = '', prefix] = /^([^/%]*)(?:\/(\d{1,3}))?$/.exec(text) ?? [];
  const bits = isIP(address) === 4 ? 32 : 128;
  if (isIP(address) === 0 || Number(prefix ?? 0) > bits)
    throw new InvalidArgumentError('Expected an IP address or a network, such as 10.0.0.0/24.');
  return [...earlier, `${address}/${prefix ?? bits}`];
}

/** Throws if the options do not allow serving Barista SQL clients. */
export function checkBaristaSql(hasPostgres: boolean, tls: TlsOptions | null): void {
  if (tls !== null) {
    const advice = 'Remove --tls-cert or --barista-sql.';
    throw new BaristaError('ERR_OPTION', 'Barista SQL clients do not support TLS', { advice });
  }
  if (hasPostgres) return;
  const advice = 'Add --group and --postgres: PostgreSQL executes the statements.';
  throw new BaristaError('ERR_OPTION', '--barista-sql requires --postgres', { advice });
}

/** Returns the certificate and key files for PostgreSQL's clients; undefined if neither is given. */
export function postgresCertificateOf(
  cert: string | undefined,
  key: string | undefined,
): { readonly cert: string; readonly key: string } | undefined {
  if (cert !== undefined && key !== undefined) return { cert, key };
  if (cert === undefined && key === undefined) return undefined;
  const advice = 'Specify both. They may be the same file.';
  throw new BaristaError('ERR_OPTION', '--postgres-tls-cert and --postgres-tls-key must be used together', { advice });
}
